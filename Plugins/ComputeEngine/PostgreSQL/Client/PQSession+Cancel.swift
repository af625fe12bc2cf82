import CBorealisPQ
import Synchronization

extension PQSession {
  /// Asks the server to end the statement that runs on a connection, from any thread.
  final class Canceller: Sendable {
    /// libpq's order as a number, which may be used on every thread; 0: the connection is not open yet.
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
    /// Blocks until the server has been told, for as long as a connection to it takes.
    func cancel() {
      order.withLock { order in
        guard let order = OpaquePointer(bitPattern: order) else { return }
        var text = [CChar](repeating: 0, count: 256)
        PQcancel(order, &text, Int32(text.count))
      }
    }
  }
  /// Has `canceller` end the statements of this connection from now on.
  func tell(_ canceller: Canceller) { canceller.follow(connection) }
}
