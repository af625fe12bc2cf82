import BorealisClusterModel
import BorealisSystem
import BorealisCore
import BorealisVolumeHost
import Synchronization

/// The engine state that is tied to an instance's storage, and that `EngineInstance.attach` replaces as a whole.
package protocol EngineAttachment: Sendable {
  /// The generation that distinguishes this attachment from the instance's earlier ones.
  var generation: AttachmentGeneration { get }
  /// Whether the previous attachment goes on serving the transactions that are open on it.
  var keepsTransactions: Bool { get }
}

extension EngineAttachment {
  package var keepsTransactions: Bool { false }
}

/// Counts the attachments of an instance, and how many of them have changed the instance's role.
package struct AttachmentGeneration: Equatable, Sendable {
  private let attachments: UInt64
  /// The number of role changes so far; a connection that was opened at a lower number is no longer usable.
  let roleChanges: UInt64

  /// Creates the generation that follows `old`, or the first one.
  package init(after old: AttachmentGeneration?, changesRole: Bool) {
    attachments = (old?.attachments ?? 0) + 1
    roleChanges = (old?.roleChanges ?? 0) + (changesRole ? 1 : 0)
  }
}

/// The engine-independent state of an instance, which admits connections and transactions and keeps statistics.
///
/// An engine stores its other state in `Own`, under the same lock, so that it can change both atomically.
package final class InstanceState<Attachment: EngineAttachment, Own: Sendable>: Sendable {
  /// The values that the lock protects.
  package struct Values: Sendable {
    /// The current attachment, or nil before the first one.
    package var attachment: Attachment?
    /// The minimum and maximum capacity.
    package var bounds: ClosedRange<InstanceCapacity>
    /// Whether the instance has ended, which is final.
    package var isTerminated = false
    /// Whether the instance rejects new transactions until it is attached to other storage.
    package var isDraining = false
    /// Whether `EngineFault.isolate` was injected.
    package private(set) var isIsolated = false
    /// Whether `EngineFault.terminateDuringNextCommit` is pending.
    package var isArmed = false
    /// The counters for connections that are made through this process, and not directly to a database server.
    package var statistics = EngineStatistics()
    /// The engine-specific state.
    package var own: Own
    /// The number of connections that run a statement or are within a transaction.
    fileprivate var busy = 0

    fileprivate init(bounds: ClosedRange<InstanceCapacity>, own: Own) {
      self.bounds = bounds
      self.own = own
    }
    /// Sets both the minimum and the maximum to `capacity` if it is outside the current bounds.
    ///
    /// Such a capacity means that the instance class has been changed.
    package mutating func resize(to capacity: InstanceCapacity) {
      if !bounds.contains(capacity) { bounds = capacity...capacity }
    }
    /// Records an injected fault.
    package mutating func inject(_ fault: EngineFault) {
      switch fault {
      case .terminateDuringNextCommit: isArmed = true
      case .isolate: isIsolated = true
      }
    }
  }
  let identifier: InstanceIdentifier
  let pendingCommits = PendingCommits()
  private let values: Mutex<Values>

  /// Creates the state of an instance that is not attached yet.
  package init(_ start: InstanceStart, own: Own) {
    identifier = start.instance
    values = Mutex(Values(bounds: start.bounds, own: own))
  }

  /// Runs `body` under the lock.
  package func withLock<Result: Sendable>(_ body: (inout Values) -> Result) -> Result { values.withLock { body(&$0) } }
  /// The current attachment, or nil if there is none or the instance has stopped.
  package var attachment: Attachment? { values.withLock { $0.isTerminated ? nil : $0.attachment } }
  /// Whether the instance has ended.
  package var isTerminated: Bool { values.withLock { $0.isTerminated } }
  /// The error that a stopped instance reports to the cluster.
  package var ended: EngineError { EngineError(.terminated, identifier, "the instance has stopped") }
  /// Throws `.fenced` if the storage is a writer's and another writer has opened the volume.
  package func checkNotFenced(_ storage: EngineStorage) throws(EngineError) {
    guard case .writer(let volume) = storage, volume.isFenced else { return }
    throw EngineError(.fenced, identifier, "another writer has opened the volume")
  }

  // MARK: Connections

  /// Counts a new connection until `InstanceConnection.close`, or throws if the instance cannot accept it.
  package func admitConnection() throws(SQLError) {
    let refusal: SQLError? = values.withLock { state in
      if state.isTerminated || state.isIsolated || state.isDraining {
        return SQLError(
          .connectionLost, "the instance does not accept connections: it has stopped or is stopping",
          instance: identifier.name)
      }
      guard state.statistics.connections < state.bounds.connectionsMax else {
        return SQLError(
          .tooManyConnections, "all \(state.bounds.connectionsMax) connections of its class are in use",
          instance: identifier.name)
      }
      state.statistics.connections += 1
      state.statistics.connectionsOpened += 1
      return nil
    }
    if let refusal { throw refusal }
  }
  func disconnected() { values.withLock { $0.statistics.connections -= 1 } }

  /// Returns whether a connection may start an operation, and counts it as busy if so.
  ///
  /// - Parameter isInTransaction: Whether it has an open transaction, which may continue while the instance drains.
  package func begin(isInTransaction: Bool) -> Bool {
    values.withLock { state in
      if state.isTerminated || state.isDraining && !isInTransaction { return false }
      if !isInTransaction { state.busy += 1 }
      return true
    }
  }
  /// Counts what a connection has run; the connection stays busy if it is still in a transaction.
  func end(isInTransaction: Bool, isQuery: Bool, failed: Bool, commitNanoseconds: UInt64?) {
    let now = SystemClock.now.nanoseconds
    values.withLock { state in
      if !isInTransaction { state.busy -= 1 }
      if isQuery { state.statistics.queries += 1 }
      if failed { state.statistics.rollbacks += 1 }
      if let commitNanoseconds {
        state.statistics.commits += 1
        state.statistics.commitNanoseconds += commitNanoseconds
      }
      state.statistics.lastUse = now
    }
  }
  /// Makes `begin` reject new transactions, and returns whether the open ones finish before the deadline.
  package func drain(until deadline: Instant) async -> Bool {
    values.withLock { $0.isDraining = true }
    while values.withLock({ $0.busy > 0 && !$0.isTerminated }) {
      if SystemClock.now >= deadline { return false }
      try? await Task.sleep(for: .milliseconds(1))
    }
    return true
  }
}
