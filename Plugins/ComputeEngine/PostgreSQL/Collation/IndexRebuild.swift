import BorealisClusterModel
import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem

/// Rebuilds the indexes of all databases for another version of glibc, on a server without clients; all calls block.
///
/// Every affected index is disabled first, and only a successful `REINDEX` enables it again. An index that cannot be
/// rebuilt therefore stays out of use, and does not keep the server from starting.
struct IndexRebuild {
  /// The number of times that the server must have ended during the rebuild of an index before that one is skipped.
  private static let crashesMax: Int = 2
  /// The number of failed indexes that get an event of their own.
  private static let eventsMax: Int = 20

  private let starter: ServerStarter
  private let client: AdminClient
  private let files: VolumeFileSystem
  /// The record on the volume while the rebuild runs.
  private var progress: CollationRecord
  private var failures: Int = 0

  init(_ starter: ServerStarter, on server: PostgreSQLServer, _ files: VolumeFileSystem, after old: CollationRecord) {
    (self.starter, self.files) = (starter, files)
    client = AdminClient(server.ownTarget(for: .role))
    progress = CollationRecord(version: Collation.incomplete, crashes: old.crashes)
  }

  /// Returns the record that it has written at the end.
  mutating func run(for version: String) throws -> CollationRecord {
    var result = CollationRecord(version: version)
    // A prepared transaction keeps its locks, and can commit an index that no other session sees yet.
    result.isPostponed = try !client.preparedTransactions().isEmpty
    starter.onWait("the indexes to be rebuilt for glibc \(version)")
    try CollationRecord.write(progress, to: files)
    for database in try client.listDatabases() {
      try client.open(database)
      defer { client.close(database.name) }
      try client.disableIndexes(in: database.name)
      if !result.isPostponed { try rebuild(database) }
      let remaining: [DisabledIndex] = try client.disabledIndexes(in: database.name)
      if !remaining.isEmpty { result.invalid.append(database.oid) }
      if result.isPostponed || remaining.contains(where: \.isConstraint) { result.restricted.append(database.oid) }
    }
    try CollationRecord.write(result, to: files)
    return result
  }

  private mutating func rebuild(_ database: ListedDatabase) throws {
    do throws(SQLError) {
      for table in try client.tablesPartitionedByText(in: database.name) {
        warn(
          "the table \(table) of database \(database.name) is partitioned by ranges of text; check that its rows still "
            + "fit")
      }
      try client.refreshCollationVersions(in: database.name)
    } catch {
      // This fails if a user has dropped PL/pgSQL, for example. The only effect is that PostgreSQL keeps warning.
      guard error.code != .connectionLost else { throw error }
      warn("the collation versions of database \(database.name) could not be updated: \(error.message)")
    }
    for index in try client.disabledIndexes(in: database.name) {
      let key: String = "\(database.oid)/\(index.oid)"
      guard progress.crashes.count(where: { $0 == key }) < Self.crashesMax else {
        report(index, in: database, "the server has ended during each of \(Self.crashesMax) attempts")
        continue
      }
      do throws(SQLError) { try client.rebuild(index, in: database.name) } catch {
        guard error.code == .connectionLost else {
          report(index, in: database, Self.cause(of: error))
          continue
        }
        progress.crashes.append(key)
        try CollationRecord.write(progress, to: files)
        throw ServerError(
          .notStarted, "the collation of \(starter.cluster)",
          "the server has ended while it rebuilt the index with the OID \(index.oid) in database \(database.name); "
            + "start the cluster again, which leaves that index invalid once this has happened \(Self.crashesMax) times"
        )
      }
    }
  }
  /// Describes an error without the values of any row, because events are not encrypted.
  private static func cause(of error: SQLError) -> String {
    let state: String = error.state ?? ""
    if ["23505", "23P01"].contains(state) { return "rows of its table conflict with each other" }
    let hasNoValues: Bool = ["42", "53", "58"].contains(where: state.hasPrefix)
    return hasNoValues ? String(error.message.prefix { $0 != ";" }) : "the server's log has the error \(state)"
  }
  private mutating func report(_ index: DisabledIndex, in database: ListedDatabase, _ cause: String) {
    let name: String = (try? client.name(of: index, in: database.name)) ?? "with the OID \(index.oid)"
    let message: String = "the index \(name) of database \(database.name) could not be rebuilt: \(cause)"
    warn(message)
    failures += 1
    if failures <= Self.eventsMax { starter.onEvent(EventNotice(.indexRebuildFailed, message)) }
  }
  private func warn(_ text: String) { starter.onLog("[\(getpid())] borealis WARNING:  \(text)") }
}
