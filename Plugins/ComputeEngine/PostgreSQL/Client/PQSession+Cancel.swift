import CBorealisPQ
import Synchronization

extension PQSession {
  /// Asks the server to end the statement that runs on a connection, from any thread.
  final class Canceller: Sendable {
    /// The address of libpq's `PGcancel`, which any thread may use, or 0 before the connection is open.
    private let order = Mutex<UInt>(0)

    deinit { order.withLock { PQfreeCancel(OpaquePointer(bitPattern: $0)) } }

    fileprivate func follow(_ connection: OpaquePointer) {
      let new = UInt(bitPattern: PQgetCancel(connection))
      let old = order.withLock { order in
        defer { order = new }
        return order
      }
      PQfreeCancel(OpaquePointer(bitPattern: old))
    }
    /// Sends the cancel request, which blocks while it connects to the server.
    func cancel() {
      order.withLock { order in
        guard let order = OpaquePointer(bitPattern: order) else { return }
        var text = [CChar](repeating: 0, count: 256)
        PQcancel(order, &text, Int32(text.count))
      }
    }
  }
  /// Associates `canceller` with this connection.
  func register(_ canceller: Canceller) { canceller.follow(connection) }
}
