public import BorealisCore
public import BorealisStorageBackend
import BorealisSystem

/// An event that concerns the disks of a volume's storage nodes.
///
/// Each problem is reported once. Redundancy hides these problems from readers and writers until too many accumulate.
public enum StorageFleetEvent: Sendable, CustomStringConvertible {
  /// The files of a running node were deleted, moved, replaced or truncated.
  ///
  /// The node is treated as a lost disk. The event is repeated when the node's `LostNodeState` changes.
  case nodeLost(NodeID, StorageBackendError, LostNodeState)
  /// The files of a node that kept running after losing them are available again.
  case nodeFound(NodeID)
  /// Records, pages or other blocks on a node's disk were corrupt or unreadable.
  ///
  /// The counts say how many were found, and how many were repaired, since the node's last event.
  case damage(NodeID, found: UInt64, repaired: UInt64)
  /// A file that the next start requires was missing or damaged and has been recreated.
  case fileRestored(String)
  /// A file that the next start requires is missing or damaged and could not be recreated.
  case fileLost(String, reason: String)

  /// The affected node, or nil if the event concerns a file that all nodes share.
  public var node: NodeID? {
    switch self {
    case .nodeLost(let node, _, _), .nodeFound(let node), .damage(let node, _, _): node
    case .fileRestored, .fileLost: nil
    }
  }
  /// A description of the event for operators.
  public var description: String {
    switch self {
    case .nodeLost(let node, let error, let state):
      "storage node \(node) has lost its files (\(error.detail)); \(state.sentence)"
    case .nodeFound(let node): "the files of storage node \(node) are available again"
    case .damage(let node, let found, let repaired):
      "damaged blocks on the disk of \(node): \(found) found, \(repaired) repaired; replace the disk if this recurs"
    case .fileRestored(let path): "\(path) was missing or damaged and has been recreated"
    case .fileLost(let path, let reason): "\(path) is missing or damaged, and is required for the next start: \(reason)"
    }
  }
}

/// The state of a node that has lost its files.
public enum LostNodeState: String, Sendable, Hashable {
  /// The node is down, and a spare replaces it if one is available.
  case isDown
  /// The node keeps running on the files that it still has open, because the write quorum depends on it.
  ///
  /// It does so until spares have replaced enough nodes.
  case servesOn
  /// The node serves reads but rejects writes, because too few copies would survive a restart.
  case servesReads

  /// An explanation of the state for operators.
  public var sentence: String {
    switch self {
    case .isDown: "the node is down, and a spare replaces it if one is available"
    case .servesOn:
      "the node keeps running because the write quorum depends on it. A restart would fail until spares have "
        + "replaced enough nodes; if there are no spares, dump the data before you stop the cluster"
    case .servesReads:
      "too few copies remain for a restart, so commits are refused; dump the data before this process exits"
    }
  }
}

/// Delivers fleet events to a handler, and buffers them while no handler is set.
final class FleetEventQueue: Sendable {
  private struct State {
    var handler: (@Sendable (StorageFleetEvent) -> Void)?
    var undelivered: [StorageFleetEvent] = []
  }
  /// The maximum number of buffered events; later ones are dropped.
  private static let undeliveredMax = 100
  private let state = Guarded(State())

  func emit(_ event: StorageFleetEvent) {
    let handler = state.withLock { state in
      if state.handler == nil, state.undelivered.count < Self.undeliveredMax { state.undelivered.append(event) }
      return state.handler
    }
    handler?(event)
  }
  func listen(_ handler: (@Sendable (StorageFleetEvent) -> Void)?) {
    let undelivered = state.withLock { state -> [StorageFleetEvent] in
      state.handler = handler
      guard handler != nil else { return [] }
      defer { state.undelivered = [] }
      return state.undelivered
    }
    for event in undelivered { handler?(event) }
  }
}
