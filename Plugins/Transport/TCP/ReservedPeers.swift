import BorealisCore

/// The peer numbers that an application must not use, because it would receive or send the messages of another process.
///
/// A number stays reserved after its process has disconnected, because replies to it may still be waiting.
struct ReservedPeers: Sendable {
  /// The number of reservations after which the older ones, of peers that are long gone, are forgotten.
  private static let generationSize = 1 << 16
  private var current: Set<PeerID> = []
  private var previous: Set<PeerID> = []

  /// Reserves the number of a peer that is not an application.
  ///
  /// - Parameters:
  ///   - peer: The number to reserve.
  ///   - connected: The peers whose numbers must stay reserved in any case.
  mutating func insert(_ peer: PeerID, keeping connected: @autoclosure () -> [PeerID]) {
    if current.count >= Self.generationSize { (previous, current) = (current, Set(connected())) }
    current.insert(peer)
  }
  /// Whether a number is that of a storage node, of a writer, or of any peer that was reserved.
  func contains(_ peer: PeerID) -> Bool {
    peer.node != nil || peer.isWriter || current.contains(peer) || previous.contains(peer)
  }
}
