import BorealisCore

/// The properties of a server connection that `PoolScheduler` reads.
protocol ScheduledConnection: AnyObject {
  /// Whether the login to the server is still in progress.
  var isOpening: Bool { get }
  /// Whether the connection is between two transactions, and its owner can do without it.
  var isAvailable: Bool { get }
  /// Whether no client is pinned to the connection.
  var isShared: Bool { get }
  var hasOwner: Bool { get }
  var wasLent: Bool { get }
  var pendingCancels: Int { get }
  var openedAt: Instant { get }
  var idleSince: Instant { get }
}

extension ScheduledConnection {
  /// Whether the connection may be lent or closed; a pending cancel request could hit another client's statement.
  fileprivate var isFree: Bool { isAvailable && pendingCancels == 0 && isShared }
}

/// The state machine that decides which client gets which server connection, and when connections open and close.
///
/// It performs no I/O, reads no clock, and never changes a connection or a client. Its caller carries out each decision
/// before it asks for the next one.
struct PoolScheduler<Connection: ScheduledConnection, Client: AnyObject> {
  /// The connections that have the same startup settings, and the clients that wait for them.
  final class Pool {
    fileprivate(set) var connections: [Connection] = []
    /// The waiting clients, oldest first.
    fileprivate(set) var waiting: [Client] = []
    /// When the queue was last empty, or one of its clients was last served.
    fileprivate var progressAt = Instant.zero
    /// The time before which no connection is opened, because the last attempt has failed.
    fileprivate var retryAt = Instant.zero
    fileprivate var kept = (count: 0, until: Instant.zero)

    fileprivate var openingCount: Int { connections.count { $0.isOpening } }
    fileprivate var sharedCount: Int { connections.count { $0.isShared } }
    /// Returns whether the waiting clients cannot count on the pool's own connections.
    fileprivate func isStalled(now: Instant) -> Bool {
      openingCount == 0 && (sharedCount == 0 || now >= progressAt.advanced(byMilliseconds: 1000))
    }
  }
  enum Decision {
    /// The client has left its queue, and gets the connection.
    case lend(Connection, to: Client)
    /// The caller opens a connection in the client's pool and calls `add`, or asks again with `isFull`.
    case open(for: Client)
    /// The caller closes the connection and calls `remove`.
    case close(Connection)
  }
  /// The number of connections that one pool opens at a time.
  static var openingMax: Int { 4 }
  /// The idle time after which any other pool may replace a connection.
  private static var settleMilliseconds: UInt64 { 50 }
  /// The idle time after which a connection is closed, and the time for which `keepIdle` prevents that.
  ///
  /// It is shorter than the five seconds for which `DROP DATABASE` waits for other sessions.
  private static var idleMilliseconds: UInt64 { 3000 }

  /// Whether connections are lent; otherwise clients keep waiting, and each connection closes as soon as it is free.
  var isReusing = true
  /// The number of connections that `keepIdle` can keep open in all pools together.
  var idleMax = 0
  private let ageMillisecondsMax: UInt64
  /// The pools that have connections.
  private(set) var pools: [Pool] = []
  /// The pools in which clients wait.
  private(set) var queues: [Pool] = []

  init(ageMillisecondsMax: UInt64) { self.ageMillisecondsMax = ageMillisecondsMax }

  // MARK: Events

  mutating func enqueue(_ client: Client, in pool: Pool, now: Instant) {
    if pool.waiting.isEmpty {
      pool.progressAt = now
      queues.append(pool)
    }
    pool.waiting.append(client)
  }
  mutating func withdraw(_ client: Client, from pool: Pool) {
    guard let index = pool.waiting.firstIndex(where: { $0 === client }) else { return }
    pool.waiting.remove(at: index)
    if pool.waiting.isEmpty { queues.removeAll { $0 === pool } }
  }
  mutating func add(_ connection: Connection, to pool: Pool) {
    if pool.connections.isEmpty { pools.append(pool) }
    pool.connections.append(connection)
  }
  mutating func remove(_ connection: Connection, from pool: Pool, now: Instant) {
    if connection.isOpening { pool.retryAt = now.advanced(byMilliseconds: 100) }
    pool.connections.removeAll { $0 === connection }
    if pool.connections.isEmpty { pools.removeAll { $0 === pool } }
  }
  /// Records that a server has refused a login, and returns whether other connections can serve the pool's clients.
  mutating func noteRefusal(in pool: Pool, now: Instant) -> Bool {
    guard pool.sharedCount > pool.openingCount else { return false }
    pool.retryAt = now.advanced(byMilliseconds: 1000)
    return true
  }
  /// Lets idle connections of a pool stay open for a while, because nothing required their end at `checkedAt`.
  mutating func keepIdle(_ count: Int, in pool: Pool, checkedAt: Instant) {
    pool.kept = (count, checkedAt.advanced(byMilliseconds: Self.idleMilliseconds))
  }

  // MARK: Closing

  /// Returns whether a connection must close now, even if clients wait for it.
  func mustClose(_ connection: Connection, now: Instant) -> Bool {
    (!isReusing || now >= connection.openedAt.advanced(byMilliseconds: ageMillisecondsMax)) && connection.isFree
  }
  /// Returns the connections to close because of their age, their idle time or a login that does not end.
  func expired(now: Instant) -> [Connection] {
    var (expired, keptCount) = ([Connection](), 0)
    for pool in pools {
      let keptMax = min(idleMax, keptCount + (now < pool.kept.until ? pool.kept.count : 0))
      // A connection whose client is still connected is the better one to keep.
      for connection in pool.connections.sorted(by: { $0.hasOwner && !$1.hasOwner }) {
        let isStuck = connection.isOpening && now >= connection.openedAt.advanced(byMilliseconds: 60_000)
        if isStuck || mustClose(connection, now: now) {
          expired.append(connection)
        } else if connection.isFree, now >= connection.idleSince.advanced(byMilliseconds: Self.idleMilliseconds) {
          if keptCount < keptMax { keptCount += 1 } else { expired.append(connection) }
        }
      }
    }
    return expired
  }

  // MARK: Serving

  /// Returns the next step for the waiting clients; `isFull` means that no connection can open until another closes.
  mutating func next(now: Instant, isFull: Bool) -> Decision? {
    guard isReusing else { return nil }
    if queues.count > 1 {
      // At the connection limit, a pool can grow only at another's cost, so those with the greatest need go first.
      let ranked = queues.map { (pool: $0, rank: $0.isStalled(now: now) ? 0 : $0.sharedCount) }
      queues = ranked.sorted { ($0.rank, $0.pool.progressAt) < ($1.rank, $1.pool.progressAt) }.map(\.pool)
    }
    for index in queues.indices {
      let pool = queues[index]
      guard let decision = step(for: pool, now: now, isFull: isFull) else { continue }
      if case .lend(_, let client) = decision {
        pool.progressAt = now
        withdraw(client, from: pool)
      }
      return decision
    }
    return nil
  }
  private func step(for pool: Pool, now: Instant, isFull: Bool) -> Decision? {
    let client = pool.waiting[0]
    if let unused = pool.connections.last(where: { !$0.hasOwner && $0.isFree }) { return .lend(unused, to: client) }
    let opening = pool.openingCount
    guard opening < pool.waiting.count else { return nil }
    let mayOpen = opening < Self.openingMax && now >= pool.retryAt
    if mayOpen, !isFull { return .open(for: client) }
    if let oldest = pool.connections.lazy.filter({ $0.isFree }).min(by: { $0.idleSince < $1.idleSince }) {
      return .lend(oldest, to: client)
    }
    return mayOpen ? spareConnection(for: pool, now: now).map(Decision.close) : nil
  }
  /// Returns a connection of another pool that is closed so that `pool` can open one.
  ///
  /// It qualifies if its pool has no use for it, or if `pool` is stalled or has at least two connections fewer. A new
  /// connection for which clients are waiting must be lent once before it qualifies.
  private func spareConnection(for pool: Pool, now: Instant) -> Connection? {
    for other in pools where other !== pool {
      let isWanted = !other.waiting.isEmpty
      for connection in other.connections where connection.isFree && (connection.wasLent || !isWanted) {
        let isUnused = !isWanted && now >= connection.idleSince.advanced(byMilliseconds: Self.settleMilliseconds)
        if isUnused || pool.isStalled(now: now) || other.sharedCount > pool.sharedCount + 1 { return connection }
      }
    }
    return nil
  }
}
