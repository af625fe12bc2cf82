import BorealisComputeEngine
import Synchronization

/// A client that, like an external application, knows only an address and reconnects after any error.
package final class AddressClient: Sendable {
  private let target: ConnectionTarget
  private let connection = Mutex<SessionThread?>(nil)

  /// Creates a client, which connects at its first transaction.
  package init(_ target: ConnectionTarget) { self.target = target }

  /// Runs `body` as one transaction; calls must not overlap.
  ///
  /// - Throws: An `SQLError`, with `isOutcomeUnknown` if the connection was lost before the commit was acknowledged.
  package func transaction<T: Sendable>(_ body: @escaping @Sendable (any SQLSession) throws -> T) async throws -> T {
    let thread: SessionThread
    if let known = connection.withLock({ $0 }) {
      thread = known
    } else {
      thread = try await SessionThread.connect(target, instance: nil)
      connection.withLock { $0 = thread }
    }
    do { return try await thread.perform { try $0.transaction(.write, body) } } catch {
      close()
      throw error
    }
  }
  /// Ends the connection.
  package func close() {
    let old = connection.withLock { connection in
      defer { connection = nil }
      return connection
    }
    old?.close()
  }
}
