import BorealisCore
import BorealisWire

// The node's interface to its driver (`StorageNodeHost`), apart from messages, jobs and ticks.
extension StorageNode {
  /// The numbers of corrupt records and pages found and repaired since the node started.
  package var damageCounts: (found: UInt64, repaired: UInt64) { damages.counts }
  /// The group configurations of the node's segments.
  package var configurations: [GroupConfiguration] { segments.map(\.configuration) }

  /// Whether coalescing will soon read the records that are being appended.
  package var readsLogBack: Bool { storesPages && !store.log.loads.isLoading }
  /// Whether the log and the disk have enough free space for coalescing to be deferred.
  package var mayFoldLater: Bool {
    store.log.fullness < StorageNodeLimits.urgentLogFullness && store.log.freeSpace == .enough
  }

  /// Sets whether the node rejects new records as if its disk had failed; it still serves reads and its peers.
  package mutating func refuseRecords(_ refuses: Bool) {
    logFailure = refuses ? .refusal : nil
  }

  /// Reports a failed background write once to each sender whose reply is waiting for the journal.
  ///
  /// The replies stay queued until the disk is writable again. Meanwhile, a recovery can report why it is delayed.
  mutating func explainDelay(_ fault: DiskFailure, into out: inout [Outgoing]) {
    var told: [PeerID] = []
    for reply in replies where !told.contains(reply.request.sender) {
      told.append(reply.request.sender)
      reject(reply.request, fault.isFull ? .diskFull : .diskFailed, into: &out)
    }
  }
}
