import Borealis
import BorealisSystem

/// Runs the statements of other hosts' clients on the instances of this one.
final class SQLService: Sendable {
  private struct Key: Hashable {
    let caller: PeerID
    let session: UInt64
  }
  private struct Entry: Sendable {
    let session: ServedSession
    /// Rounds since its caller has last said that it has the connection.
    var unclaimed = 0
  }
  /// A connection that its caller has not claimed for so many rounds is closed: its locks must not outlast a client.
  private static let unclaimedMax = 50

  private let cluster: Cluster
  private let sessions = Guarded<[Key: Entry]>([:])

  init(_ cluster: Cluster) { self.cluster = cluster }

  func answer(_ bytes: [UInt8], of caller: PeerID) async -> [UInt8] {
    do throws(SQLError) {
      guard let call = SQLCall(bytes) else { throw SQLError(.invalidArgument, "the hosts are of different versions") }
      return try await answer(call, Key(caller: caller, session: call.session)).encoded
    } catch { return SQLReply(failure: error).encoded }
  }
  private func answer(_ call: SQLCall, _ key: Key) async throws(SQLError) -> SQLReply {
    switch call.step {
    case .open, .wait:
      guard let instance = cluster.offered.first(where: { $0.member.instance.name == call.texts.first }),
        call.step == .wait || instance.member.isAvailable && instance.run == call.number
      else { throw SQLError(.connectionLost, "the instance has ended, or has changed its role") }
      if call.step == .wait, case .integer(let milliseconds)? = call.values.first {
        let shows = await instance.engine.waitUntilVisible(
          LSN(call.number), timeoutMilliseconds: UInt64(clamping: milliseconds))
        return SQLReply(count: shows ? 1 : 0)
      }
      let session = ServedSession(try await instance.engine.connect(), instance.engine)
      sessions.withLock { $0.updateValue(Entry(session: session), forKey: key) }?.session.close()
      return SQLReply()
    case .close:
      sessions.withLock { $0.removeValue(forKey: key) }?.session.close()
      return SQLReply()
    default:
      guard let session = sessions.withLock({ $0[key]?.session }) else {
        throw SQLError(.connectionLost, "the other host has closed the connection, since it did not hear this one")
      }
      return await session.answer(call)
    }
  }

  /// Notes the connections that another host says it has.
  func claim(_ numbers: [UInt64], of caller: PeerID) {
    sessions.withLock { for number in numbers { $0[Key(caller: caller, session: number)]?.unclaimed = 0 } }
  }
  /// Closes the connections of hosts that have gone, or have given them up; called ten times a second.
  func tick(isConnected: (PeerID) -> Bool) {
    let gone = Set(sessions.withLock { $0.keys.map(\.caller) }).filter { !isConnected($0) }
    let closed = sessions.withLock { sessions in
      // A host that has no connection at all is given a tenth of the time.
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

/// A connection to an instance of this host that a client of another one uses, one step after the other.
private final class ServedSession: Sendable {
  private struct State: Sendable {
    /// The statement whose rows are being fetched: its number, the rows at hand, and where more come from.
    var number: UInt64 = 0
    var rows: ArraySlice<SQLRow> = []
    var source: (any SQLRowSource)?
    var transaction: ServedTransaction?
  }
  /// A reply ends with the row that goes beyond so many bytes.
  private static let replyBytes = 1 << 20

  private let connection: any SQLConnection
  private let engine: any EngineInstance
  private let state = Guarded(State())

  init(_ connection: any SQLConnection, _ engine: any EngineInstance) {
    (self.connection, self.engine) = (connection, engine)
  }

  func close() {
    let last = state.withLock { state in
      defer { state = State() }
      return state
    }
    last.transaction?.abort()
    connection.close()
  }
  func answer(_ call: SQLCall) async -> SQLReply {
    var reply: SQLReply
    do throws(SQLError) { reply = try await carryOut(call) } catch { reply = SQLReply(failure: error) }
    (reply.isInTransaction, reply.position) = (connection.isInTransaction, engine.position ?? .zero)
    return reply
  }

  private func carryOut(_ call: SQLCall) async throws(SQLError) -> SQLReply {
    let (sql, transaction) = (call.texts.first ?? "", state.withLock { $0.transaction })
    switch call.step {
    case .interrupt:
      transaction?.cancel()
      return SQLReply()
    case .drop:
      fetch(nil, instead: call.number)
      return SQLReply()
    case .more: return try await more(call.number)
    default: fetch(nil, instead: nil)
    }
    if call.step == .begin {
      let new = ServedTransaction()
      state.withLock { $0.transaction = new }
      let reply = await new.begin(call.number == 1 ? .write : .read, on: connection)
      if reply.failure != nil { state.withLock { $0.transaction = nil } }
      return reply
    }
    if let transaction {
      let reply = await transaction.perform(call)
      if call.step == .commit || call.step == .rollback { state.withLock { $0.transaction = nil } }
      guard call.step == .rows, reply.failure == nil else { return reply }
      fetch((call.number, reply.rows, nil), instead: nil)
      return try await more(call.number)
    }
    switch call.step {
    case .execute: return SQLReply(count: try await connection.execute(sql, parameters: call.values))
    case .batch: return await run(batch: call.texts)
    case .rows: fetch((call.number, try await connection.rows(sql, parameters: call.values), nil), instead: nil)
    case .source: fetch((call.number, [], try await connection.source(of: sql, parameters: call.values)), instead: nil)
    default: throw SQLError(.connectionLost, "the transaction has ended")
    }
    return try await more(call.number)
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

  /// Goes on with the rows of another statement, or of none; only where that of now has `number`, if that is given.
  private func fetch(_ new: (number: UInt64, rows: [SQLRow], source: (any SQLRowSource)?)?, instead number: UInt64?) {
    // The source ends with its last reference, and that must not be within the lock.
    _ = state.withLock { state -> (any SQLRowSource)? in
      guard number == nil || number == state.number else { return nil }
      defer { (state.number, state.rows, state.source) = (new?.number ?? 0, (new?.rows ?? [])[...], new?.source) }
      return state.source
    }
  }
  private func more(_ number: UInt64) async throws(SQLError) -> SQLReply {
    var (rows, source) = try state.withLock { state throws(SQLError) in
      guard state.number == number else {
        throw SQLError(.invalidArgument, "another statement was run on the connection before these rows were read")
      }
      return (state.rows, state.source)
    }
    if rows.isEmpty {
      rows = try await source?.next()[...] ?? []
      if rows.isEmpty { source = nil }
    }
    var (reply, bytes) = (SQLReply(), 0)
    while bytes < Self.replyBytes, let row = rows.popFirst() {
      bytes += row.encodedBytes
      reply.rows.append(row)
    }
    guard bytes < DeskMessage.bodyMax - Self.replyBytes else {
      fetch(nil, instead: number)
      throw SQLError(
        .full, "a row of \(bytes >> 20) MiB is too large for another host: read it where its instance runs")
    }
    reply.hasMore = !rows.isEmpty || source != nil
    state.withLock { [rows, source] in if $0.number == number { ($0.rows, $0.source) = (rows, source) } }
    return reply
  }
}
