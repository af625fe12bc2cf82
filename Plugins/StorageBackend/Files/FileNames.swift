import BorealisCore
import BorealisStorageBackend
import BorealisSystem

/// Where a backend's open files were found, to see whether they still would be.
struct FileNames: Sendable {
  /// Whole: the process may change its directory.
  private let directory: String
  /// Whether names are known to lead to the open files: some file systems number a file anew each time that it is
  /// looked up.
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

  /// What is not where it was opened, or not as long as it was written.
  func findLoss(_ files: [DataFile], _ lock: Descriptor) -> StorageBackendError? {
    guard areStable else { return nil }
    for file in files {
      let path = "\(directory)/\(file.file)"
      var found = FileNames.change(of: path, from: file.descriptor)
      if found == nil, file.findCut() { found = "was truncated" }
      if let found {
        return StorageBackendError(.lost, operation: "look", file: file.file, detail: "\(path) \(found)")
      }
    }
    if FileNames.change(of: "\(directory)/lock", from: lock) != nil { remake(lock) }
    return nil
  }

  /// What has become of a name that led to an open file; nil where it still does, and where that cannot be told now.
  private static func change(of path: String, from open: Descriptor) -> String? {
    var (file, named) = (stat(), stat())
    guard fstat(open.number, &file) == 0 else { return nil }
    if file.st_nlink == 0 { return "was deleted" }
    guard stat(path, &named) == 0 else {
      return errno == ENOENT || errno == ENOTDIR ? "no longer exists" : nil
    }
    return named.st_ino == file.st_ino && named.st_dev == file.st_dev ? nil : "was replaced by another file"
  }

  /// Makes the lock file anew, and takes it under the old descriptor; tried again at the next look where that fails.
  private func remake(_ lock: Descriptor) {
    guard let new = try? Descriptor.open("\(directory)/lock", flags: O_RDWR | O_CREAT, mode: 0o600) else { return }
    defer { new.close() }
    // Who has it meanwhile will find the other files in use, or has them.
    guard (try? new.lock()) == true else { return }
    lock.become(new)
  }
}
