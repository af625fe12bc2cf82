import BorealisBackupSink
import BorealisSystem

/// A file that holds an object's contents until the object is published.
///
/// Its lock shows other processes that the writing process is still running.
struct TemporaryFile {
  /// The name prefix of temporary files.
  ///
  /// They are all in the root, which is the top directory of the backup destination, so that cleanup does not have to
  /// traverse the tree.
  static let prefix = ".borealis-new-"
  let path: String
  let descriptor: Int32

  func discard() {
    unlink(path)
    close(descriptor)
  }
}

extension ObjectTree {
  /// Writes and flushes the bytes under a temporary name.
  func writeTemporary(_ bytes: [UInt8], for name: String) throws(BackupSinkError) -> TemporaryFile {
    let file = try makeTemporary(for: name)
    var (done, number) = (0, Int32(0))
    while done < bytes.count, number == 0 {
      let count = bytes[done...].withUnsafeBytes { write(file.descriptor, $0.baseAddress, $0.count) }
      if count >= 0 { done += count } else if errno != EINTR { number = errno }
    }
    if number == 0, flushToDisk(file.descriptor) != 0 { number = errno }
    guard number == 0 else {
      file.discard()
      throw failure(number, name, "could not write the object")
    }
    return file
  }

  private func makeTemporary(for name: String) throws(BackupSinkError) -> TemporaryFile {
    let path = path(TemporaryFile.prefix + String(UInt64.random(in: .min ... .max), radix: 16))
    let flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC
    var descriptor = open(path, flags, 0o600)
    if descriptor < 0, errno == ENOENT {
      try make(directory: root, for: name)
      descriptor = open(path, flags, 0o600)
    }
    guard descriptor >= 0 else { throw failure(errno, name, "could not create a file") }
    // A failure to lock is ignored. On a file system without locks, `removeAbandonedFiles` cannot lock the file either,
    // and so does not remove it.
    while flock(descriptor, LOCK_EX) != 0, errno == EINTR {}
    return TemporaryFile(path: path, descriptor: descriptor)
  }

  /// Creates the root or one of its ancestors, and flushes the new directory entry.
  private func make(directory: String, for name: String) throws(BackupSinkError) {
    let parent = Files.parent(of: directory)
    if parent != directory, !Files.exists(parent) { try make(directory: parent, for: name) }
    // An ancestor of the root may later also hold the files of a database server that runs under another account. Other
    // accounts are therefore allowed to traverse the ancestors, but not to list them.
    guard mkdir(directory, directory == root ? 0o700 : 0o711) == 0 else {
      // On EEXIST, a concurrent write has created the directory but may not have flushed its entry yet, so it is
      // flushed here too. A failure is ignored, because the other write makes the same flush and reports its failure.
      if errno == EEXIST {
        try? Files.syncDirectory(of: directory)
        return
      }
      throw failure(errno, name, "could not create the backup directory \(directory)")
    }
    do { try Files.syncNewDirectory(directory) } catch {
      throw failure(error.number, name, "could not fsync the parent of the backup directory \(directory)")
    }
  }

  /// Gives the file its final name; returns false if the object already exists or the file must be written again.
  func publish(_ file: TemporaryFile, as name: String) throws(BackupSinkError) -> Bool {
    var number: Int32 = 0
    // The link is retried, because another process may remove a new, empty directory before the link is created in it.
    for _ in 0..<100 {
      inheritOwner(file.descriptor, of: name, from: Files.parent(of: path(name)))
      number = link(file, to: name)
      switch number {
      case 0: return true
      case ENOENT:
        // A concurrent `removeAbandonedFiles` may have removed the temporary file before it was locked. If that file
        // still exists, a directory of the final name is missing.
        guard Files.exists(file.path) else { return false }
        for folder in folders(above: name).dropLast().reversed() {
          if mkdir(path(folder), 0o700) == 0 {
            inheritOwner(ofFolder: folder)
          } else if errno != EEXIST, errno != ENOENT {
            throw failure(errno, name, "could not create the object's directory")
          }
        }
      case EEXIST:
        if try size(of: name) != nil { return false }
        // A killed process may have left an empty folder of this name.
        if rmdir(path(name)) != 0, errno == ENOTEMPTY || errno == EEXIST {
          throw BackupSinkError(.invalid, name, "the name is already a directory that contains other objects")
        }
      case ENOTDIR: throw BackupSinkError(.invalid, name, "a parent directory in the name is already an object")
      default: throw failure(number, name, "could not move the object to its final name")
      }
    }
    throw failure(number, name, "could not move the object to its final name")
  }

  /// Gives what root creates to the owner of its folder, so that the cluster's user can still use the backup.
  ///
  /// Entries of the top directory are exempt, because its owner need not be allowed to read the backups in it. A
  /// failure is ignored, because some file systems have no owners.
  private func inheritOwner(_ descriptor: Int32, of name: String, from parent: String, at base: Int32 = AT_FDCWD) {
    var status = stat()
    guard geteuid() == 0, name.contains("/"), fstatat(base, parent, &status, 0) == 0, status.st_uid != 0 else { return }
    _ = fchown(descriptor, status.st_uid, status.st_gid)
  }
  private func inheritOwner(ofFolder folder: String) {
    // The parent is found through the descriptor, so that a symbolic link cannot give away an unrelated directory.
    let descriptor = open(path(folder), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    inheritOwner(descriptor, of: folder, from: "..", at: descriptor)
    close(descriptor)
  }

  /// Returns 0 on success, and otherwise the value of `errno`.
  private func link(_ file: TemporaryFile, to name: String) -> Int32 {
    let target = path(name)
    if linkat(AT_FDCWD, file.path, AT_FDCWD, target, 0) == 0 { return 0 }
    let number = errno
    guard [EPERM, EOPNOTSUPP, ENOSYS].contains(number) else { return number }
    // USB drives and many network file systems have no hard links, so the file is renamed instead. If the rename
    // replaces a concurrently written file, that is harmless, because all writes of one object name have the same
    // contents.
    if Files.exists(target) { return EEXIST }
    return rename(file.path, target) == 0 ? 0 : errno
  }

  /// Makes a name durable.
  ///
  /// All its directories are flushed, because a concurrent write may have created one and not flushed it yet.
  func flushFolders(above name: String) throws(BackupSinkError) {
    for folder in folders(above: name) { try flush(folder: folder, for: name) }
  }

  func flush(folder: String, for name: String) throws(BackupSinkError) {
    let descriptor = open(path(folder), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    // A missing subdirectory needs no flush, because it was removed together with its last object.
    if descriptor < 0, errno == ENOENT, !folder.isEmpty { return }
    guard descriptor >= 0 else { throw failure(errno, name, "could not open the object's directory") }
    defer { close(descriptor) }
    // Some network file systems cannot flush a directory, and return EINVAL.
    guard flushToDisk(descriptor) == 0 || errno == EINVAL else {
      throw failure(errno, name, "could not fsync the object's directory")
    }
  }

  /// Removes the temporary files of terminated processes, which are the files that are not locked.
  func removeAbandonedFiles() {
    for name in Files.names(in: root) where name.hasPrefix(TemporaryFile.prefix) {
      let descriptor = open(path(name), O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
      guard descriptor >= 0 else { continue }
      if flock(descriptor, LOCK_EX | LOCK_NB) == 0 { unlink(path(name)) }
      close(descriptor)
    }
  }
}
