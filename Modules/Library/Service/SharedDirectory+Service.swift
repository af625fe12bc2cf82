import Borealis
import BorealisClusterDirectory
import BorealisSystem

// The operations of a running cluster on shared storage. The async functions make their blocking calls on separate
// threads.
extension SharedDirectory {
  /// Locks the shared storage of a directory's cluster, or returns nil if the cluster uses local files.
  ///
  /// A notice is printed if that takes more than two seconds.
  static func take(_ directory: String, requested given: StorageAddress?) async throws -> SharedDirectory? {
    let notice = Task {
      guard (try? await Task.sleep(for: .seconds(2))) != nil else { return }
      LineWriter.output.add("waiting for Ceph, or for a response from the process that last ran the cluster")
    }
    defer { notice.cancel() }
    let shared = try await onThread(throwing: { () throws(ControlError) in try take(directory, given: given) })
    for warning in shared?.warnings ?? [] { LineWriter.errors.add("warning: \(warning)") }
    return shared
  }

  /// Sets the shared storage as the volume's location, or throws if it does not support the replication policy.
  func assignLocation(to described: inout Storage) async throws {
    let policy = described.replication
    try await onThread(throwing: { [self] () throws(ControlError) in try check(policy) })
    described.place = place
  }

  /// Returns a function that reports the storage's total and free space, or nil if the space is unknown; blocks.
  func watchFreeSpace() -> (@Sendable () -> MountCapacity)? {
    guard let space = storage.watchFreeSpace() else { return nil }
    return {
      let (total, free) = space()
      return MountCapacity(total: total, free: free)
    }
  }

  /// Copies the directory's settings and secrets to the storage for a takeover by another machine; durable on return.
  func storeOnThread() async throws { try await onThread(throwing: { [self] () throws(ControlError) in try store() }) }

  func storeOrWarn() async {
    guard !storage.isTaken else { return }
    do { try await storeOnThread() } catch { LineWriter.errors.add("warning: \(error)") }
  }

  /// The error with which the cluster stops if another process has taken it over.
  var takeover: ControlError? {
    guard storage.isTaken else { return nil }
    return ControlError(
      """
      another process took over the cluster in \(storage.address) while this one was unresponsive; no \
      acknowledged commit was lost, and this process has written nothing since the takeover
      """, .taken)
  }

  /// Unlocks the storage, so that another machine can run the cluster.
  func end() async { await onThread { [self] in storage.release() } }
}
