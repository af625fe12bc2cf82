import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// The idle pooled connections to one run of an instance, which all endpoints of a cluster share.
///
/// They are not clients. They do not prevent a pause, resolvers do not see them, and they are closed when a caller
/// needs their place.
package final class IdleConnections: Sendable {
  /// What a connection has to have in common with a call in order to serve it.
  struct Key: Equatable, Sendable {
    var setup: [String]
    var isTentative: Bool = false
    /// The endpoint, if the connection can keep settings from earlier calls.
    var owner: UInt64?
  }
  struct Item: Sendable {
    let connection: any SQLConnection
    /// Nil for a connection that belongs to the pool of another host.
    let key: Key?
    var isResettable: Bool = true
  }
  /// The maximum number of idle connections of this process's own endpoints.
  private static let ownMax: Int = 16
  /// The time that a server or another host may need to notice that a connection is closed.
  private static let closingMilliseconds: UInt64 = 500

  /// The connections, beginning with the one that has been idle for the longest time.
  private let items = Guarded<[Item]>([])

  deinit { for item in items.withLock({ $0 }) { item.connection.close() } }

  var count: Int { items.withLock { $0.count } }

  func add(_ item: Item) {
    items.withLock { items -> Item? in
      items.append(item)
      guard items.count(where: { $0.key != nil }) > Self.ownMax else { return nil }
      return items.firstIndex { $0.key != nil }.map { items.remove(at: $0) }
    }?.connection.close()
  }
  /// Removes and returns the most recently used connection with this key, and closes the unusable ones.
  func take(_ key: Key) -> Item? {
    var dead: [Item] = []
    defer { for item in dead { item.connection.close() } }
    return items.withLock { items in
      for index in items.indices.reversed() where !items[index].connection.isUsable {
        dead.append(items.remove(at: index))
      }
      return items.lastIndex { $0.key == key }.map { items.remove(at: $0) }
    }
  }
  /// Closes the connection that has been idle for the longest time, or returns false if there is none.
  @discardableResult func closeOldest() -> Bool {
    guard let item = items.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) else { return false }
    item.connection.close()
    return true
  }

  /// Adds a connection that is idle in the pool of another host, and that only `reclaim` returns to use.
  package func deposit(_ connection: any SQLConnection) { add(Item(connection: connection, key: nil)) }
  /// Removes a deposited connection, or returns false if it has been closed.
  @discardableResult package func reclaim(_ connection: any SQLConnection) -> Bool {
    items.withLock { items in items.firstIndex { $0.connection === connection }.map { items.remove(at: $0) } } != nil
  }

  /// Opens a connection to the instance, and closes idle ones while the instance refuses it because of its limit.
  package func makingSpace(for open: () async throws(SQLError) -> any SQLConnection) async throws(SQLError)
    -> any SQLConnection
  {
    var deadline: Instant = .zero
    while true {
      do { return try await open() } catch {
        guard error.code == .tooManyConnections else { throw error }
        if closeOldest() {
          deadline = SystemClock.now.advanced(byMilliseconds: Self.closingMilliseconds)
          continue
        }
        guard SystemClock.now < deadline, (try? await Task.sleep(for: .milliseconds(10))) != nil else { throw error }
      }
    }
  }
}
