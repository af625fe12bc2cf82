import BorealisCore
import Testing

@testable import BorealisPostgreSQL

/// Clients and servers without I/O, which carry out the scheduler's decisions and check that each one is safe.
private final class PoolModel {
  typealias Scheduler = PoolScheduler<Connection, Client>
  final class Client {
    let pool: Scheduler.Pool
    weak var connection: Connection?
    var waitingSince: Instant?

    init(_ pool: Scheduler.Pool) { self.pool = pool }
  }
  final class Connection: ScheduledConnection {
    let pool: Scheduler.Pool
    let openedAt: Instant
    var idleSince: Instant
    var owner: Client?
    var (isOpening, isInUse, isShared, wasLent, pendingCancels) = (true, false, true, false, 0)

    init(_ pool: Scheduler.Pool, now: Instant) { (self.pool, openedAt, idleSince) = (pool, now, now) }
    var isAvailable: Bool { !isOpening && !isInUse }
    var hasOwner: Bool { owner != nil }
    var isNeeded: Bool { isInUse || !isShared || pendingCancels > 0 }
  }
  var scheduler = Scheduler(ageMillisecondsMax: 600_000)
  var now = Instant.zero
  var connections: [Connection] = []
  var waiting: [Client] = []
  var violations: Set<String> = []
  private let limit: Int

  init(limit: Int) { self.limit = limit }

  func check(_ condition: Bool, _ rule: String) { if !condition { violations.insert(rule) } }
  func request(_ client: Client) {
    if let connection = client.connection { return connection.isInUse = true }
    guard client.waitingSince == nil else { return }
    client.waitingSince = now
    waiting.append(client)
    scheduler.enqueue(client, in: client.pool, now: now)
    dispatch()
  }
  func cancel(_ client: Client) {
    client.connection?.pendingCancels += 1
    scheduler.withdraw(client, from: client.pool)
    endWait(client)
  }
  private func endWait(_ client: Client) {
    client.waitingSince = nil
    waiting.removeAll { $0 === client }
  }
  /// Ends a login or a transaction.
  func finish(_ connection: Connection) {
    guard !connection.isAvailable else { return }
    (connection.isOpening, connection.isInUse, connection.idleSince) = (false, false, now)
    if scheduler.mustClose(connection, now: now) { close(connection) }
    dispatch()
  }
  func lose(_ connection: Connection) {
    connection.owner?.connection = nil
    connections.removeAll { $0 === connection }
    scheduler.remove(connection, from: connection.pool, now: now)
  }
  private func close(_ connection: Connection) {
    check(!connection.isNeeded, "a connection is not closed while its client needs it")
    lose(connection)
  }
  func advance(_ milliseconds: UInt64) {
    now = now.advanced(byMilliseconds: milliseconds)
    for connection in scheduler.expired(now: now) { close(connection) }
    dispatch()
  }
  /// Returns a new client that is in a transaction on a new connection.
  func running(in pool: Scheduler.Pool) -> Client {
    let client = Client(pool)
    request(client)
    for connection in connections where connection.isOpening { finish(connection) }
    return client
  }
  private func dispatch() {
    var isFull = false
    for _ in 0..<100 {
      guard let decision = scheduler.next(now: now, isFull: isFull) else { return }
      check(scheduler.isReusing, "nothing happens during a hold")
      switch decision {
      case .lend(let connection, let client):
        check(!connection.isNeeded && !connection.isOpening, "only a free connection is lent")
        check(connection.pool === client.pool && connections.contains { $0 === connection }, "it is one of the pool")
        check(waiting.first { $0.pool === client.pool } === client, "the clients of a pool are served in order")
        endWait(client)
        connection.owner?.connection = nil
        (connection.owner, client.connection, connection.isInUse, connection.wasLent) = (client, connection, true, true)
      case .open(let client):
        let opening = connections.count { $0.pool === client.pool && $0.isOpening }
        let wanted = waiting.count { $0.pool === client.pool }
        check(!isFull && opening < min(wanted, Scheduler.openingMax), "no connection opens beyond a limit")
        isFull = connections.count == limit
        guard !isFull else { continue }
        let connection = Connection(client.pool, now: now)
        connections.append(connection)
        scheduler.add(connection, to: client.pool)
      case .close(let connection):
        check(isFull, "a connection is replaced only at the limit")
        close(connection)
        isFull = false
      }
    }
    check(false, "the decisions end")
  }
}

@Suite struct PoolSchedulerTests {
  private typealias Pool = PoolModel.Scheduler.Pool

  @Test(arguments: UInt64(0)..<30)
  func decisionsAreSafeAndNoClientStarves(seed: UInt64) {
    var random = DeterministicGenerator(seed: seed)
    let model = PoolModel(limit: 1 + random.index(6))
    let pools = (0...random.index(5)).map { _ in Pool() }
    let clients = (0..<12).map { _ in PoolModel.Client(pools[random.index(pools.count)]) }
    for _ in 0..<500 {
      let client = clients[random.index(clients.count)]
      let connection = model.connections.isEmpty ? nil : model.connections[random.index(model.connections.count)]
      switch (random.index(20), connection) {
      case (0, _): model.cancel(client)
      case (1, _): model.scheduler.isReusing = random.chance(4, in: 5)
      case (2...3, _): model.advance(random.chance(1, in: 10) ? 4000 : 60)
      case (4, let connection?):
        model.lose(connection)
        if connection.isOpening { _ = model.scheduler.noteRefusal(in: connection.pool, now: model.now) }
      case (5, let connection?): connection.isShared = !connection.isInUse
      case (6, let connection?): connection.pendingCancels = 0
      case (7...13, let connection?): model.finish(connection)
      default: model.request(client)
      }
    }

    // Every client now sends one transaction after another, while some transactions never end.
    model.scheduler.isReusing = true
    for connection in model.connections { (connection.isShared, connection.pendingCancels) = (true, 0) }
    let endless = model.connections.dropFirst().filter { $0.isInUse && random.chance(1, in: 2) }
    var unserved = clients
    for _ in 0..<200 where !unserved.isEmpty {
      for client in clients { model.request(client) }
      unserved.removeAll { $0.waitingSince == nil }
      for connection in model.connections where !endless.contains(where: { $0 === connection }) {
        model.finish(connection)
        if let owner = connection.owner { model.request(owner) }
      }
      model.advance(100)
    }
    #expect(unserved.isEmpty)

    for client in model.waiting { model.cancel(client) }
    for connection in model.connections { model.finish(connection) }
    model.advance(3000)
    #expect(model.connections.isEmpty && model.scheduler.pools.isEmpty && model.scheduler.queues.isEmpty)
    #expect(model.violations == [])
  }

  @Test func aPoolBehindALongTransactionGetsAConnectionOfABusyPool() throws {
    let (model, slow) = (PoolModel(limit: 2), Pool())
    _ = model.running(in: slow)
    let busy = try #require(model.running(in: Pool()).connection)
    model.request(PoolModel.Client(slow))
    model.finish(busy)
    #expect(slow.connections.count == 1)
    busy.isInUse = true
    model.advance(1000)
    model.finish(busy)
    #expect(slow.connections.count == 2)
  }

  @Test func aCanceledClientGetsNoConnection() {
    let (model, pool) = (PoolModel(limit: 1), Pool())
    let (first, second) = (model.running(in: pool), PoolModel.Client(pool))
    model.request(second)
    model.cancel(second)
    model.finish(model.connections[0])
    #expect(first.connection != nil && second.connection == nil)
  }

  @Test func idleConnectionsStayWithinTheLimitsAndOnlyWhileChecksSucceed() {
    let (model, pools) = (PoolModel(limit: 9), [Pool(), Pool(), Pool()])
    model.scheduler.idleMax = 3
    for pool in pools + pools + pools { _ = model.running(in: pool) }
    for connection in model.connections { model.finish(connection) }
    for _ in 0..<10 {
      for pool in pools.dropFirst() { model.scheduler.keepIdle(2, in: pool, checkedAt: model.now) }
      model.advance(1000)
    }
    #expect(pools.map(\.connections.count) == [0, 2, 1])
    model.advance(2000)
    #expect(model.connections.isEmpty)
  }

  @Test func aRefusalFailsClientsOnlyIfNoSharedConnectionIsLeft() {
    let (model, pool) = (PoolModel(limit: 2), Pool())
    let client = model.running(in: pool)
    let withShared = model.scheduler.noteRefusal(in: pool, now: model.now)
    client.connection?.isShared = false
    let withPinned = model.scheduler.noteRefusal(in: pool, now: model.now)
    #expect(withShared && !withPinned)
  }

  @Test func poolersGiveOutDifferentProcessIDs() {
    var random = DeterministicGenerator(seed: 1)
    for index in 0..<600 {
      let process = Int(CancelKey.random(index: index % 6, of: 6, using: &random) >> 32)
      #expect(process % 6 == index % 6)
      #expect((4_194_305...Int(Int32.max)).contains(process))
    }
  }

  @Test func forwardedCancelsAreLimitedAndKeepTheirOrder() {
    typealias Queue = ForwardedCancels<Int>
    var (queue, started) = (Queue(), [Int]())
    let accepted = (0...Queue.waitingMax).count { queue.add($0) }
    while let request = queue.next() { started.append(request) }
    queue.finish()
    while let request = queue.next() { started.append(request) }
    #expect(accepted == Queue.waitingMax && started == Array(0...Queue.runningMax))
  }
}
