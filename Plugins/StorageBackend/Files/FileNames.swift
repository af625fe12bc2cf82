import BorealisCore
import BorealisStorageBackend
import BorealisSystem

/// Detects that a backend's open files were deleted, moved, replaced or truncated.
struct FileNames: Sendable {
  /// An absolute path, because the working directory may change.
  private let directory: String
  /// Whether inode numbers identify the files; if they do not, `findLoss` checks nothing.
  ///
  /// Some file systems assign a new number on each lookup, so that every file would appear to have been replaced.
  private let areStable: Bool

  init(in directory: String, _ files: [DataFile], _ lock: Descriptor) {
    let whole = realpath(directory, nil)
    defer { free(whole) }
    let found = whole.map { String(cString: $0) }
    self.directory = found ?? directory
    areStable =
      found != nil
      && files.allSatisfy { FileNames.change(of: "\(found ?? "")/\($0.file)", from: $0.descriptor) == nil }
      && FileNames.change(of: "\(found ?? "")/lock", from: lock) == nil
  }

  /// Returns an error for the first missing, replaced or truncated file, and recreates a missing lock file.
  func findLoss(_ files: [DataFile], _ lock: Descriptor) -> StorageBackendError? {
    guard areStable else { return nil }
    for file in files {
      let path = "\(directory)/\(file.file)"
      var found = FileNames.change(of: path, from: file.descriptor)
      if found == nil, file.detectTruncation() { found = "was truncated" }
      if let found {
        return StorageBackendError(.lost, operation: "look", file: file.file, detail: "\(path) \(found)")
      }
    }
    if FileNames.change(of: "\(directory)/lock", from: lock) != nil { remake(lock) }
    return nil
  }

  /// Describes why `path` no longer names the open file.
  ///
  /// Returns nil if it still does, or if that is unknown.
  private static func change(of path: String, from open: Descriptor) -> String? {
    var (file, named) = (stat(), stat())
    guard fstat(open.number, &file) == 0 else { return nil }
    if file.st_nlink == 0 { return "was deleted" }
    guard stat(path, &named) == 0 else {
      return errno == ENOENT || errno == ENOTDIR ? "no longer exists" : nil
    }
    return named.st_ino == file.st_ino && named.st_dev == file.st_dev ? nil : "was replaced by another file"
  }

  /// Recreates and locks the lock file under the old descriptor number.
  ///
  /// If that fails, the next call of `findLoss` tries again.
  private func remake(_ lock: Descriptor) {
    guard let new = try? Descriptor.open("\(directory)/lock", flags: O_RDWR | O_CREAT, mode: 0o600) else { return }
    defer { new.close() }
    // The lock fails if another process has locked the new file in the meantime.
    guard (try? new.lock()) == true else { return }
    lock.become(new)
  }
}
