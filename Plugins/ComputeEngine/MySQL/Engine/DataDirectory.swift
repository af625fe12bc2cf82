#if MySQL
  import BorealisDatabaseServer
  import BorealisFileSystem
  import BorealisSystem

  /// The files of a database on the volume or in a reader's view, accessed directly and not through a mount.
  ///
  /// Errors from closing a file are ignored, because a close writes only timestamps. Durability does not depend on the
  /// close, but on `write(_:)`, which syncs the whole file system.
  struct DataDirectory: Sendable {
    let files: VolumeFileSystem
    let flavor: MySQLFlavor
    var folder: FileName { flavor == .mysql ? "mysql" : "mariadb" }
    private var recordPath: String { "/\(folder).record" }

    /// Returns the cluster's metadata for the database, or nil if there is no database.
    func record() throws -> DatabaseRecord? {
      guard try lookup(folder, in: .root) != nil else { return nil }
      let file = try files.file(at: recordPath)
      defer { try? files.close(file) }
      return try DatabaseRecord(String(decoding: try files.read(file, at: 0, count: 4096), as: UTF8.self))
    }
    /// Replaces the metadata file atomically, and returns when the new file and all earlier changes are durable.
    func write(_ record: DatabaseRecord) throws {
      let file = try files.file(at: recordPath + ".new", .openExisting)
      defer { try? files.close(file) }
      try files.truncate(file, to: 0)
      _ = try files.write(file, at: 0, Array(record.text.utf8))
      try files.rename(
        try files.parent(of: recordPath + ".new").name, in: .root, to: try files.parent(of: recordPath).name, in: .root)
      try files.syncAll()
    }
    /// Makes the next server generate a new `server_uuid`.
    func removeServerUUID() throws(FileSystemError) {
      let data = try files.lookup(folder, in: .root).inode
      if try lookup("auto.cnf", in: data) != nil { try files.unlink("auto.cnf", in: data) }
    }
    /// Whether the only relay log is the first one.
    var hasOnlyFirstRelayLog: Bool {
      let entries = (try? files.all(of: files.lookup(folder, in: .root).inode)) ?? []
      return entries.map(\.name.description).filter { $0.hasPrefix("relay.") }.sorted() == [
        "relay.000001", "relay.index",
      ]
    }
    /// Runs `body` while the data directory has an empty file, which the server must not open.
    func withEmptyFile(named name: String, _ body: () throws -> Void) throws {
      let path: String = "/\(folder)/\(name)"
      let file: OpenFile = try files.file(at: path, .openExisting)
      try? files.close(file)
      let (directory, entry) = try files.parent(of: path)
      defer { try? files.unlink(entry, in: directory) }
      try body()
    }

    /// Returns whether a file is a log or a system tablespace, which must be allowed to grow even if space is low.
    ///
    /// This covers the files in the folders `#innodb_redo` and `mysql`, and those at the top of the data directory
    /// except for users' tablespaces.
    func isEssential(_ inode: InodeNumber) -> Bool {
      guard let data = try? files.lookup(folder, in: .root).inode else { return true }
      let folders = [data] + ["#innodb_redo", "mysql"].compactMap { try? files.lookup($0, in: data).inode }
      return folders.contains { folder in
        guard let name = (try? files.all(of: folder))?.first(where: { $0.inode == inode })?.name.description else {
          return false
        }
        return name == "mysql.ibd" || folder != data || !name.hasSuffix(".ibd")
      }
    }
    /// Returns the name of a file in the data directory or in a database's folder, or nil if it is in neither.
    func name(of inode: InodeNumber) -> String? {
      let top = (try? files.all(of: files.lookup(folder, in: .root).inode)) ?? []
      if let file = top.first(where: { $0.inode == inode }) { return file.name.description }
      for database in top {
        guard let file = (try? files.all(of: database.inode))?.first(where: { $0.inode == inode }) else { continue }
        return file.name.description
      }
      return nil
    }
    /// Returns the contents of a file at the top of the data directory.
    func text(ofFile name: String) throws -> String {
      let file = try files.file(at: "/\(folder)/\(name)")
      defer { try? files.close(file) }
      let size = try files.attributes(of: file).size
      return String(decoding: try files.read(file, at: 0, count: Int(size)), as: UTF8.self)
    }

    /// Copies a new database from the local disk; after a crash, it is complete or absent.
    func create(from source: String, _ record: DatabaseRecord, owner: ServiceUser?) throws {
      let staging: FileName = "database.new"
      try remove(staging, in: .root)
      var change = AttributeChange()
      (change.uid, change.gid) = (geteuid(), getegid())
      try files.setAttributes(of: .root, change)
      try copy(source, to: "/\(staging)", user: owner?.user ?? geteuid(), group: owner?.group ?? getegid())
      try write(record)
      try files.rename(staging, in: .root, to: folder, in: .root)
    }
    private func copy(_ source: String, to path: String, user: UInt32, group: UInt32) throws {
      let descriptor = open(source, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
      var status = stat()
      guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
        throw ServerError(.file, source, "could not be opened: \(SystemFiles.reason())")
      }
      defer { close(descriptor) }
      guard status.st_mode & S_IFMT != S_IFDIR else {
        let (parent, name) = try files.parent(of: path)
        _ = try files.makeDirectory(name, in: parent, owner: FileOwner(mode: 0o700, uid: user, gid: group))
        for name in SystemFiles.names(in: source) {
          try copy("\(source)/\(name)", to: "\(path)/\(name)", user: user, group: group)
        }
        return
      }
      let file = try files.file(at: path, .exclusive, owner: FileOwner(mode: 0o600, uid: user, gid: group))
      defer { try? files.close(file) }
      let zeros = [UInt8](repeating: 0, count: 64 << 10)
      var (chunk, offset) = (zeros, UInt64(0))
      while case let count = read(descriptor, &chunk, chunk.count), count != 0 {
        guard count > 0 else { throw ServerError(.file, source, "could not be read: \(SystemFiles.reason())") }
        // Most of a new database is zeros. They are skipped, because unwritten ranges read as zeros and take no space.
        if memcmp(chunk, zeros, count) != 0 { _ = try files.write(file, at: offset, Array(chunk[..<count])) }
        offset += UInt64(count)
      }
      try files.truncate(file, to: offset)
    }
    private func remove(_ name: FileName, in parent: InodeNumber) throws(FileSystemError) {
      guard let found = try lookup(name, in: parent) else { return }
      guard found.type == .directory else { return try files.unlink(name, in: parent) }
      for entry in try files.all(of: found.inode) { try remove(entry.name, in: found.inode) }
      try files.removeDirectory(name, in: parent)
    }
    private func lookup(_ name: FileName, in directory: InodeNumber) throws(FileSystemError) -> FileAttributes? {
      do throws(FileSystemError) { return try files.lookup(name, in: directory) } catch {
        guard error.code == .notFound else { throw error }
        return nil
      }
    }
  }
#endif
