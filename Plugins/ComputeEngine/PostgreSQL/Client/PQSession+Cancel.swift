import CBorealisPQ
import Synchronization

extension PQSession {
  /// Asks the server to end the statement that runs on a connection, from any thread.
  final class Canceller: Sendable {
    /// The address of libpq's `PGcancel`, which any thread may use, or 0 before the connection is open.
    private let request = Mutex<UInt>(0)

    deinit { request.withLock { PQfreeCancel(OpaquePointer(bitPattern: $0)) } }

    fileprivate func follow(_ connection: OpaquePointer) {
      let new = UInt(bitPattern: PQgetCancel(connection))
      let old = request.withLock { request in
        defer { request = new }
        return request
      }
      PQfreeCancel(OpaquePointer(bitPattern: old))
    }
    /// Sends the cancel request, which blocks while it connects to the server.
    func cancel() {
      request.withLock { request in
        guard let request = OpaquePointer(bitPattern: request) else { return }
        var text = [CChar](repeating: 0, count: 256)
        PQcancel(request, &text, Int32(text.count))
      }
    }
  }
  /// Associates `canceller` with this connection.
  func register(_ canceller: Canceller) { canceller.follow(connection) }
}
