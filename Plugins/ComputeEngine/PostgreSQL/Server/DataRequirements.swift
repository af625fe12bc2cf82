import BorealisClusterModel
import BorealisFileSystem

/// The replication slots, origins and prepared transactions of a database, without room for which no server starts.
///
/// Their limits are raised automatically when a server starts. A failover, a backtrack or a restore therefore
/// succeeds even if the parameters were lowered after the data was written.
package struct DataRequirements: Sendable {
  private var slots = 0
  private var logicalSlots = 0
  var preparedTransactions = 0
  /// The replication origins that had a position at the last checkpoint.
  var origins: Int = 0
  var hasPhysicalSlots: Bool { slots > logicalSlots }

  /// The parameters that the data can constrain.
  package static let names = ["wal_level", "max_replication_slots", "max_prepared_transactions"]
  /// The query that returns the arguments of `init(slots:logicalSlots:preparedTransactions:)` on a writer.
  package static let query = """
    select count(*), count(*) filter (where slot_type = 'logical'), (select count(*) from pg_catalog.pg_prepared_xacts)
    from pg_catalog.pg_replication_slots where not temporary
    """
  /// The offset of the database's OID in a slot's `state` file, after a 16-byte header and the 64-byte name.
  ///
  /// The OID is zero for a physical slot.
  private static let databaseOffset: UInt64 = 80

  /// Returns the parameter that limits the replication origins, of which each subscription has one.
  static func originLimit(version: Int) -> String {
    version >= 18 ? "max_active_replication_origins" : "max_replication_slots"
  }

  init() {}
  package init(slots: Int, logicalSlots: Int, preparedTransactions: Int) {
    (self.slots, self.logicalSlots, self.preparedTransactions) = (slots, logicalSlots, preparedTransactions)
  }
  /// Reads the requirements from the data directory on a volume.
  init(_ files: VolumeFileSystem) throws(FileSystemError) {
    func entries(in folder: FileName) throws(FileSystemError) -> [DirectoryEntry] {
      do throws(FileSystemError) {
        let data = try files.lookup(ServedDatabase.folder, in: .root).inode
        return try files.all(of: try files.lookup(folder, in: data).inode)
      } catch {
        guard error.code == .notFound else { throw error }
        return []
      }
    }
    preparedTransactions = try entries(in: "pg_twophase").count { $0.type == .file }
    // The file has 16 bytes for each origin, between a magic number and a checksum.
    let positions: String = "/\(ServedDatabase.folder)/pg_logical/replorigin_checkpoint"
    if try files.has(positions) { origins = Int(try files.attributes(at: positions).size / 16) }
    // A name with a dot is that of a slot whose creation or removal was interrupted.
    for slot in try entries(in: "pg_replslot") where slot.type == .directory && !slot.name.bytes.contains(46) {
      // A slot whose file cannot be opened is skipped, and any resulting problem is left to the server. The server
      // reads the same file, and refuses to start if the file is unreadable or the parameters are too low for the slot.
      guard let state = try? files.file(at: "/\(ServedDatabase.folder)/pg_replslot/\(slot.name)/state") else {
        continue
      }
      slots += 1
      if try files.read(state, at: Self.databaseOffset, count: 4).contains(where: { $0 != 0 }) { logicalSlots += 1 }
    }
  }

  /// Returns the value that the data needs and the reason, or nil if `value` is sufficient.
  private func shortfall(of name: String, _ value: String) -> (needed: String, reason: String)? {
    switch name {
    case "wal_level" where logicalSlots > 0 && value.lowercased() != "logical":
      ("logical", "the database has a logical replication slot")
    case "max_replication_slots" where Int(value) ?? .max < slots:
      ("\(slots)", "the database has that many replication slots")
    case "max_prepared_transactions" where Int(value) ?? .max < preparedTransactions:
      ("\(preparedTransactions)", "the database has that many prepared transactions")
    default: nil
    }
  }
  /// Returns `parameters` with the values that the data needs, and describes each change to `warn`.
  func raise(_ parameters: [ServerParameter], warn: (String) -> Void = { _ in }) -> [ServerParameter] {
    let originLimit: String? = [18, 17].map(Self.originLimit).first { name in parameters.contains { $0.name == name } }
    return parameters.map { parameter in
      var found: (needed: String, reason: String)? = shortfall(of: parameter.name, parameter.value)
      if parameter.name == originLimit, Int(found?.needed ?? parameter.value) ?? .max < origins {
        found = ("\(origins)", "the database has that many replication origins")
      }
      guard let (needed, reason) = found else { return parameter }
      warn(
        "\(parameter.name) is '\(needed)' instead of '\(parameter.value)', because \(reason); "
          + "set it with `borealis parameters` to remove this warning")
      return ServerParameter(name: parameter.name, value: needed, reason: reason, place: parameter.place)
    }
  }
  /// Refuses a user's parameters if one of those in `changed` is too low for the data.
  package func check(_ parameters: [String: String], changed: [String]) throws(ServerError) {
    let settings = ServerSettings(
      version: PostgreSQLInstallation.versions.upperBound, capacity: InstanceClass.localSmall.capacity)
    for parameter in try ServerParameter.table(settings, user: parameters) where changed.contains(parameter.name) {
      guard let (needed, reason) = shortfall(of: parameter.name, parameter.value) else { continue }
      throw ServerError(
        .refusedParameter, parameter.name,
        "cannot be '\(parameter.value)' and must be at least '\(needed)', because \(reason); remove "
          + "those first (see pg_replication_slots and pg_prepared_xacts)")
    }
  }
}
