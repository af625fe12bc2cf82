import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisDatabaseServer
import BorealisMachines
import BorealisSystem

/// The schedule and the overlap of password rotations, which are copied to all hosts with the secrets.
struct PasswordRotation: Codable, Equatable, Sendable {
  private var format = 1
  /// How long the latest rotation keeps the previous password valid.
  var overlapSeconds = 0
  /// The overlap that was requested with the schedule, or nil if release 0.6.0 or earlier has written the file.
  private var scheduleOverlapSeconds: Int?
  /// Digests of the password hashes that the latest changes have replaced in the database, the newest last.
  private(set) var replacedLogins: [String]?
  /// The time between two rotations, or nil if there is no schedule.
  var intervalSeconds: Int?
  /// The time of the last rotation, in nanoseconds since 1970.
  ///
  /// `overlapEnds` is the time at which its password overlap ends, in the same unit, or nil once the overlap has been
  /// ended.
  var rotatedAt: UInt64 = 0
  var overlapEnds: UInt64?

  var next: UInt64? { intervalSeconds.map { rotatedAt &+ UInt64(clamping: $0) &* 1_000_000_000 } }

  /// How long a scheduled rotation keeps the previous password valid.
  ///
  /// Migration: releases up to 0.6.0 stored one hour if no overlap was requested, so that value counts as none.
  var overlapOfSchedule: Int { scheduleOverlapSeconds ?? (overlapSeconds == 3600 ? 0 : overlapSeconds) }

  /// Records the start of a rotation, which also replaces the schedule if it has an `interval`.
  mutating func begin(overlap: Int, interval: Int?) {
    scheduleOverlapSeconds = interval == nil ? overlapOfSchedule : overlap
    (overlapSeconds, intervalSeconds) = (overlap, interval ?? intervalSeconds)
  }
  mutating func noteReplaced(_ login: String?) {
    if let login { replacedLogins = (replacedLogins ?? []).suffix(7) + [login] }
  }

  /// The actions that can be due on the host that runs the writer.
  enum Step: Equatable {
    /// Completes an interrupted rotation with the password that it has saved as pending.
    case complete
    case rotate
    /// Removes the previous password.
    case endOverlap
    /// Sets the stored password again if the database has a replaced one, because a failover has lost the change.
    case reapply
  }
  /// `mayHaveLostCommits` is true for a new writer of a global database.
  func step(now: UInt64, hasPending: Bool, mayHaveLostCommits: Bool) -> Step? {
    if hasPending { return .complete }
    if mayHaveLostCommits, replacedLogins != nil { return .reapply }
    if let overlapEnds, now >= overlapEnds { return .endOverlap }
    return next.map { now >= $0 } == true ? .rotate : nil
  }
}

/// Rotates the password of the superuser or the master user, with an optional overlap that prevents failed logins.
///
/// A new password is first saved as *pending* on all reachable hosts, and then set in the database. If there is a
/// password overlap, the service waits for the readers to accept the new password. Finally, the new password replaces
/// the *stored* password, which clients read from the secrets. Each step can be repeated, and a new writer completes an
/// interrupted rotation.
actor PasswordService {
  private let definition: DefinitionService
  private let engine: ServerEngine
  private let secrets: ServerSecrets
  /// The `writer` of the last successful `review`, from which a new writer is detected.
  private var reviewedWriter: String?
  private var nextRetry = Instant.zero
  private(set) var rotation: PasswordRotation?
  private(set) var problem: String?

  init(_ definition: DefinitionService, _ engine: ServerEngine) {
    self.definition = definition
    self.engine = engine
    secrets = engine.engine.secrets(of: engine.cluster)
  }
  private var cluster: Cluster { definition.cluster }
  private var superuser: String { engine.engine.options.superuser }

  /// Reads `rotation` from its file, and returns the pending password of an unfinished rotation.
  private func load() async throws -> String? {
    let (text, pending) = try await onThread(throwing: { [secrets] () throws -> (String?, String?) in
      guard let text = try secrets.text(ServerSecrets.rotationName) else { return (nil, nil) }
      return (text, try secrets.text(ServerSecrets.pendingName))
    })
    rotation = try text.map { try StoredJSON.decode($0, at: "the file secrets/\(ServerSecrets.rotationName)") }
    return pending
  }
  /// Returns the stored password, or nil if there is none; blocks.
  ///
  /// A read error is thrown instead of being treated as a missing password, which would leave a replaced one valid.
  static func storedPassword(in secrets: ServerSecrets) throws -> String? {
    let name = ServerSecrets.passwordName
    return try secrets.text(name).flatMap { ServerSecrets.password(in: [name: $0]) }
  }
  private func save(_ change: (inout PasswordRotation) -> Void) async throws {
    var new = rotation ?? PasswordRotation()
    change(&new)
    try await write(StoredJSON.encode(new) + "\n", as: ServerSecrets.rotationName)
    rotation = new
  }
  private func write(_ text: String?, as name: String) async throws {
    try await onThread(throwing: { [secrets] in try secrets.write(text, as: name) })
  }

  /// Returns a digest of the superuser's password hash in the database, or nil if the account has none.
  private func currentLogin() async throws -> String? {
    try await engine.adapter.loginStatements(engine, in: cluster).map { text in
      Crypto.sha256(Array(text.utf8)).prefix(8).map { hexadecimal(UInt64($0), digits: 2) }.joined()
    }
  }

  // MARK: Requests, which the caller must serialize

  /// Waits for the writer, and throws unless it runs in this process and the servers support the requested overlap.
  private func checkWriter(overlap: Int) async throws {
    // The query resumes a paused cluster, and waits for a failover to end. It is retried after a lost connection,
    // because the server may have closed all pooled connections, as in a blue/green switch, and each attempt uses up
    // one of them.
    for attemptsLeft in (0...16).reversed() {
      do throws(SQLError) {
        _ = try await cluster.writer.withoutLoneSettings.rows("select 1")
        break
      } catch { if error.code != .connectionLost || attemptsLeft == 0 { throw error } }
    }
    guard await cluster.writerState.writer?.address != nil else {
      throw ManagementError(
        .refused,
        "this directory does not run the writer; run the command again, in the primary Region if there are several")
    }
    guard overlap > 0 else { return }
    try await definition.require(formatLevel: 2, for: "an overlap of two passwords")
    if let reason = await onThread({ [engine] in engine.adapter.whyLoginsCannotBeChecked(engine) }) {
      throw ManagementError(.refused, "two passwords cannot be valid, because \(reason); use --overlap 0")
    }
  }
  /// Gives the superuser the pending password or else a generated one, and returns the hosts that lack it.
  ///
  /// - Parameters:
  ///   - overlap: The seconds for which the previous password stays valid.
  ///   - interval: The seconds between scheduled rotations, which then have that overlap, or nil to keep the schedule.
  func rotate(overlap: Int, interval: Int?) async throws -> [String] {
    try await checkWriter(overlap: overlap)
    let pending: String? = try await currentPending()
    let replaced: String? = pending == nil ? try await currentLogin() : nil
    try await save {
      $0.begin(overlap: overlap, interval: interval)
      $0.noteReplaced(replaced)
    }
    let password = pending ?? ServerDirectories.randomPassword()
    try await write(password, as: ServerSecrets.pendingName)
    // A host that is down must not prevent the rotation. `complete` returns the hosts that still lack the password.
    _ = await definition.distributeSecrets(within: .seconds(5))
    return try await complete(password)
  }
  func removeSchedule() async throws -> [String] {
    try await checkWriter(overlap: 0)
    _ = try await load()
    if rotation != nil { try await save { $0.intervalSeconds = nil } }
    return await definition.distributeSecrets(within: .seconds(5))
  }
  /// Sets a user's password without an overlap, and stores it if the user is the superuser.
  func set(_ password: String, of user: String) async throws {
    try await checkWriter(overlap: 0)
    _ = try await load()
    try await write(nil, as: ServerSecrets.pendingName)
    let before: String? = user == superuser ? try await currentLogin() : nil
    try await publish(password, of: user, overlap: 0)
    if before != nil, try await currentLogin() != before { try await save { $0.noteReplaced(before) } }
  }

  /// Returns the pending password, or discards it if the database has got a later one.
  ///
  /// That happens after a change with SQL, and on a host that was down while the rotation and another one ended.
  private func currentPending() async throws -> String? {
    guard let pending = try await load() else { return nil }
    guard let replaced = rotation?.replacedLogins?.last, try await currentLogin() != replaced,
      let address = await cluster.writerState.writer?.address,
      await onThread({ [engine] in engine.engine.accepts(password: pending, at: address, of: engine.cluster) }) == false
    else { return pending }
    try await write(nil, as: ServerSecrets.pendingName)
    return nil
  }
  private func complete(_ password: String) async throws -> [String] {
    try await publish(password, of: superuser, overlap: rotation?.overlapSeconds ?? 0)
    _ = await definition.distributeSecrets(within: .seconds(5))
    try await write(nil, as: ServerSecrets.pendingName)
    cluster.post(.passwordRotated, "the superuser has a new password")
    return await definition.distributeSecrets(within: .seconds(5))
  }
  private func publish(_ password: String, of user: String, overlap: Int) async throws {
    try await apply(password, of: user, overlap: overlap)
    if overlap > 0 { await awaitReaders(accepting: password, of: user) }
    if user == superuser {
      try await onThread(throwing: { [engine] in try engine.engine.store(password: password, of: engine.cluster) })
    }
    if rotation != nil { try await save { $0.rotatedAt = SystemClock.wallClock } }
    // A reader admits the previous password until it has replayed the change.
    if overlap == 0, user == superuser { await awaitReaders(accepting: password, of: user) }
  }
  private func apply(_ password: String, of user: String, overlap: Int) async throws {
    // The end of the overlap is stored first, so that a crash cannot leave two passwords valid forever.
    if overlap > 0 { try await save { $0.overlapEnds = SystemClock.wallClock + UInt64(overlap + 2) * 1_000_000_000 } }
    do { try await engine.adapter.setPassword(password, of: user, overlap: overlap, engine, in: cluster) } catch let
      error
      as SQLError
    {
      // Only the message is reported, because the full error includes the statement, which may contain the password.
      throw ManagementError(.failed, "the password change did not complete: \(error.message); run the command again")
    }
    if overlap == 0, rotation?.overlapEnds != nil { try await save { $0.overlapEnds = nil } }
  }
  /// Waits for at most ten seconds until the readers have replayed the change.
  private func awaitReaders(accepting password: String, of user: String) async {
    let deadline = ContinuousClock.now + .seconds(10)
    try? await Task.sleep(for: .milliseconds(200))
    let status = if let host = definition.deployment.host { await host.status() } else { await cluster.status() }
    for instance in status.instances where !instance.isWriter && instance.isAvailable {
      guard let address = EngineAddress(reported: instance.address) else { continue }
      while .now < deadline {
        let isRejected = await onThread { [engine, superuser] in
          guard user != superuser else {
            return engine.engine.accepts(password: password, at: address, of: engine.cluster) == false
          }
          let verifiers = try? engine.adapter.verifiers(of: user, on: instance.identifier, engine)
          return verifiers?.contains { $0.matches(password) } == false
        }
        guard isRejected, (try? await Task.sleep(for: .milliseconds(200))) != nil else { break }
      }
    }
  }

  // MARK: Regular work

  /// Performs the `Step` that is due, if any.
  ///
  /// `writer` identifies the writer's server by its process ID and volume epoch, and is nil if this process runs no
  /// writer. `hasStaleOverlap` means that the database is still set up for an overlap that has ended, as can happen
  /// after a restore. That overlap is cleaned up if no step is due.
  func review(writer: String?, hasStaleOverlap: Bool) async {
    guard SystemClock.now >= nextRetry else { return }
    do {
      if try await nextStep(writer) != nil || hasStaleOverlap && writer != nil {
        try await definition.serialized { [self] in try await work(writer) }
      }
      if writer != nil { reviewedWriter = writer }
      problem = nil
    } catch {
      nextRetry = SystemClock.now.advanced(byMilliseconds: problem == nil ? 1000 : 10_000)
      problem = "the password rotation has failed, and is tried again: \(error)"
    }
  }
  private func nextStep(_ writer: String?) async throws -> PasswordRotation.Step? {
    let hasPending = try await load() != nil
    guard let writer, let rotation else { return nil }
    let mayHaveLostCommits: Bool = writer != reviewedWriter && definition.deployment.region != nil
    return rotation.step(now: SystemClock.wallClock, hasPending: hasPending, mayHaveLostCommits: mayHaveLostCommits)
  }
  private func work(_ writer: String?) async throws {
    switch try await nextStep(writer) {
    case .complete: if let pending = try await currentPending() { _ = try await complete(pending) }
    case .rotate: _ = try await rotate(overlap: rotation?.overlapOfSchedule ?? 0, interval: nil)
    case .reapply:
      // Any other password is the stored one, or one that the user has set with SQL since.
      guard let login = try await currentLogin(), rotation?.replacedLogins?.contains(login) == true,
        let own = try await onThread(throwing: { [secrets] in try Self.storedPassword(in: secrets) })
      else { return }
      let left = rotation?.overlapEnds.map { ($0 - min($0, SystemClock.wallClock)) / 1_000_000_000 } ?? 0
      try await engine.adapter.setPassword(own, of: superuser, overlap: Int(left), engine, in: cluster)
    case .endOverlap:
      try await engine.adapter.endOverlaps(engine, in: cluster)
      try await save { $0.overlapEnds = nil }
    case nil:
      // The step that `review` saw may have been part of a rotation that has since begun an overlap.
      if rotation?.overlapEnds == nil { try await engine.adapter.endOverlaps(engine, in: cluster) }
    }
  }
}
