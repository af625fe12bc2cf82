import BorealisCore
import BorealisWire

// A promoted segment confirms an SCL to a writer or a recovery only when that SCL is in the journal.
//
// Release 0.4.0 and earlier ones take the SCL of a segment with an unfinished page copy from the journal alone. If that
// were below an acknowledged one, a recovery after a downgrade could void acknowledged commits.
//
// These facts do not raise `ProtocolState.barrier`, because under a constant load it would never be reached.
extension StorageNode {
  /// Whether `recordPromotedSCLs` has work.
  var hasSCLsToRecord: Bool { awaitsJournaledSCL && store.facts.isEmpty }

  /// Returns the highest SCL that the segment may confirm now.
  func confirmableSCL(_ i: Int) -> LSN {
    guard state.segments[i].isPromoted else { return state.segments[i].scl }
    return min(state.segments[i].scl, store.state.segment(state.segments[i].group)?.scl ?? .zero)
  }

  /// Queues the SCLs for the journal if an acknowledgement or a reply is waiting for one.
  mutating func recordPromotedSCLs() {
    guard hasSCLsToRecord else { return }
    awaitsJournaledSCL = false
    for i in state.segments.indices where confirmableSCL(i) < state.segments[i].scl { state.recordFacts(i, &store) }
  }
}
