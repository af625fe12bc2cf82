/// The objects below one folder of another sink.
package struct FolderSink: BackupSink {
  private let base: any BackupSink
  private let folder: String

  /// Selects a folder, whose name ends with a slash.
  package init(base: any BackupSink, folder: String) { (self.base, self.folder) = (base, folder) }

  package func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try await base.write(folder + name, bytes)
  }
  package func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try await base.read(folder + name, range)
  }
  package func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    try await base.list(folder + prefix, after: after.map { folder + $0 }, limit: limit).map {
      $0.renamed(String($0.name.dropFirst(folder.count)))
    }
  }
  package func delete(_ name: String) async throws(BackupSinkError) { try await base.delete(folder + name) }
  package func freeBytes() async -> Int64? { await base.freeBytes() }
}

extension BackupObject {
  /// Returns the entry with another name, and optionally another size.
  package func renamed(_ name: String, size: Int? = nil) -> BackupObject {
    var object = BackupObject(name: name, size: size ?? self.size)
    object.isArchived = isArchived
    return object
  }
}

extension BackupSink {
  /// Returns all objects whose names start with `prefix`.
  package func listAll(_ prefix: String) async throws(BackupSinkError) -> [BackupObject] {
    var found: [BackupObject] = []
    while true {
      let page = try await list(prefix, after: found.last?.name, limit: 1000)
      found += page
      if page.count < 1000 { return found }
    }
  }
}
