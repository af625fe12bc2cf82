import BorealisSystem

/// Records the mount point of a directory's file system, and detects when that file system is unmounted.
///
/// It compares mount points because an empty or missing directory does not prove that its disk is unmounted: the disk
/// may have been emptied or replaced. `problem()` blocks while it accesses the disk, and `warning` waits until any
/// running call of `problem()` has returned.
package final class MountGuard: Sendable {
  private struct State {
    var mountPoint: String?
    var isRecorded = false
    var saveError: SystemError?
  }
  private let directory: String
  private let record: String?
  private let state = Guarded(State())

  /// Creates a guard without accessing the disk.
  ///
  /// The file `record` keeps the mount point for later processes. It is not written if it would be on the directory's
  /// file system and so disappear with it, or if the mount point is `/`, which is never unmounted. An operator removes
  /// the file to make the guard accept the directory's current file system.
  package init(_ directory: String, record: String?) { (self.directory, self.record) = (directory, record) }

  /// Why the mount point could not be recorded, or nil; each call of `problem()` tries again to record it.
  package var warning: String? {
    state.withLock { $0.saveError }.map {
      "the mount point of \(directory) could not be recorded, so a missing disk is not detected after a restart: "
        + "\($0); make that location writable"
    }
  }

  /// Returns why the directory must not be used now; if it is usable, records its mount point and returns nil.
  package func problem() -> String? {
    state.withLock { state -> String? in
      guard let current = Self.mountPoint(of: directory) else { return nil }
      let recorded = recordedMountPoint
      // After an unmount, the directory's path leads to a file system that is mounted above the expected mount point.
      // `state.mountPoint` is used only if no record was written, because an operator who removes the record wants the
      // current file system to be accepted.
      if let expected = recorded ?? (state.isRecorded ? nil : state.mountPoint), expected != current,
        expected.hasPrefix(current == "/" ? "/" : current + "/"), Self.mountPoint(of: expected) != expected
      {
        let remedy = record.flatMap { recorded == nil ? nil : "remove \($0)" } ?? "restart the cluster"
        return """
          \(directory) was on the file system at \(expected), which is not mounted; mount it, or \(remedy) if that \
          file system is no longer used
          """
      }
      let hasFailed = state.saveError != nil
      state.saveError = nil
      if recorded == current {
        state.isRecorded = true
      } else if state.isRecorded || state.mountPoint != current || hasFailed {
        do throws(SystemError) { state.isRecorded = try save(current) } catch {
          (state.isRecorded, state.saveError) = (false, error)
        }
      }
      state.mountPoint = current
      return nil
    }
  }

  /// The mount point in the record, which has the directory in its first line and the mount point in its second.
  private var recordedMountPoint: String? {
    guard let text = record.flatMap({ Files.text(of: $0) }), text.hasPrefix(directory + "\n") else { return nil }
    return String(text.dropFirst(directory.count + 1).dropLast())
  }
  private func save(_ mountPoint: String) throws(SystemError) -> Bool {
    guard let record else { return false }
    guard mountPoint != "/", mountPoint != Self.mountPoint(of: Files.parent(of: record)) else {
      if recordedMountPoint != nil { unlink(record) }
      return false
    }
    try Files.write("\(directory)\n\(mountPoint)\n", to: record, mode: 0o600)
    return true
  }

  /// The mount point of the file system that holds a path or its nearest existing parent, or nil after an I/O error.
  private static func mountPoint(of path: String) -> String? {
    guard let resolved = realpath(path, nil) else {
      guard errno == ENOENT, Files.parent(of: path) != path else { return nil }
      return mountPoint(of: Files.parent(of: path))
    }
    defer { free(resolved) }
    var point = String(cString: resolved)
    var (own, above) = (stat(), stat())
    guard stat(point, &own) == 0 else { return nil }
    while point != "/", stat(Files.parent(of: point), &above) == 0, above.st_dev == own.st_dev {
      point = Files.parent(of: point)
    }
    return point
  }
}
