import BorealisBackupSink
import BorealisSystem

/// Performs the file system operations of a `DirectoryBackupSink`.
///
/// All calls block.
struct ObjectTree: Sendable {
  let root: String

  init(root: String) {
    var root = root.isEmpty ? "." : root
    while root.count > 1, root.hasSuffix("/") { root.removeLast() }
    self.root = root
  }

  func path(_ name: String) -> String { name.isEmpty ? root : root + "/" + name }

  /// Returns the directories that contain an object, from its parent up to the root, whose name is empty.
  func folders(above name: String) -> [String] {
    name.indices.filter { name[$0] == "/" }.reversed().map { String(name[..<$0]) } + [""]
  }

  /// Converts an `errno` value to a sink error.
  func failure(_ number: Int32, _ name: String, _ what: String) -> BackupSinkError {
    let code: BackupSinkError.Code =
      switch number {
      case ENOSPC, EDQUOT: .full
      case EACCES, EPERM, EROFS, ENOTDIR, ELOOP, ENAMETOOLONG: .denied
      default: .unavailable
      }
    return BackupSinkError(code, name, "\(what) in \(root): \(Files.reason(number))")
  }

  /// Returns the total and free bytes of the file system that holds the root or its nearest existing ancestor.
  func disk() -> (total: UInt64, free: UInt64)? {
    var (place, status) = (root, statvfs())
    while statvfs(place, &status) != 0 {
      guard Files.parent(of: place) != place else { return nil }
      place = Files.parent(of: place)
    }
    return (UInt64(status.f_blocks) * UInt64(status.f_frsize), UInt64(status.f_bavail) * UInt64(status.f_frsize))
  }

  // MARK: Reading

  func read(_ name: String, _ range: Range<Int>?) throws(BackupSinkError) -> [UInt8] {
    let file = open(path(name), O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard file >= 0 else {
      let number = errno
      throw Self.meansAbsent(number)
        ? BackupSinkError(.notFound, name) : failure(number, name, "could not open the object")
    }
    defer { close(file) }
    var status = stat()
    guard fstat(file, &status) == 0 else { throw failure(errno, name, "could not read the object") }
    guard status.st_mode & S_IFMT == S_IFREG else { throw BackupSinkError(.notFound, name) }
    let size = Int(status.st_size)
    guard size <= BackupObject.sizeMax else {
      throw BackupSinkError(
        .damaged, name, "the file in \(root) has \(size) bytes, which exceeds the maximum object size")
    }
    let range = range ?? 0..<size
    guard range.lowerBound >= 0, range.upperBound <= size else {
      throw BackupSinkError(
        .invalid, name, "the requested range \(range) is outside the object, which has \(size) bytes")
    }
    var number: Int32 = 0
    let bytes = [UInt8](unsafeUninitializedCapacity: range.count) { buffer, done in
      while done < range.count, let start = buffer.baseAddress {
        let count = pread(file, start + done, range.count - done, off_t(range.lowerBound + done))
        if count < 0, errno == EINTR { continue }
        if count < 0 { number = errno }
        guard count > 0 else { break }
        done += count
      }
    }
    // A bad sector, or a checksum error of the file system, affects only this object.
    if number == EIO { throw BackupSinkError(.damaged, name, "the disk of \(root) cannot read the file") }
    guard number == 0 else { throw failure(number, name, "could not read the object") }
    guard bytes.count == range.count else { throw BackupSinkError(.damaged, name, "the file in \(root) is truncated") }
    return bytes
  }

  /// Returns whether the object exists with these contents, and throws `.exists` if it has different contents.
  func holds(_ name: String, _ bytes: [UInt8]) throws(BackupSinkError) -> Bool {
    let known: [UInt8]
    do { known = try read(name, nil) } catch {
      guard error.code == .notFound else { throw error }
      return false
    }
    guard known.count == bytes.count, memcmp(known, bytes, bytes.count) == 0 else {
      throw BackupSinkError(.exists, name, "\(root) already has an object with this name and different contents")
    }
    return true
  }

  private static func meansAbsent(_ number: Int32) -> Bool { number == ENOENT || number == ENOTDIR }

  /// Returns the result of `stat`, or nil if the path does not exist.
  private func status(of name: String) throws(BackupSinkError) -> stat? {
    var status = stat()
    if stat(path(name), &status) == 0 { return status }
    let number = errno
    guard Self.meansAbsent(number) else { throw failure(number, name, "could not stat the object") }
    return nil
  }

  /// Returns the size of an object in bytes, or nil if it does not exist.
  func size(of name: String) throws(BackupSinkError) -> Int? {
    guard let status = try status(of: name), status.st_mode & S_IFMT == S_IFREG else { return nil }
    return Int(status.st_size)
  }

  // MARK: Listing

  func list(_ prefix: String, after: String?, limit: Int) throws(BackupSinkError) -> [BackupObject] {
    let folder = prefix.lastIndex(of: "/").map { String(prefix[...$0]) } ?? ""
    // A prefix such as "../" matches no valid name, and must not cause a read outside the root.
    guard folder.isEmpty || Self.isName(String(folder.dropLast())) else { return [] }
    var found: [BackupObject] = []
    try walk(folder, prefix, after ?? "", limit, &found)
    return found
  }

  private static func isName(_ name: String) -> Bool { (try? BackupObject.check(name)) != nil }

  private func walk(
    _ folder: String, _ prefix: String, _ after: String, _ limit: Int, _ found: inout [BackupObject]
  ) throws(BackupSinkError) {
    // Directories are sorted with their trailing slash to match the order of full names: "a.b" < "a/b" < "a0".
    let entries = try entries(of: folder).filter { entry in
      entry.hasPrefix(prefix) && (entry > after || entry.hasSuffix("/") && after.hasPrefix(entry))
    }
    for entry in entries.sorted() {
      guard found.count < limit else { return }
      let isFolder = entry.hasSuffix("/")
      guard Self.isName(isFolder ? String(entry.dropLast()) : entry) else { continue }
      if isFolder {
        try walk(entry, prefix, after, limit, &found)
      } else if let size = try size(of: entry) {
        found.append(BackupObject(name: entry, size: size))
      }
    }
  }

  /// Returns a directory's entries as paths relative to the root, with a trailing slash for subdirectories.
  ///
  /// An unreadable directory is an error, because an empty result would suggest that its backups were deleted.
  private func entries(of folder: String) throws(BackupSinkError) -> [String] {
    guard let stream = opendir(path(folder)) else {
      let number = errno
      if number == ENOENT || number == ENOTDIR && !folder.isEmpty { return [] }
      throw failure(number, folder, "could not list the directory")
    }
    defer { closedir(stream) }
    var entries: [String] = []
    while true {
      errno = 0
      guard let entry = readdir(stream) else { break }
      let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
      let part = String(cString: start.assumingMemoryBound(to: CChar.self))
      if part.utf8.first == UInt8(ascii: ".") { continue }
      var isFolder = Int(entry.pointee.d_type) == Int(DT_DIR)
      if !isFolder, Int(entry.pointee.d_type) != Int(DT_REG) {
        isFolder = try status(of: folder + part).map { $0.st_mode & S_IFMT == S_IFDIR } ?? false
      }
      entries.append(folder + part + (isFolder ? "/" : ""))
    }
    let number = errno
    guard number == 0 || number == ENOENT else { throw failure(number, folder, "could not list the directory") }
    return entries
  }

  // MARK: Removing

  /// Removes an object and returns its size in bytes, or nil if it did not exist.
  func remove(_ name: String) throws(BackupSinkError) -> UInt64? {
    guard let size = try size(of: name) else { return nil }
    if unlink(path(name)) == 0 { return UInt64(size) }
    let number = errno
    guard Self.meansAbsent(number) else { throw failure(number, name, "could not remove the object") }
    return nil
  }

  /// Removes the empty directories above a name, except the root, and returns the deepest one that remains.
  ///
  /// This is safe during writes: `rmdir` removes only empty directories, and a write recreates a missing one.
  func removeEmptyFolders(above name: String) -> String {
    folders(above: name).first { $0.isEmpty || rmdir(path($0)) != 0 } ?? ""
  }
}
