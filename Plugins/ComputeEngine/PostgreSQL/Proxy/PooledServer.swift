#if Router
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisSystem
  import NIOCore

  /// A server connection of the proxy, and the known state of its session.
  ///
  /// The connection stays with its last client, the owner, until another client needs it. If the owner may have left
  /// session state, the proxy first runs a probe, which is a query for that state (`SessionProbe`). Settings then move
  /// with the client, and any other state pins the client to this connection. From time to time, a probe also includes
  /// a *survey*, which scans the database's functions for effects on session state.
  final class PooledServer: ProxySocket, @unchecked Sendable {
    /// The number of prepared statements above which they are deallocated when the connection gets a new owner.
    private static let statementsMax = 500
    /// The time for which a client keeps its connection after it may have advanced a sequence, as an insert does.
    ///
    /// `currval` works only in the session that advanced the sequence, so this delay lets the client call it in its
    /// next transaction. The delay applies only after some client of the pool has called `currval` in a transaction
    /// that had not advanced a sequence (`readsSequences`).
    private static let sequenceMilliseconds: UInt64 = 100

    /// The reason why the connection must stay with its owner, if there is one.
    enum Pin { case none, whileStateExists, bySessionPooling, permanent }

    let pool: ServerPool
    let number: Int
    let lease: ServerLease
    let openedAt = SystemClock.now
    var login: ServerLogin?
    var owner: PooledClient?
    var replies = PendingReplies()
    var parameters: [String: [UInt8]] = [:]
    var statements: [[UInt8]: PreparedStatement] = [:]
    /// The session's user at the login.
    var user: [UInt8]?
    /// The contents of the server's BackendKeyData.
    var cancelKey = ByteBuffer()
    /// The number of cancel requests that have not reached the server yet.
    ///
    /// The connection keeps its owner until they have, because they could otherwise cancel another client's statement.
    var pendingCancels = 0
    /// The number of bytes of the server's current message that have yet to be passed on to the owner.
    var remaining = 0
    /// The result of the probe that is running.
    var probe = SessionProbe()
    private(set) var pin = Pin.none
    private(set) var idleSince = SystemClock.now
    /// Whether any client has had the connection.
    private(set) var wasLent = false
    /// Whether the owner has a transaction, or waits for replies.
    private(set) var isInUse = false

    private var settings: [SessionProbe.Setting] = []
    /// The words in the owner's statements that may be names of custom settings, such as `app.user`.
    ///
    /// A probe must ask for them by name, because `pg_settings` does not list them.
    private var watchedNames: Set<[UInt8]> = []
    /// Whether any statement has run since the last probe, and whether one of them looked as if it changes state.
    private var (isUnchecked, isSuspect) = (false, false)
    /// Whether the session may have settings that a probe cannot see.
    private var needsReset = false
    private var hasAdvancedSequence = false

    init(_ number: Int, _ pool: ServerPool, _ lease: ServerLease, _ login: ServerLogin) {
      (self.number, self.pool, self.lease, self.login) = (number, pool, lease, login)
      super.init()
      login.begin(on: self)
    }

    /// Whether the owner's next message can be sent now.
    var acceptsMessages: Bool { !isClosed && isWritable && !replies.blocksClient }
    var isIdle: Bool { login == nil && !isInUse && replies.isEmpty && pendingCancels == 0 && remaining == 0 }
    /// Whether the owner would lose something with this connection, as far as is known without a probe.
    var mayHaveState: Bool { pin != .none || isSuspect || isUnchecked && pool.routines.mayChangeState }
    var needsProbe: Bool {
      (pin == .none || pin == .whileStateExists)
        && (isSuspect || isUnchecked && (pool.routines.mayChangeState || pool.isSurveyDue))
    }
    /// Whether the connection can be closed, or given to another client.
    var isAvailable: Bool {
      guard isIdle, pin == .none, !needsProbe else { return false }
      return owner == nil || !hasAdvancedSequence || !pool.readsSequences
        || SystemClock.now >= idleSince.advanced(byMilliseconds: Self.sequenceMilliseconds)
    }

    // MARK: The owner's statements

    func beginUse() {
      guard !isInUse else { return }
      (isInUse, isUnchecked, hasAdvancedSequence) = (true, true, false)
    }
    func scan(_ text: UnsafeRawBufferPointer) -> StatementScan {
      StatementScan(text, takesQuotedNames: pool.routines.mayChangeState)
    }
    func willRun(_ scan: StatementScan) {
      if scan.traits.contains(.changesState) { suspect() }
      if scan.traits.contains(.hidesState) { pinPermanently() }
      if scan.traits.contains(.advancesSequence) { hasAdvancedSequence = true }
      if scan.traits.contains(.readsSequence), !hasAdvancedSequence {
        pool.readsSequences = true
        pinPermanently()
      }
      watch(scan.settingNames)
      if !scan.deallocated.isEmpty { replies.deallocations = scan.deallocated }
    }
    func watch(_ names: [[UInt8]]) {
      guard !names.isEmpty, pin == .none || pin == .whileStateExists else { return }
      watchedNames.formUnion(names)
      if watchedNames.count > StatementScan.namesMax || names.count > StatementScan.namesMax { pinPermanently() }
    }
    func suspect() { isSuspect = true }
    func pinPermanently() { pin = .permanent }

    /// Tells the pooler if the connection has become idle.
    func noteProgress() {
      guard !isClosed, login == nil, replies.isEmpty, remaining == 0 else { return }
      if isInUse {
        guard replies.isAtRest, owner.map({ $0.remaining == 0 && $0.input.readableBytes == 0 }) ?? true else { return }
        (isInUse, idleSince) = (false, SystemClock.now)
        owner?.since = idleSince
        // A probe that is needed runs early if a survey is due, or to empty `watchedNames` before it reaches the limit
        // at which `watch` pins the client permanently.
        let isUrgent =
          pin == .none && watchedNames.count > StatementScan.namesMax / 10 || pool.isSurveyDue && pool.surveyor == nil
        if isUrgent, needsProbe { return startProbe() }
      }
      pool.pooler.noteIdle(self)
    }

    // MARK: Changing the owner

    /// Gives an available connection to a client, with the client's settings and none of the last one's state.
    func lend(to client: PooledClient) {
      let former = owner
      former?.server = nil
      (owner, client.server, idleSince) = (client, self, SystemClock.now)
      (isUnchecked, hasAdvancedSequence, watchedNames) = (false, false, [])
      if pool.pooler.isSessionPooled(pool.key.role) { pin = .bySessionPooling }
      let name = client.parameters[PooledClient.applicationName]
      var cleaning = ""
      if statements.count > Self.statementsMax { (cleaning, statements) = ("DEALLOCATE ALL; ", [:]) }
      if needsReset || !cleaning.isEmpty || settings != client.settings
        || name != nil && name != parameters[PooledClient.applicationName]
      {
        let application = SessionProbe.Setting(name: Array(PooledClient.applicationName.utf8), value: name ?? [])
        (settings, needsReset) = (client.settings, false)
        run(cleaning + SessionProbe.restoring((name == nil ? [] : [application]) + settings), for: .restoring)
      } else {
        if wasLent { run("DISCARD SEQUENCES", for: .forgetting) }
        resumeOwner()
      }
      wasLent = true
      flush()
      // A statement that the former owner sent during a probe is still waiting, and now needs another connection.
      former?.process()
    }
    /// Makes the connection ready for other clients after its owner has disconnected, or closes it.
    func ownerLeft() {
      let needsDiscard = mayHaveState || needsProbe
      owner = nil
      guard !isInUse, pin != .permanent, remaining == 0 else { return close() }
      guard needsDiscard else { return isUnchecked = false }
      run("DISCARD ALL", for: .discarding)
      flush()
    }
    func resumeOwner() {
      owner?.report(parameters)
      owner?.process()
    }
    func startProbe() {
      let surveys = pool.isSurveyDue
      if surveys { pool.surveyor = self }
      let carried = settings.map(\.name).filter { $0.contains(UInt8(ascii: ".")) }
      let names = watchedNames.union(carried).union(pool.routines.settingNames)
      probe = SessionProbe()
      let fingerprint = surveys ? pool.routines.fingerprint : nil
      run(SessionProbe.query(customSettings: Array(names), fingerprint: fingerprint), for: .probing)
      flush()
    }
    private func run(_ sql: String, for purpose: PendingReplies.Purpose) {
      output.writeMessage("Q") { $0.writeTerminated(sql.utf8) }
      // The server drops the unnamed prepared statement whenever it receives a Query message.
      statements[[]] = nil
      replies.append(.own(purpose))
    }

    /// Acts on the end of a query of the proxy; `error` is the contents of its ErrorResponse.
    func finish(_ purpose: PendingReplies.Purpose, error: ByteBuffer?) {
      switch purpose {
      case .forgetting: return
      case .restoring:
        guard let error else { break }
        owner?.fail(error.errorField("C"), "the proxy could not restore the session: " + error.errorField("M"))
        return close()
      case .discarding:
        guard error == nil else { return close() }
        (settings, statements, watchedNames, pin) = ([], [:], [], .none)
        (isUnchecked, isSuspect, needsReset) = (false, false, false)
      case .probing:
        if pool.surveyor === self { pool.surveyor = nil }
        let asked = pool.routines.settingNames
        if let survey = probe.survey, error == nil { pool.noteSurvey(survey.changed) }
        guard let owner else { return }
        // If the survey has found other names of custom settings in the database's functions, probe again with them.
        guard pool.routines.settingNames == asked else { return startProbe() }
        let isOtherUser = parameters["session_authorization"] != user
        pin = probe.isBound || error != nil || isOtherUser ? .whileStateExists : .none
        needsReset = needsReset || isSuspect || pool.routines.mayChangeState
        (isUnchecked, isSuspect) = (false, false)
        guard error == nil else { break }
        (settings, owner.settings) = (probe.settings, probe.settings)
        // A pinned session keeps `watchedNames`. It may have a statement from `PREPARE` that changes those settings,
        // and the text of a later `EXECUTE` would not name them.
        if pin == .none { watchedNames = [] }
        // The pooler may now give the connection to a client that has waited longer than the owner.
        pool.pooler.noteIdle(self)
        guard self.owner === owner else { return }
      }
      resumeOwner()
    }

    override func consume() {
      while !isClosed, owner?.isWritable != false, receiveMessage() {}
      owner?.flush()
      noteProgress()
    }
    override func becameWritable() { owner?.process() }
    override func didClose() {
      // The server may have ended the connection after replies that the owner has not had the time to read.
      while owner != nil, login == nil, isInUse, receiveMessage() {}
      lease.release()
      let client = exchange(&owner, with: nil)
      client?.server = nil
      pool.pooler.remove(self)
      guard let client else { return }
      if isInUse || mayHaveState {
        // An ErrorResponse cannot be sent in the middle of a partly forwarded message.
        guard remaining == 0 else { return client.close() }
        client.fail("08006", "the proxy has lost the server connection that had this session's transaction or state")
      } else if client.isGreeted {
        client.process()
      } else {
        pool.pooler.enqueue(client)
      }
    }
  }
#endif
