import Foundation

/// A new directory that is removed, with everything that is mounted in it, when this object is released.
public final class TemporaryDirectory: Sendable {
  /// Whether this process may mount a file system.
  ///
  /// Root may, but not in every container.
  public static let canMount = (try? TemporaryDirectory(mounting: 1 << 20).isMounted) ?? false

  /// The absolute path, without symbolic links.
  public let path: String
  /// Whether the directory is a file system of its own.
  public let isMounted: Bool

  /// Creates the directory.
  ///
  /// With `bytes`, it is a tmpfs of that size if this process may mount one.
  public init(in parent: String = NSTemporaryDirectory(), mounting bytes: UInt64? = nil) throws {
    let made = parent + "/borealis-test-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: made, withIntermediateDirectories: true)
    path = URL(fileURLWithPath: made).resolvingSymlinksInPath().path
    // Some tests run programs as another user.
    chmod(path, 0o755)
    isMounted = bytes.map { [path] in mount("none", path, "tmpfs", 0, "size=\($0)") == 0 } ?? false
  }

  deinit {
    for line in ((try? String(contentsOfFile: "/proc/self/mounts", encoding: .utf8)) ?? "").split(separator: "\n") {
      let fields = line.split(separator: " ")
      if fields.count > 1, fields[1].hasPrefix(path) { umount2(String(fields[1]), Int32(MNT_FORCE | MNT_DETACH)) }
    }
    try? FileManager.default.removeItem(atPath: path)
  }

  /// Creates a subdirectory and returns its path.
  public func make(_ name: String) throws -> String {
    let below = path + "/" + name
    try FileManager.default.createDirectory(atPath: below, withIntermediateDirectories: true)
    return below
  }
}

/// Runs `body` with the path of an empty directory, which is removed afterwards.
public func withTemporaryDirectory<T>(_ body: (String) throws -> T) throws -> T {
  let directory = try TemporaryDirectory()
  defer { withExtendedLifetime(directory) {} }
  return try body(directory.path)
}

/// Runs `body` with a path that does not exist yet, and removes whatever is there afterwards.
public func withTemporaryPath<T>(_ body: (String) async throws -> T) async throws -> T {
  let path = FileManager.default.temporaryDirectory.appendingPathComponent("borealis-\(UUID().uuidString)").path
  defer { try? FileManager.default.removeItem(atPath: path) }
  return try await body(path)
}
