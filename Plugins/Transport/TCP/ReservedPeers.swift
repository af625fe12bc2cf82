import BorealisCore

/// The peer IDs that an application must not use, because they would let it impersonate another process.
///
/// An ID stays reserved for some time after its process has disconnected, because other processes may still send
/// replies to it.
struct ReservedPeers: Sendable {
  /// The size at which `current` replaces `previous`.
  ///
  /// This bounds memory: the IDs that were only in `previous` are no longer reserved, unless they are still connected.
  private static let generationSize = 1 << 16
  private var current: Set<PeerID> = []
  private var previous: Set<PeerID> = []

  /// Reserves the ID of a peer that is not an application.
  ///
  /// - Parameters:
  ///   - peer: The ID to reserve.
  ///   - connected: The peers whose IDs must stay reserved in any case.
  mutating func insert(_ peer: PeerID, keeping connected: @autoclosure () -> [PeerID]) {
    if current.count >= Self.generationSize { (previous, current) = (current, Set(connected())) }
    current.insert(peer)
  }
  /// Whether an ID is that of a storage node, of a writer, or of any peer that was reserved.
  func contains(_ peer: PeerID) -> Bool {
    peer.node != nil || peer.isWriter || current.contains(peer) || previous.contains(peer)
  }
}
