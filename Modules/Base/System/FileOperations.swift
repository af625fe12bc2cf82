// This import is needed because the compiler may resolve `timespec` to its declaration in CBorealisSystem.
import CBorealisSystem

/// File operations that throw `SystemError`.
package typealias Files = FileOperations<SystemError>

/// Operations that replace small files durably, and that control the owners and modes of directories.
///
/// All calls block. The functions that read a file stop without an error once they have at least `bytesMax` bytes.
package enum FileOperations<Failure: SystemFailure> {
  /// Returns the message for an `errno` value.
  package static func reason(_ code: Int32 = errno) -> String { String(cString: strerror(code)) }
  private static func failed(_ path: String, _ what: String) -> Failure {
    let number = errno
    return Failure(SystemError(.file, path, "\(what): \(reason(number))", number: number))
  }

  /// Releases a lock that was taken with `flock`, and closes its descriptor.
  ///
  /// Closing alone is not enough. A child that another thread has just forked shares the lock until it runs its
  /// program, so the file would still appear to be in use.
  package static func closeLocked(_ descriptor: Int32) {
    _ = flock(descriptor, LOCK_UN)
    close(descriptor)
  }

  /// Whether there is anything at the path.
  package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
  /// The device that holds a path, or nil if the path cannot be examined.
  package static func device(of path: String) -> UInt64? {
    var status = stat()
    return stat(path, &status) == 0 ? UInt64(truncatingIfNeeded: status.st_dev) : nil
  }
  /// Whether there is a program at the path that this user may run.
  package static func isExecutable(_ path: String) -> Bool { access(path, X_OK) == 0 }

  /// Returns the owner of a path without following a symbolic link, or nil if the path cannot be examined.
  package static func owner(of path: String) -> uid_t? {
    var status = stat()
    return lstat(path, &status) == 0 ? status.st_uid : nil
  }
  /// Seconds since a file was written, or nil if there is none.
  package static func age(of path: String) -> Int? {
    var status = stat()
    return stat(path, &status) == 0 ? time(nil) - Int(modified(status).tv_sec) : nil
  }
  /// The attributes from which a change of a file is detected.
  package struct Version: Hashable, Sendable {
    var inode: UInt64
    var size: Int64
    var seconds: Int
    var nanoseconds: Int
  }
  package static func version(of path: String) -> Version? {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    let time = modified(status)
    return Version(
      inode: UInt64(status.st_ino), size: Int64(status.st_size), seconds: Int(time.tv_sec),
      nanoseconds: Int(time.tv_nsec))
  }
  private static func modified(_ status: stat) -> timespec {
    #if canImport(Darwin)
      status.st_mtimespec
    #else
      status.st_mtim
    #endif
  }

  /// Returns the text of a small file, or nil if it cannot be read.
  package static func text(of path: String, bytesMax: Int = 1 << 20) -> String? {
    try? textIfPresent(of: path, bytesMax: bytesMax)
  }
  /// Returns the text of a small file, or nil only if there is no such file.
  package static func textIfPresent(of path: String, bytesMax: Int = 1 << 20) throws(Failure) -> String? {
    try contents(of: path, bytesMax).map { String(decoding: $0, as: UTF8.self) }
  }
  /// Returns the bytes of a small file, or an empty array if it cannot be read.
  package static func bytes(of path: String, bytesMax: Int = 1 << 20) -> [UInt8] {
    (try? contents(of: path, bytesMax)) ?? []
  }
  private static func unreadable(_ path: String) -> Failure {
    let number = errno
    let detail = "could not read the file: \(reason(number)); check its owner, its permissions and the disk"
    return Failure(SystemError(.file, path, detail, number: number))
  }
  private static func contents(of path: String, _ bytesMax: Int) throws(Failure) -> [UInt8]? {
    let file = open(path, O_RDONLY | O_CLOEXEC)
    if file < 0, errno == ENOENT || errno == ENOTDIR { return nil }
    guard file >= 0 else { throw unreadable(path) }
    defer { close(file) }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 16 << 10)
    while bytes.count < bytesMax {
      let count = read(file, &buffer, buffer.count)
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw unreadable(path) }
      guard count > 0 else { break }
      bytes += buffer[..<count]
    }
    return bytes
  }

  /// Returns the target of a symbolic link, or nil if it cannot be read.
  package static func target(of link: String) -> String? {
    var buffer = [CChar](repeating: 0, count: 4096)
    let count = readlink(link, &buffer, buffer.count)
    return count > 0 ? String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self) : nil
  }
  /// Returns the sorted names in a directory, or an empty array if it cannot be opened.
  package static func names(in directory: String) -> [String] {
    guard let stream = opendir(directory) else { return [] }
    defer { closedir(stream) }
    return names { readdir(stream) }
  }
  private static func names(reading next: () -> UnsafeMutablePointer<dirent>?) -> [String] {
    var names: [String] = []
    while let entry = next() {
      let name = withUnsafePointer(to: &entry.pointee.d_name) {
        $0.withMemoryRebound(to: CChar.self, capacity: MemoryLayout.size(ofValue: $0.pointee)) { String(cString: $0) }
      }
      if name != ".", name != ".." { names.append(name) }
    }
    return names.sorted()
  }

  /// Creates a directory and its parents, and sets its mode and owner even if it already exists.
  package static func makeDirectory(_ path: String, mode: mode_t, owner: ServiceUser? = nil) throws(Failure) {
    var made = ""
    let parts = path.split(separator: "/")
    for (i, part) in parts.enumerated() {
      made += (i == 0 && !path.hasPrefix("/") ? "" : "/") + part
      // A server that runs as another user must be able to traverse the parents, but not to list them.
      if mkdir(made, i == parts.count - 1 ? mode : 0o711) == 0 {
        try syncNewDirectory(made)
      } else if errno != EEXIST {
        throw failed(made, "could not create the directory")
      }
    }
    guard chmod(path, mode) == 0 else { throw failed(path, "could not set permissions") }
    try give(path, to: owner)
  }
  /// Creates a directory that other users can traverse, and that only the user of this process can modify.
  ///
  /// If the directory belonged to another user, its files are removed.
  ///
  /// A process that runs as root writes a database server's files in such a directory. If the server's OS user could
  /// place a link there, that user could make root overwrite any file. So could a database superuser, who can run
  /// programs as that OS user.
  package static func makeOwnDirectory(_ path: String) throws(Failure) {
    var status = stat()
    if lstat(path, &status) == 0, status.st_uid != geteuid() {
      guard lchown(path, geteuid(), getegid()) == 0, chmod(path, 0o700) == 0 else {
        throw failed(path, "could not take ownership from another user; remove it and try again")
      }
      for name in names(in: path) { unlink(path + "/" + name) }
    }
    try makeDirectory(path, mode: 0o711)
  }
  /// Changes the owner of a path without following a symbolic link, or does nothing if `owner` is nil.
  package static func give(_ path: String, to owner: ServiceUser?) throws(Failure) {
    guard let owner else { return }
    guard lchown(path, owner.user, owner.group) == 0 else {
      throw failed(path, "could not change the owner to \(owner.name)")
    }
  }

  /// Grants a user's group read-only access to a file, such as settings or a key that a server must not change.
  package static func share(_ path: String, with reader: ServiceUser?) throws(Failure) {
    guard let reader else { return }
    guard lchown(path, geteuid(), reader.group) == 0, chmod(path, 0o640) == 0 else {
      throw failed(path, "could not grant read access to \(reader.name)")
    }
  }

  /// Replaces a file atomically and durably.
  package static func write(
    _ text: String, to path: String, mode: mode_t, owner: ServiceUser? = nil
  ) throws(Failure) { try write(Array(text.utf8), to: path, mode: mode, owner: owner) }
  /// Replaces a file with `bytes` atomically and durably.
  package static func write(_ bytes: [UInt8], to path: String, mode: mode_t, owner: ServiceUser? = nil) throws(Failure)
  {
    let new = path + ".new"
    try make(new, bytes, mode: mode, for: path)
    try give(new, to: owner)
    guard rename(new, path) == 0 else { throw failed(path, "could not rename the temporary file to this path") }
    try syncDirectory(of: path)
  }
  /// Creates a file atomically and durably, unless it exists.
  ///
  /// If two processes race, both see the contents of the first.
  package static func writeOnce(_ text: String, to path: String, mode: mode_t) throws(Failure) {
    let new = path + ".\(getpid())"
    try make(new, Array(text.utf8), mode: mode, for: path)
    defer { unlink(new) }
    guard link(new, path) == 0 || errno == EEXIST else {
      throw failed(path, "could not link the temporary file to this path")
    }
    try syncDirectory(of: path)
  }
  /// Writes and flushes the file `new`, which is to become `path`.
  private static func make(_ new: String, _ bytes: [UInt8], mode: mode_t, for path: String) throws(Failure) {
    unlink(new)
    // Setting the mode at creation leaves no interval in which another user could open a secret.
    let file = open(new, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
    guard file >= 0 else { throw failed(new, "could not create the file") }
    var done = 0
    var isWritten = true
    while done < bytes.count, isWritten {
      let count = bytes[done...].withUnsafeBytes { Self.put(file, $0) }
      if count < 0 { isWritten = errno == EINTR } else { done += count }
    }
    isWritten = isWritten && flushToDisk(file) == 0
    let code = errno
    close(file)
    guard isWritten else {
      unlink(new)
      throw Failure(SystemError(.file, path, "could not write the file: \(reason(code))", number: code))
    }
  }
  /// Appends a line to a log that only its owner can read.
  ///
  /// If the line would make the log exceed `bytesMax`, the log is first renamed to `PATH.1`, replacing any file of that
  /// name. After an error the line is dropped, because logging must not stop the caller.
  package static func append(_ line: String, to path: String, bytesMax: Int) {
    let bytes = Array((line + "\n").utf8)
    var status = stat()
    if stat(path, &status) == 0, Int(status.st_size) + bytes.count > bytesMax { rename(path, path + ".1") }
    let file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    guard file >= 0 else { return }
    defer { close(file) }
    _ = bytes.withUnsafeBytes { put(file, $0) }
  }
  private static func put(_ file: Int32, _ bytes: UnsafeRawBufferPointer) -> Int {
    #if canImport(Glibc)
      Glibc.write(file, bytes.baseAddress, bytes.count)
    #elseif canImport(Musl)
      Musl.write(file, bytes.baseAddress, bytes.count)
    #else
      Darwin.write(file, bytes.baseAddress, bytes.count)
    #endif
  }
  /// Moves a directory or file, durably.
  package static func move(_ path: String, to new: String) throws(Failure) {
    guard rename(path, new) == 0 else { throw failed(path, "could not rename to \(new)") }
    try syncDirectory(of: new)
  }
  /// Makes the name `path` durable in its directory.
  package static func syncDirectory(of path: String) throws(Failure) {
    let parent = parent(of: path)
    let directory = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard directory >= 0 else { throw failed(parent, "could not open the directory") }
    defer { close(directory) }
    guard flushToDisk(directory) == 0 else { throw failed(parent, "could not fsync the directory") }
  }
  /// Makes the name of a directory that the caller has just created durable, where that is possible.
  ///
  /// Two failures are ignored: a user may be allowed to write to the parent but not to open it, and some file systems
  /// cannot flush a directory. After any other error the empty directory is removed, so that the next attempt creates
  /// and flushes it again.
  package static func syncNewDirectory(_ path: String) throws(Failure) {
    do throws(SystemError) { try Files.syncDirectory(of: path) } catch {
      if [EACCES, EPERM, EINVAL, EOPNOTSUPP].contains(error.number) { return }
      rmdir(path)
      throw Failure(error)
    }
  }
  /// The directory that a path is in.
  package static func parent(of path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
  }

  /// Removes the files in a directory, without following a symbolic link that another user may have put at `path`.
  package static func removeFiles(in path: String) {
    let directory = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
    guard directory >= 0 else { return }
    defer { close(directory) }
    for name in names(in: path) { unlinkat(directory, name, 0) }
  }
  /// Removes a file or a directory tree; whatever cannot be removed stays without an error, and nothing is flushed.
  ///
  /// Root removes trees that a server's user can modify. Each entry is therefore removed through the descriptor of its
  /// directory, so that replacing a directory with a symbolic link cannot redirect the removal.
  package static func removeAll(_ path: String) { remove(path, in: AT_FDCWD, levelsLeft: 512) }
  /// Removes an entry of `parent` recursively; `levelsLeft` bounds the stack and the number of open descriptors.
  private static func remove(_ name: String, in parent: Int32, levelsLeft: Int) {
    var status = stat()
    guard fstatat(parent, name, &status, AT_SYMLINK_NOFOLLOW) == 0, levelsLeft > 0 else { return }
    guard status.st_mode & S_IFMT == S_IFDIR else {
      unlinkat(parent, name, 0)
      return
    }
    let directory = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
    if directory >= 0, let stream = fdopendir(directory) {
      for entry in names(reading: { readdir(stream) }) { remove(entry, in: directory, levelsLeft: levelsLeft - 1) }
      closedir(stream)
    } else if directory >= 0 {
      close(directory)
    }
    unlinkat(parent, name, AT_REMOVEDIR)
  }

  /// Checks that a user can traverse the parent directories of a path.
  ///
  /// - Throws: `.file`, with the first inaccessible directory and the remedy.
  package static func checkTraversal(to path: String, for user: ServiceUser?) throws(Failure) {
    guard let user, let closed = firstInaccessibleParent(path, for: user) else { return }
    let advice = "choose another directory, or run 'chmod o+x \(closed)'"
    throw Failure(
      SystemError(.file, closed, "the server runs as user \(user.name), who cannot access this directory; \(advice)"))
  }
  /// Returns the first parent directory of `path` that `user` cannot traverse, or nil if there is none.
  package static func firstInaccessibleParent(_ path: String, for user: ServiceUser) -> String? {
    var at = ""
    for part in path.split(separator: "/").dropLast() {
      at += "/" + part
      var status = stat()
      guard stat(at, &status) == 0 else { return nil }
      let bit: mode_t = status.st_uid == user.user ? 0o100 : status.st_gid == user.group ? 0o010 : 0o001
      if status.st_mode & bit == 0 { return at }
    }
    return nil
  }
}
