import BorealisClusterModel
import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem

/// What a user still has to do after a rebuild of the indexes, in sentences for the status.
package struct IndexProblems: Equatable, Sendable {
  /// The indexes that are not used, and that enforce no constraint.
  package var invalid: [String] = []
  /// The reasons why databases admit only the master user.
  package var restrictions: [String] = []
}

/// Follows the indexes that a rebuild has left invalid, until a user has rebuilt or dropped all of them.
///
/// Each server admits the clients of a database again as soon as its own catalog allows that. The writer also updates
/// the record and the status, and restarts for a postponed rebuild once no transaction is prepared any more.
struct IndexWatch {
  /// The milliseconds between two examinations while a database is restricted, and while none is.
  private static let (shortPause, longPause): (UInt64, UInt64) = (1000, 10_000)
  /// The number of names that a message lists.
  private static let namesMax: Int = 10

  private let starter: ServerStarter
  private let files: VolumeFileSystem
  private var record: CollationRecord
  /// The OIDs of the databases that are known to have no disabled index.
  private var clean: Set<Int> = []
  private var isFirst: Bool = true

  /// Watches a server that has just started until it ends, unless `record` leaves nothing to do.
  static func start(
    _ starter: ServerStarter, on server: PostgreSQLServer, _ files: VolumeFileSystem, _ record: CollationRecord
  ) {
    let isWriter: Bool = server.configuration.role == .primary
    guard isWriter ? !record.isSettled : !record.restricted.isEmpty && !record.isPostponed else { return }
    if isWriter {
      let unknown: [String] = ["not all indexes have been rebuilt for glibc \(record.version)"]
      let isOpen: Bool = record.restricted.isEmpty
      server.indexProblems.withLock { $0 = isOpen ? .init(invalid: unknown) : .init(restrictions: unknown) }
    }
    _ = WorkerThread("index watch") { [weak server] in
      var watch = IndexWatch(starter: starter, files: files, record: record)
      while server.map({ $0.isRunning && watch.continues(on: $0) }) == true {
        ThreadSignal().wait(milliseconds: watch.record.restricted.isEmpty ? longPause : shortPause)
      }
    }
  }

  private mutating func continues(on server: PostgreSQLServer) -> Bool {
    let client = AdminClient(server.ownTarget(for: .role))
    do {
      return try record.isPostponed ? awaitPreparedTransactions(client, server) : examine(client, server)
    } catch {
      // The restrictions and the status stay as they are until the next examination.
      return true
    }
  }
  private mutating func awaitPreparedTransactions(_ client: AdminClient, _ server: PostgreSQLServer) throws -> Bool {
    let prepared: [String] = try client.preparedTransactions()
    guard !prepared.isEmpty else {
      // The cluster replaces a writer that has ended, and the next one rebuilds the indexes.
      server.stop(milliseconds: 60_000)
      return false
    }
    let message: String =
      "only the master user is admitted, because prepared transactions keep the indexes from being rebuilt for glibc "
      + "\(record.version) (\(Self.list(prepared))); run COMMIT PREPARED or ROLLBACK PREPARED for each, after which "
      + "the writer restarts"
    publish(IndexProblems(restrictions: [message]), on: server)
    return true
  }
  private mutating func examine(_ client: AdminClient, _ server: PostgreSQLServer) throws -> Bool {
    var (new, problems) = (CollationRecord(version: record.version), IndexProblems())
    var extensionIndexes: [(index: DisabledIndex, database: String)] = []
    for database in try client.listDatabases() where !clean.contains(database.oid) {
      defer { client.close(database.name) }
      guard let indexes = try? client.disabledIndexes(in: database.name) else {
        if record.invalid.contains(database.oid) { keep(database, in: &new, &problems) }
        continue
      }
      if indexes.isEmpty { clean.insert(database.oid) } else { new.invalid.append(database.oid) }
      if indexes.contains(where: \.isConstraint) { new.restricted.append(database.oid) }
      describe(indexes, in: database.name, client, &problems)
      extensionIndexes += indexes.filter(\.isOwnedBySuperuser).map { ($0, database.name) }
    }
    guard server.configuration.role == .primary else {
      try server.restrict(to: new.restricted)
      record = new
      return !new.restricted.isEmpty
    }
    if new != record {
      // This commit flushes the WAL, because the user may have committed with `synchronous_commit = off`.
      try client.run("SELECT pg_logical_emit_message(true, 'borealis', '')")
      guard server.isRunning else { return false }
      try CollationRecord.write(new, to: files)
      try server.restrict(to: new.restricted)
      record = new
    }
    // The master user of a managed cluster cannot rebuild the indexes of an extension's tables, so each
    // writer tries those again. The next examination sees the outcome.
    let retries: Bool = isFirst && server.configuration.access.topologyFile != nil
    publish(problems, on: server)
    for (index, database) in extensionIndexes where retries { try? client.rebuild(index, in: database) }
    if new.isSettled { starter.onEvent(EventNotice(.indexesValid, "all invalid indexes have been rebuilt or dropped")) }
    return !new.isSettled
  }
  /// Carries over what the record says about a database that cannot be examined.
  private func keep(_ database: ListedDatabase, in new: inout CollationRecord, _ problems: inout IndexProblems) {
    let message: String =
      "database \(database.name) has indexes that were not rebuilt for glibc \(record.version), and cannot be examined; "
      + "make sure that it allows connections"
    new.invalid.append(database.oid)
    guard record.restricted.contains(database.oid) else { return problems.invalid.append(message) }
    new.restricted.append(database.oid)
    problems.restrictions.append(message)
  }
  private func describe(
    _ indexes: [DisabledIndex], in database: String, _ client: AdminClient, _ problems: inout IndexProblems
  ) {
    func names(_ some: [DisabledIndex]) -> String {
      Self.list(some.prefix(Self.namesMax).map { (try? client.name(of: $0, in: database)) ?? "\($0.oid)" }, some.count)
    }
    let (constraints, others) = (indexes.filter(\.isConstraint), indexes.filter { !$0.isConstraint })
    let failure: String = "could not be rebuilt for glibc \(record.version)"
    let remedy: String = "for each, correct what REINDEX INDEX reports until it succeeds, or drop the index"
    if !constraints.isEmpty {
      problems.restrictions.append(
        "database \(database) admits only the master user, because unique or exclusion indexes \(failure) "
          + "(\(names(constraints))); \(remedy)")
    }
    if !others.isEmpty {
      problems.invalid.append(
        "database \(database) does not use the indexes that \(failure) (\(names(others))); \(remedy)")
    }
  }
  /// Updates the status, and posts the problems that a new writer has found.
  private mutating func publish(_ problems: IndexProblems, on server: PostgreSQLServer) {
    server.indexProblems.withLock { $0 = problems }
    guard exchange(&isFirst, with: false) else { return }
    for message in problems.restrictions { starter.onEvent(EventNotice(.databaseRestricted, message)) }
    for message in problems.invalid { starter.onEvent(EventNotice(.indexesInvalid, message)) }
  }
  private static func list(_ names: [String], _ count: Int? = nil) -> String {
    let more: Int = (count ?? names.count) - namesMax
    return names.prefix(namesMax).joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
  }
}
