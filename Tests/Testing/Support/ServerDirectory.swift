import Foundation

/// Runs `body` with a new path that is short enough for a server's sockets, and removes what is there afterwards.
public func withServerDirectory(_ body: (String) async throws -> Void) async throws {
  let directory = "/tmp/bpg-cluster-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
  do { try await body(directory) } catch {
    await removeWhenUnmounted(directory)
    throw error
  }
  await removeWhenUnmounted(directory)
}

/// Removes a directory, unless a file system in it is still mounted after five seconds.
///
/// Removing it then would delete the files of a volume.
public func removeWhenUnmounted(_ directory: String) async {
  func isMounted() -> Bool {
    (try? String(contentsOfFile: "/proc/self/mounts", encoding: .utf8))?.contains(directory) == true
  }
  for _ in 0..<500 where isMounted() { try? await Task.sleep(for: .milliseconds(10)) }
  if !isMounted() { try? FileManager.default.removeItem(atPath: directory) }
}
