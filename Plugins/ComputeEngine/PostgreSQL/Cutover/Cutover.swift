import BorealisComputeEngine
import BorealisSystem

/// Why a cutover was refused or has failed, and in which state it has left the source.
package struct CutoverError: Error, CustomStringConvertible {
  package let description: String

  init(_ description: String) { self.description = description }
  init(_ error: SQLError) { description = (error.instance.map { "on \($0), " } ?? "") + error.message }
}

/// The move of one database, and its verified end if it moves through a subscription; all calls block.
///
/// The rows are compared while clients keep writing. Replication keeps equal tables equal, so the pause only has to
/// show that everything has arrived, and that nothing else has changed either database since the comparison began.
/// Its length therefore does not depend on the size of the tables. The last step disables the subscription. No step
/// removes anything, so reopening the source is all that an interrupted attempt needs.
package struct Cutover {
  /// Opens the source and ends the process with its argument, which gets a message, unless the switch is complete.
  package typealias Abandonment = @Sendable (_ end: (String) -> Never) -> Void
  /// The longest wait for the last writes, or for any statement, while the source is closed.
  private static let pauseSeconds: Int = 30

  private let source: CutoverServer
  private let timeout: Duration
  private let accepted: AcceptedDifferences
  private let onProgress: (String) -> Void

  /// Connects to the source; `timeout` limits each wait for the target while clients keep working.
  ///
  /// - Parameter accepted: The names of the differences that are not refused.
  package init(
    source: String, timeout: Duration, accepted: [String], onProgress: @escaping (String) -> Void
  ) throws(CutoverError) {
    do throws(SQLError) {
      self.source = try CutoverServer(ConnectionString(source, title: "the source"))
    } catch {
      let advice: String = error.state == "53300" ? "\nIt may be that \(SourceLock.closedMessage)." : ""
      throw CutoverError(CutoverError(error).description + advice)
    }
    (self.timeout, self.accepted, self.onProgress) = (timeout, AcceptedDifferences(names: accepted), onProgress)
  }

  /// Copies the database with its rows and roles, and fails if anything but the rows differs afterwards.
  ///
  /// - Parameter checkSignals: Throws if the copy should stop.
  package func copy(to target: String, checkSignals: @escaping () throws -> Void) throws {
    let copy: CutoverServer = try reporting("the copy has failed") {
      try self.copy(to: target, rows: true, checkSignals)
    }
    try reporting("the database was copied, but differs") {
      let remedy: String = "make these equal before you use the target; a later copy can accept each"
      try Self.refuse(refusal(of: compare(with: copy), remedy: remedy))
    }
  }
  /// Copies the schema and the roles, and then publishes the source's tables.
  package func prepare(target: String, checkSignals: @escaping () throws -> Void) throws {
    try reporting("the preparation has failed") {
      try Self.refuse(source.obstaclesAsSource())
      let copy: CutoverServer = try self.copy(to: target, rows: false, checkSignals)
      try copy.createMarker()
      try source.publish()
      let differences: [String] = try refusal(of: compare(with: copy))
      guard !differences.isEmpty else { return }
      onProgress((["note: a switch would be refused:"] + differences).joined(separator: "\n  "))
    }
  }
  private func copy(to target: String, rows: Bool, _ checkSignals: @escaping () throws -> Void) throws -> CutoverServer
  {
    try DatabaseCopy(
      source: source, target: ConnectionString(target, title: "the target"), hasRows: rows, accepted: accepted,
      onProgress: onProgress, checkSignals: checkSignals
    ).run()
  }

  /// Fails if the source cannot be replicated, or, with a target, if a switch would be refused.
  package func check(target: String?) throws {
    try reporting("a switch would be refused") {
      guard let target else {
        for note in try source.notesAsSource() { onProgress("note: \(note)") }
        return try Self.refuse(source.obstaclesAsSource())
      }
      try verifying(CutoverServer(ConnectionString(target, title: "the target"))) { verify in try verify() }
    }
  }
  /// Closes the source, makes the target its complete successor, and returns for how long that has taken.
  ///
  /// - Parameter onClosing: Called before the source is closed, with the function that an interruption has to call.
  package func switchOver(to target: String, onClosing: (@escaping Abandonment) -> Void) throws -> Duration {
    var pause: Duration = .zero
    try reporting("nothing was switched") {
      let target = try CutoverServer(ConnectionString(target, title: "the target"))
      try verifying(target) { verify in
        let lock = try SourceLock(source)
        // Each call reads the target's WAL since the previous one, so little is left to read during the pause.
        try verify()
        try verify()
        try catchUp(target)
        onClosing { end in lock.abandon(end) }
        pause = try handOver(to: target, lock, verify)
      }
    }
    return pause
  }

  private func reporting<T>(_ outcome: String, _ body: () throws -> T) throws -> T {
    do { return try body() } catch { throw CutoverError("\(outcome):\n  \(Self.describe(error))") }
  }
  private static func describe(_ error: any Error) -> String {
    (error as? SQLError).map { CutoverError($0).description } ?? "\(error)"
  }
  static func refuse(_ obstacles: [String]) throws(CutoverError) {
    guard obstacles.isEmpty else { throw CutoverError(obstacles.joined(separator: "\n  ")) }
  }

  private func compare(with target: CutoverServer) throws(SQLError) -> DatabaseComparison {
    let comparison: DatabaseComparison = try DatabaseComparison(source, target)
    for note in try comparison.notes() { onProgress("note: \(note)") }
    return comparison
  }
  /// Reports the differences that the user has accepted, and returns the lines that refuse the others.
  private func refusal(
    of comparison: DatabaseComparison, remedy: String = "make these equal, or accept each"
  ) throws(SQLError) -> [String] {
    let differences: [AcceptedDifferences.Finding] = try comparison.differences().map(\.finding)
    for name in accepted.names {
      let text: String? = differences.first { $0.name == name }?.text
      onProgress(text.map { "accepted: \($0)" } ?? "note: no difference has the name '\(name)'")
    }
    return accepted.refusal(of: differences, remedy: remedy)
  }

  /// Compares the databases, and then calls `body` with a function that fails if that comparison no longer holds.
  private func verifying(_ target: CutoverServer, _ body: (_ verify: @escaping () throws -> Void) throws -> Void) throws
  {
    for note in try source.notesAsSource() { onProgress("note: \(note)") }
    let definitions: DatabaseComparison = try compare(with: target)
    try Self.refuse(source.obstaclesAsSource() + source.obstacles(to: target) + refusal(of: definitions))
    try catchUp(target)
    let fingerprints: [[String]] = try [source.fingerprint(), target.fingerprint()]
    let removal: String = "DROP PUBLICATION IF EXISTS \(target.terms.publication)"
    try target.client.run("\(removal); CREATE PUBLICATION \(target.terms.publication) FOR ALL TABLES")
    // A publication that stays behind has no effect, and the next run replaces it.
    defer { _ = try? target.client.run(removal) }
    let comparison = try RowComparison(source, target)
    try comparison.startWatching()
    defer { try? comparison.stopWatching() }
    try Self.refuse(comparison.differencesInRows(timeout: timeout, onProgress: onProgress))
    try body {
      // A write that commits between these two checks is found by the second.
      try Self.refuse(target.openWrites())
      try Self.refuse(comparison.breaches())
      try Self.refuse(source.obstaclesAsSource() + source.obstacles(to: target))
      try Self.refuse(definitions.changes())
      for (server, fingerprint) in zip([source, target], fingerprints) where try server.fingerprint() != fingerprint {
        throw CutoverError(
          "DDL, TRUNCATE or a restart of the replication has changed \(server.title) during the comparison; run the "
            + "command again")
      }
    }
  }
  /// Returns when the target is less than a second behind.
  private func catchUp(_ target: CutoverServer) throws {
    let deadline: ContinuousClock.Instant = .now + timeout
    var attempts: Int = 0
    while try !source.isFollowed(by: target, within: .seconds(1)) {
      guard .now < deadline else {
        throw CutoverError("the target does not catch up; its log shows any error, or else try again under less load")
      }
      if attempts.isMultiple(of: 10) { onProgress("waiting for the target to catch up") }
      attempts += 1
    }
  }

  private func handOver(to target: CutoverServer, _ lock: SourceLock, _ verify: () throws -> Void) throws -> Duration {
    for server in [source, target] { try server.client.run("SET statement_timeout = '\(Self.pauseSeconds)s'") }
    onProgress("closing the source; if this command is killed, \(lock.remedy)")
    let begin: ContinuousClock.Instant = .now
    do {
      try lock.close()
      try lock.endSessions()
      try Self.refuse(lock.remainingClients())
      try lock.blockWrites()
      guard try source.isFollowed(by: target, within: .seconds(Self.pauseSeconds)) else {
        throw CutoverError("the last writes have not reached the target; its log shows any error")
      }
      try source.copySequences(to: target)
      try verify()
      // A scheduled job may have started since the source was closed.
      try lock.endSessions()
      try Self.refuse(source.openWrites() + lock.remainingClients())
      // A subscription commits asynchronously. This commit flushes the WAL, which makes all applied changes durable.
      try lock.handOver { () throws(SQLError) in
        try target.client.run("ALTER SUBSCRIPTION \(CutoverServer.name) DISABLE")
      }
      return .now - begin
    } catch {
      throw CutoverError("\(Self.describe(error))\n\(lock.reopen())")
    }
  }
}
