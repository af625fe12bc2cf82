import BorealisComputeEngine
import Synchronization

/// A client as other programs are: it knows an address and nothing of the cluster, and connects again after whatever
/// went wrong.
package final class AddressClient: Sendable {
  private let target: ConnectionTarget
  private let connection = Mutex<SessionThread?>(nil)

  /// Makes the client; connects with the first transaction.
  package init(_ target: ConnectionTarget) { self.target = target }

  /// Runs `body` as one transaction; one at a time.
  ///
  /// - Throws: `SQLError`; with `isOutcomeUnknown` where the connection was lost before the commit's answer.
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
