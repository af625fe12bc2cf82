import BorealisCore
import BorealisWire

// What a node's host asks and tells it, besides messages, jobs and time.
extension StorageNode {
  /// Damaged places found, and repaired, since the node was opened.
  package var damageCounts: (found: UInt64, repaired: UInt64) { damages.counts }
  /// The configurations of the groups that it has segments of.
  package var configurations: [GroupConfiguration] { segments.map(\.configuration) }

  /// Whether coalescing will soon read the records that are being appended.
  package var readsLogBack: Bool { storesPages && !store.log.loads.isLoading }
  /// Whether there is room in the log for a while yet.
  package var mayFoldLater: Bool {
    store.log.fullness < StorageNodeLimits.foldingLogFullness && store.log.diskRoom == .enough
  }

  /// Has it take no records any more, as on a disk that has failed, or take them again; reads and peers are served all
  /// the while.
  package mutating func refuseRecords(_ refuses: Bool) {
    diskTrouble = refuses ? DiskTrouble(isFull: false, retryAt: Instant(nanoseconds: .max)) : nil
  }

  /// The journal could not be written: who waits for an answer that needs it is told why, one word for each.
  ///
  /// The answers come when there is room again. Until then an opener knows what it waits for.
  mutating func explainDelay(_ trouble: DiskTrouble, into out: inout [Outgoing]) {
    var told: [PeerID] = []
    for reply in replies where !told.contains(reply.request.sender) {
      told.append(reply.request.sender)
      reject(reply.request, trouble.isFull ? .diskFull : .diskFailed, into: &out)
    }
  }
}
