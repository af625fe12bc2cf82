public import BorealisCore
public import BorealisStorageBackend
import BorealisSystem

/// Something that happened to what a fleet keeps on its disks; each trouble is told once.
///
/// Redundancy hides such troubles from everybody who reads and writes, until there are too many.
public enum StorageFleetEvent: Sendable, CustomStringConvertible {
  /// The files of a node that runs were deleted, moved, replaced or cut off.
  ///
  /// Such a node is a lost disk. Told again where its state changes.
  case nodeLost(NodeID, StorageBackendError, LostNodeState)
  /// The files of such a node, which was not taken down, are where they were again.
  case nodeFound(NodeID)
  /// Records or pages on a node's disk were not what had been written there, or could not be read: so many were found,
  /// and so many were replaced by what peers have, since the last event of the node.
  case damage(NodeID, found: UInt64, repaired: UInt64)
  /// A file that the next start needs was gone, and was written anew.
  case fileRestored(String)
  /// A file that the next start needs is gone, and could not be written anew.
  case fileLost(String, reason: String)

  /// The node concerned; nil where it is a file of all of them.
  public var node: NodeID? {
    switch self {
    case .nodeLost(let node, _, _), .nodeFound(let node), .damage(let node, _, _): node
    case .fileRestored, .fileLost: nil
    }
  }
  /// A sentence for whoever operates the nodes.
  public var description: String {
    switch self {
    case .nodeLost(let node, let error, let state): "\(node) has lost its files (\(error.detail)); \(state.sentence)"
    case .nodeFound(let node): "the files of \(node) are where they were again"
    case .damage(let node, let found, let repaired):
      "the disk of \(node) had \(found) damaged places; \(repaired) were mended from its peers: if there are more, replace the disk"
    case .fileRestored(let path): "\(path) was gone, and was written anew"
    case .fileLost(let path, let reason): "\(path) is gone, and the next start needs it: \(reason)"
    }
  }
}

/// What becomes of a node that has lost its files.
public enum LostNodeState: String, Sendable, Hashable {
  /// It is down: a spare takes its place.
  case isDown
  /// It serves on, because the others have no write quorum without it, until spares have taken the place of enough of
  /// them.
  case servesOn
  /// It serves reads, and takes no writes: too few copies are left that the next start would find.
  case servesReads

  /// What that means for whoever operates the nodes.
  public var sentence: String {
    switch self {
    case .isDown: "it is down, and a spare takes its place where there is one"
    case .servesOn:
      "it serves on, since without it nothing could be committed; before spares have taken the place of others another start would fail: where there are none, take the data out first"
    case .servesReads:
      "too few copies are left for another start: nothing is committed any more; copy the data to another place before this process ends"
    }
  }
}

/// Takes events to whoever listens, those of before included.
final class FleetNews: Sendable {
  private struct State {
    var handler: (@Sendable (StorageFleetEvent) -> Void)?
    var untold: [StorageFleetEvent] = []
  }
  /// Events that wait for a listener.
  private static let untoldMax = 100
  private let state = Guarded(State())

  func tell(_ event: StorageFleetEvent) {
    let handler = state.withLock { state in
      if state.handler == nil, state.untold.count < Self.untoldMax { state.untold.append(event) }
      return state.handler
    }
    handler?(event)
  }
  func listen(_ handler: (@Sendable (StorageFleetEvent) -> Void)?) {
    let untold = state.withLock { state -> [StorageFleetEvent] in
      state.handler = handler
      guard handler != nil else { return [] }
      defer { state.untold = [] }
      return state.untold
    }
    for event in untold { handler?(event) }
  }
}
