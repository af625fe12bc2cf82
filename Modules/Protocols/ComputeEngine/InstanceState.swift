package import BorealisClusterModel
import BorealisSystem
import BorealisCore
import BorealisVolumeHost
import Synchronization

/// What an instance of an engine works on, and `EngineInstance.attach` replaces as a whole.
package protocol EngineAttachment: Sendable {
  /// Tells this attachment from the earlier ones of its instance.
  var generation: AttachmentGeneration { get }
  /// Whether the previous attachment goes on serving the transactions that are open on it.
  var keepsTransactions: Bool { get }
}

extension EngineAttachment {
  package var keepsTransactions: Bool { false }
}

/// Counts the attachments of an instance, and the changes of its role among them.
package struct AttachmentGeneration: Equatable, Sendable {
  private let attachments: UInt64
  /// Connections that were made before a change of the role are lost.
  let roleChanges: UInt64

  /// Makes the generation that follows `old`, or the first one.
  package init(after old: AttachmentGeneration?, changesRole: Bool) {
    attachments = (old?.attachments ?? 0) + 1
    roleChanges = (old?.roleChanges ?? 0) + (changesRole ? 1 : 0)
  }
}

/// What the instances of all engines keep and decide alike: who may connect, who may begin, and what was done.
///
/// An engine keeps the rest in `Own`, under the same lock, so that it can change both in one step.
package final class InstanceState<Attachment: EngineAttachment, Own: Sendable>: Sendable {
  /// What the lock guards.
  package struct Values: Sendable {
    /// What the instance works on; nil before its first attachment.
    package var attachment: Attachment?
    /// The least and the most that the instance may use.
    package var bounds: ClosedRange<InstanceCapacity>
    /// Whether the instance has ended, which is final.
    package var isTerminated = false
    /// Whether the instance lets no transaction begin, until it is given other storage.
    package var isDraining = false
    /// Whether a drill has cut the instance off.
    package private(set) var isIsolated = false
    /// Whether a drill wants the instance to end during its next commit.
    package var isArmed = false
    /// What the connections of this process have done.
    package var statistics = EngineStatistics()
    /// What only this engine keeps.
    package var own: Own
    /// The number of connections that run a statement or are within a transaction.
    fileprivate var busy = 0

    fileprivate init(bounds: ClosedRange<InstanceCapacity>, own: Own) {
      self.bounds = bounds
      self.own = own
    }
    /// Takes a size outside of the bounds for another class; within them nothing of the engine changes.
    package mutating func resize(to capacity: InstanceCapacity) {
      if !bounds.contains(capacity) { bounds = capacity...capacity }
    }
    /// Notes the fault that a drill plays.
    package mutating func inject(_ fault: EngineFault) {
      switch fault {
      case .terminateDuringNextCommit: isArmed = true
      case .isolate: isIsolated = true
      }
    }
  }
  let identifier: InstanceIdentifier
  private let values: Mutex<Values>

  /// Makes the state of an instance that is not attached yet.
  package init(_ start: InstanceStart, own: Own) {
    identifier = start.instance
    values = Mutex(Values(bounds: start.bounds, own: own))
  }

  /// Runs `body` under the lock.
  package func withLock<Result: Sendable>(_ body: (inout Values) -> Result) -> Result { values.withLock { body(&$0) } }
  /// What the instance works on; nil when it has ended.
  package var attachment: Attachment? { values.withLock { $0.isTerminated ? nil : $0.attachment } }
  /// Whether the instance has ended.
  package var isTerminated: Bool { values.withLock { $0.isTerminated } }
  /// The error that an instance gives the cluster once it has ended.
  package var ended: EngineError { EngineError(.terminated, identifier, "the instance has stopped") }
  /// Throws `.fenced` where the storage is a writer's, and another writer has opened the volume.
  package func checkNotFenced(_ storage: EngineStorage) throws(EngineError) {
    guard case .writer(let volume) = storage, volume.isFenced else { return }
    throw EngineError(.fenced, identifier, "another writer has opened the volume")
  }

  // MARK: Connections

  /// Counts a new connection, or refuses it; the `InstanceConnection` gives its place back when it is closed.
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

  /// Returns whether a connection may run something now, and counts it as busy if so.
  ///
  /// - Parameter isInTransaction: it has begun a transaction before, which may go on while the instance is drained.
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
  /// Lets no transaction of this process begin, and waits for those under way; returns whether they ended in time.
  package func drain(until deadline: Instant) async -> Bool {
    values.withLock { $0.isDraining = true }
    while values.withLock({ $0.busy > 0 && !$0.isTerminated }) {
      if SystemClock.now >= deadline { return false }
      try? await Task.sleep(for: .milliseconds(1))
    }
    return true
  }
}
