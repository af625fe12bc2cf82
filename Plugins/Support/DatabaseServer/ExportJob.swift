import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// The inputs from which an engine makes a data directory that runs without Borealis.
///
/// All calls block.
package struct ExportJob {
  /// What the job is doing.
  package enum Progress: Sendable {
    case copied(UInt64, of: UInt64)
    case step(String)
  }
  /// A finished data directory.
  package struct Outcome: Sendable {
    /// The path of the directory, which is below `workDirectory`.
    package let data: String
    /// The user who owns the files and has to run the server, or nil for the user of this process.
    package var owner: ServiceUser?
    /// The commands that start the server and that connect its administrator, once the directory is in place.
    package var commands: (start: [String], connect: [String])?
    /// Sentences about what differs from the cluster.
    package var notes: [String] = []

    package init(data: String) { self.data = data }
  }
  private struct Entry {
    let path: String
    let attributes: FileAttributes
  }
  private static let chunkBytes: Int = 1 << 20

  /// The volume's files as of the exported commit.
  package let files: VolumeFileSystem
  /// The directory in which the export is built, which only the user of this process can modify.
  package let workDirectory: String
  /// The absolute path that the data directory will have.
  package let destination: String
  /// The server parameters of the cluster.
  package var parameters: [String: String] = [:]
  /// The parameters that the user has given for this export, which take precedence over all others.
  package var overrides: [String: String] = [:]
  /// The superuser's name in the cluster's definition, if it has one.
  package var superuser: String?
  package var onProgress: (Progress) -> Void = { _ in }
  /// Throws if the export has been interrupted.
  package var checkCancellation: @Sendable () throws -> Void = {}

  package init(files: VolumeFileSystem, workDirectory: String, destination: String) {
    (self.files, self.workDirectory, self.destination) = (files, workDirectory, destination)
  }

  /// Returns the beginning of a text file on the volume, or nil if there is no such file.
  package func text(of path: String) throws(FileSystemError) -> String? {
    let file: OpenFile
    do throws(FileSystemError) { file = try files.file(at: path) } catch {
      guard error.code == .notFound else { throw error }
      return nil
    }
    defer { try? files.close(file) }
    return String(decoding: try files.read(file, at: 0, count: Self.chunkBytes), as: UTF8.self)
  }

  /// Copies a folder of the volume to the new directory `target`.
  ///
  /// Everything in `target` gets `owner`, but the directory itself does not, so that the caller can still change its
  /// files without interference by that user.
  ///
  /// - Parameter isWanted: Decides about each path relative to `folder`, before anything is written.
  package func copy(_ folder: String, to target: String, owner: ServiceUser?, where isWanted: (String) throws -> Bool)
    throws
  {
    let entries: [Entry] = try list(folder, where: isWanted)
    let total: UInt64 = entries.reduce(0) { $0 + $1.attributes.size }
    try checkFreeSpace(for: total)
    onProgress(.step("copying \(ByteCount(total)) from the backup"))
    try SystemFiles.makeDirectory(target, mode: 0o700)
    var done: UInt64 = 0
    for entry in entries {
      let path: String = "\(target)/\(entry.path)"
      if entry.attributes.type == .directory {
        guard mkdir(path, 0o700) == 0 else { throw Self.failure(at: path) }
      } else {
        try copy(entry.attributes, to: path) { count in
          done += UInt64(count)
          onProgress(.copied(done, of: total))
        }
      }
      try SystemFiles.give(path, to: owner)
    }
  }
  /// Returns the entries below a folder, with each directory before its contents.
  private func list(_ folder: String, where isWanted: (String) throws -> Bool) throws -> [Entry] {
    var found: [Entry] = []
    var pending: [(prefix: String, inode: InodeNumber)] = [("", try files.attributes(at: folder).inode)]
    while let (prefix, inode) = pending.popLast() {
      try checkCancellation()
      for entry in try files.all(of: inode) {
        let path: String = prefix + entry.name.description
        guard try isWanted(path) else { continue }
        // The server that recovers the export would follow a link, and change the files of the original.
        guard entry.type != .symbolicLink else { throw Self.externalData(path) }
        found.append(Entry(path: path, attributes: try files.attributes(of: entry.inode)))
        if entry.type == .directory { pending.append((path + "/", entry.inode)) }
      }
    }
    return found
  }
  /// Returns the error for a file that refers to data outside the volume.
  package static func externalData(_ path: String) -> ServerError {
    ServerError(
      .unusableData, path,
      "this file refers to data outside the volume, which the backup does not have; move that data into the default "
        + "tablespace, and export a later commit")
  }
  private func checkFreeSpace(for bytes: UInt64) throws(ServerError) {
    var disk: statvfs = statvfs()
    // A file system that does not report its size fails at a write instead.
    guard statvfs(workDirectory, &disk) == 0, disk.f_blocks > 0 else { return }
    let free: UInt64 = UInt64(disk.f_bavail) * UInt64(disk.f_frsize)
    guard free < bytes else { return }
    throw ServerError(
      .file, destination,
      "the export needs \(ByteCount(bytes)), but only \(ByteCount(free)) are free; free some space, or use another disk"
    )
  }
  /// Copies a file including its holes, so that the server later needs no disk space to overwrite it.
  private func copy(_ attributes: FileAttributes, to path: String, onCopy: (Int) -> Void) throws {
    let file: OpenFile = try files.open(attributes.inode)
    defer { try? files.close(file) }
    let descriptor: Int32 = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw Self.failure(at: path) }
    defer { close(descriptor) }
    for offset in stride(from: 0, to: attributes.size, by: Self.chunkBytes) {
      try checkCancellation()
      let chunk: [UInt8] = try files.read(file, at: offset, count: Self.chunkBytes)
      var rest: ArraySlice<UInt8> = chunk[...]
      while !rest.isEmpty {
        let count: Int = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
        guard count >= 0 || errno == EINTR else { throw Self.failure(at: path) }
        rest = rest.dropFirst(max(0, count))
      }
      onCopy(chunk.count)
    }
    guard flushToDisk(descriptor) == 0 else { throw Self.failure(at: path) }
  }

  /// Makes a directory tree durable.
  package static func flush(_ path: String) throws(ServerError) {
    let descriptor: Int32 = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
    guard descriptor >= 0 else { throw failure(at: path) }
    defer { close(descriptor) }
    for name in SystemFiles.names(in: path) { try flush("\(path)/\(name)") }
    guard flushToDisk(descriptor) == 0 else { throw failure(at: path) }
  }
  private static func failure(at path: String) -> ServerError {
    ServerError(.file, path, "could not be written: \(SystemFiles.reason()); check the disk and its free space")
  }

  /// Returns `preferred` as the name of the administrator's account, or another name if that one is taken.
  package static func administrator(preferring preferred: String, taken: [String]) -> String {
    var (name, number): (String, Int) = (preferred, 0)
    while taken.contains(name) {
      number += 1
      name = number == 1 ? "dba" : "dba\(number)"
    }
    return name
  }
}

extension ServerAccount {
  /// Creates the identity of a server that runs under an ordinary account.
  package init(ordinary user: ServiceUser) { self.init(user: user, named: user) }
}
