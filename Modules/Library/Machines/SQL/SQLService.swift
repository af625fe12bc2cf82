import Borealis
import BorealisSystem

/// Runs statements on this host's instances for the clients of other hosts.
///
/// A *session* is one client's connection, and a *step* is one `SQLCall` on it. The calling host lists its open
/// sessions in each report, so that this service can close the sessions of a host that has failed.
final class SQLService: Sendable {
  private struct Key: Hashable {
    let caller: PeerID
    let session: UInt64
    let isApplication: Bool
  }
  private struct Entry: Sendable {
    let session: ServedSession
    /// The number of calls of `tick` since the caller last listed the session in a report.
    ///
    /// Each call counts as ten while the caller is disconnected.
    var unclaimed = 0
  }
  /// The number of ticks after which an unlisted session is closed, so that its locks do not outlive its client.
  private static let unclaimedMax = 50
  private static let instanceGone = SQLError(.connectionLost, "the instance has stopped or changed its role")

  private let cluster: Cluster
  private let sessions = Guarded<[Key: Entry]>([:])

  init(_ cluster: Cluster) { self.cluster = cluster }

  /// Performs one step, and returns the encoded reply; an application's session is restricted by `confine`.
  func answer(_ bytes: [UInt8], of caller: PeerID, isApplication: Bool = false) async -> [UInt8] {
    do throws(SQLError) {
      guard let call = SQLCall(bytes) else {
        throw SQLError(
          .invalidArgument, "the instance's host cannot read the request; compare the releases in `borealis status`")
      }
      return try await answer(call, Key(caller: caller, session: call.session, isApplication: isApplication)).encoded
    } catch { return SQLReply(failure: error).encoded }
  }
  private func answer(_ call: SQLCall, _ key: Key) async throws(SQLError) -> SQLReply {
    switch call.step {
    case .open, .wait:
      guard let instance = cluster.offered.first(where: { $0.member.instance.name == call.texts.first }),
        call.step == .wait || instance.member.isAvailable && instance.run == call.number
      else { throw Self.instanceGone }
      if call.step == .wait, case .integer(let milliseconds)? = call.values.first {
        let shows = await instance.engine.waitUntilVisible(
          LSN(call.number), timeoutMilliseconds: UInt64(clamping: milliseconds))
        return SQLReply(count: shows ? 1 : 0)
      }
      let connection = try await ServedConnection(instance.idle) { [cluster] () async throws(SQLError) in
        try await Self.connect(to: instance, of: cluster, isApplication: key.isApplication)
      }
      let session = ServedSession(connection, instance.engine)
      sessions.withLock { $0.updateValue(Entry(session: session), forKey: key) }?.session.close()
      return SQLReply()
    case .close:
      sessions.withLock { $0.removeValue(forKey: key) }?.session.close()
      return SQLReply()
    default:
      guard let session = sessions.withLock({ $0[key]?.session }) else {
        throw SQLError(.connectionLost, "the instance's host closed the connection because this host was unreachable")
      }
      if call.step.beginsCall { try await session.served.resume() }
      try await cluster.awaitLease(for: session.instance)
      return await session.answer(call)
    }
  }
  /// Connects to an instance, provided that it has neither restarted nor changed its role.
  private static func connect(to instance: OfferedInstance, of cluster: Cluster, isApplication: Bool)
    async throws(SQLError) -> any SQLConnection
  {
    let connection = try await instance.idle.makingSpace { () async throws(SQLError) -> any SQLConnection in
      guard let now = cluster.offered.first(where: { $0.engine === instance.engine }), now.member.isAvailable,
        now.run == instance.run, now.member.role == instance.member.role
      else { throw instanceGone }
      return try await instance.engine.connect()
    }
    if isApplication { try await confine(connection) }
    return connection
  }

  /// Denies a connection access to files outside the volume, or closes it if its engine cannot do that.
  ///
  /// Only SQLite connections can be confined. This host connects to PostgreSQL, for example, as a superuser, so an
  /// application could use such a connection to read the server's secrets and run programs.
  static func confine(_ connection: any SQLConnection) async throws(SQLError) {
    do throws(SQLError) {
      guard let confinable = connection as? any ConfinableConnection else {
        throw SQLError(
          .invalidArgument,
          "an application's bundle can run SQL only with SQLite; connect to the cluster's endpoint as a database user")
      }
      try await confinable.confine()
    } catch {
      connection.close()
      throw error
    }
  }

  /// Resets the timeouts of the sessions that another host lists in its report.
  func claim(_ numbers: [UInt64], of caller: PeerID, isApplication: Bool = false) {
    sessions.withLock { sessions in
      for number in numbers {
        sessions[Key(caller: caller, session: number, isApplication: isApplication)]?.unclaimed = 0
      }
    }
  }
  /// Closes the sessions that their hosts no longer list in reports; called ten times a second.
  func tick(isConnected: (PeerID) -> Bool) {
    let gone = Set(sessions.withLock { $0.keys.map(\.caller) }).filter { !isConnected($0) }
    let closed = sessions.withLock { sessions in
      // The sessions of a disconnected host expire ten times as fast.
      for key in sessions.keys { sessions[key]?.unclaimed += gone.contains(key.caller) ? 10 : 1 }
      let over = sessions.filter { $0.value.unclaimed > Self.unclaimedMax }
      for key in over.keys { sessions[key] = nil }
      return over.values
    }
    for entry in closed { entry.session.close() }
  }
  func closeAll() {
    let all = sessions.withLock { sessions in
      defer { sessions = [:] }
      return sessions.values
    }
    for entry in all { entry.session.close() }
  }
}

/// The server side of a `RemoteConnection`, which runs its steps on a connection to a local instance.
private final class ServedSession: Sendable {
  /// The unsent part of a result set: the buffered rows, and the source of further rows.
  private typealias PendingRows = (rows: ArraySlice<SQLRow>, source: (any SQLRowSource)?)
  private struct State: Sendable {
    /// The open result sets, keyed by the numbers that the caller has given them.
    ///
    /// Several are open if the client runs other queries while it iterates over the rows of one query.
    var pendingRows: [UInt64: PendingRows] = [:]
    var transaction: ServedTransaction?
    /// The numbers that the caller has given to the last transaction that it began, and to the last that it
    /// interrupted.
    var begun: UInt64 = 0
    var interrupted: UInt64 = 0
    /// The counters that the caller has sent with its latest call.
    var counters: CallerCounters?
    var isClosed = false
  }
  /// The target size of a reply; the row that reaches it is the last one in the reply.
  private static let replyBytes = 1 << 20

  let served: ServedConnection
  private let engine: any EngineInstance
  private let state = Guarded(State())

  init(_ served: ServedConnection, _ engine: any EngineInstance) { (self.served, self.engine) = (served, engine) }

  private var connection: any SQLConnection { served.connection }
  var instance: InstanceIdentifier { connection.instance }

  func close() {
    let last = state.withLock { state in
      defer { state = State(isClosed: true) }
      return state
    }
    last.transaction?.abort()
    served.close()
  }
  func answer(_ call: SQLCall) async -> SQLReply {
    let counters: CallerCounters? = state.withLock { state in
      if call.step.beginsCall, state.transaction == nil { state.counters = call.counters.map(CallerCounters.init) }
      return state.counters
    }
    var reply: SQLReply
    do throws(SQLError) {
      reply = try await CallerCounters.using(counters) { () async throws(SQLError) in try await performLocally(call) }
    } catch { reply = SQLReply(failure: error) }
    (reply.isInTransaction, reply.position) = (connection.isInTransaction, engine.position ?? .zero)
    reply.counters = counters?.values
    // These three steps can overlap with others, so their end does not show that the connection is idle.
    if ![.interrupt, .progress, .drop].contains(call.step), !reply.isInTransaction,
      state.withLock({ $0.transaction == nil && $0.pendingRows.isEmpty })
    {
      served.suspend()
    }
    return reply
  }

  private func performLocally(_ call: SQLCall) async throws(SQLError) -> SQLReply {
    let (sql, transaction) = (call.texts.first ?? "", state.withLock { $0.transaction })
    switch call.step {
    case .interrupt:
      // An interrupt can arrive before its transaction has begun, or after the next one has.
      state.withLock { state in
        state.interrupted = max(state.interrupted, call.number)
        return state.begun == call.number ? state.transaction : nil
      }?.cancel()
      return SQLReply()
    case .progress:
      let text = (connection as? any SQLBatchConnection)?.takeProgress()
      return SQLReply(rows: text.map { [SQLRow(columns: ["progress"], values: [.text($0)])] } ?? [])
    case .drop:
      _ = take(call.number)
      return SQLReply()
    case .more:
      guard let rest = take(call.number) else { throw SQLError(.connectionLost, "the connection was closed") }
      return try await more(of: rest, call.number)
    case .beginReading, .beginWriting: return await begin(call.step == .beginWriting ? .write : .read, call.number)
    default: break
    }
    if let transaction {
      let reply = await transaction.perform(call)
      if call.step == .commit || call.step == .rollback { state.withLock { $0.transaction = nil } }
      guard call.step == .rows, reply.failure == nil else { return reply }
      return try await more(of: (reply.rows[...], nil), call.number)
    }
    switch call.step {
    case .execute: return SQLReply(count: try await connection.execute(sql, parameters: call.values))
    case .batch:
      guard let setup = call.setup else { return await run(batch: call.texts) }
      return SQLReply(count: try await served.adopt(setup) ? 1 : 0)
    case .rows: return try await more(of: (connection.rows(sql, parameters: call.values)[...], nil), call.number)
    case .source:
      // This step does not wait for the first row, because the caller applies its statement timeout only to the `more`
      // steps that follow.
      keep(([], try await connection.source(of: sql, parameters: call.values)), call.number)
      return SQLReply(hasMore: true)
    default: throw SQLError(.connectionLost, "the transaction has ended")
    }
  }
  private func begin(_ kind: TransactionKind, _ number: UInt64) async -> SQLReply {
    let new = ServedTransaction()
    let isUnwanted = state.withLock { state in
      (state.transaction, state.begun) = (new, number)
      return state.isClosed || state.interrupted == number
    }
    if isUnwanted { new.cancel() }
    let reply = await new.begin(kind, on: connection)
    if reply.failure != nil { state.withLock { $0.transaction = nil } }
    return reply
  }
  private func run(batch: [String]) async -> SQLReply {
    if let batched = connection as? any SQLBatchConnection {
      let (done, failure) = await batched.execute(batch: batch)
      return SQLReply(failure: failure, count: done)
    }
    for (done, sql) in batch.enumerated() {
      do { try await connection.execute(sql, parameters: []) } catch { return SQLReply(failure: error, count: done) }
    }
    return SQLReply(count: batch.count)
  }

  /// Removes a result set and returns it, so that its source is not deinitialized while the lock is held.
  private func take(_ number: UInt64) -> PendingRows? { state.withLock { $0.pendingRows.removeValue(forKey: number) } }
  private func keep(_ rest: PendingRows, _ number: UInt64) {
    state.withLock { if !$0.isClosed { $0.pendingRows[number] = rest } }
  }
  private func more(of rest: PendingRows, _ number: UInt64) async throws(SQLError) -> SQLReply {
    var (rows, source) = rest
    if rows.isEmpty {
      rows = try await source?.next()[...] ?? []
      if rows.isEmpty { source = nil }
    }
    var (reply, bytes) = (SQLReply(), 0)
    while bytes < Self.replyBytes, let row = rows.popFirst() {
      bytes += row.encodedBytes
      reply.rows.append(row)
    }
    guard bytes < RPCMessage.bodyMax - Self.replyBytes else {
      throw SQLError(
        .full, "a row of \(bytes >> 20) MiB is too large to send to another host; read it on the instance's own host")
    }
    reply.hasMore = !rows.isEmpty || source != nil
    if reply.hasMore { keep((rows, source), number) }
    return reply
  }
}
