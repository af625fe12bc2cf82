import BorealisCore
import BorealisStorageBackend
import BorealisWire

extension StorageNode {
  /// Returns a description of each violated invariant.
  ///
  /// Invariants with an I are those of the volume protocol, and those with an N are specific to the node.
  ///
  /// - I2: The epochs in memory are not below those in the journal, and no SCL is below an acknowledged value.
  /// - I4: Neither an SCL nor the known VDL is in a truncation range.
  /// - N1: The GC point is at or below the SCL, except during a page copy.
  /// - N2: The *islands*, which are runs of linked records that a gap separates from the SCL, are above the SCL and in
  ///   order. The first record of each has a higher LSN than the record to which it links back.
  /// - N3: No acknowledgements go to a writer whose volume epoch is below the one that the node has promised.
  /// - N4: The count of staged bytes equals the size of the staged batches.
  /// - N5: The segments are ordered by group, and the node is a member of each segment's group, unless that group is in
  ///   a transition.
  /// - N6: The structures of the store are consistent.
  package func checkInvariants() -> [String] {
    var wrong = store.checkInvariants()
    let durable = store.state
    if state.volumeEpoch < durable.volumeEpoch, configuration.plantedBug != .forgetEpochOnRestart {
      wrong.append("I2: volume epoch \(state.volumeEpoch) is behind the journal's \(durable.volumeEpoch)")
    }
    if state.truncation.epoch < durable.truncation.epoch, configuration.plantedBug != .forgetTruncationOnRestart {
      wrong.append("I2: truncation list \(state.truncation.epoch) is behind the journal's \(durable.truncation.epoch)")
    }
    if state.truncation.isVoid(state.knownVDL) { wrong.append("I4: known VDL \(state.knownVDL) is void") }
    wrong += appends.checkInvariants()
    for i in state.segments.indices {
      let s = state.segments[i]
      if state.truncation.isVoid(s.scl) { wrong.append("I4: SCL \(s.scl) of \(s.group) is void") }
      if s.scl < s.acked { wrong.append("I2: SCL \(s.scl) of \(s.group) is below \(s.acked), which was acked") }
      if s.gcPoint > s.scl, !s.isHydrating { wrong.append("N1: gcPoint \(s.gcPoint) of \(s.group) above \(s.scl)") }
      var last = s.scl
      for island in s.chain.islands {
        if island.first <= last || island.last < island.first || island.after >= island.first {
          wrong.append("N2: island \(island) of \(s.group), SCL \(s.scl)")
        }
        last = island.first
      }
      if let writer = s.writer, s.writerEpoch < state.volumeEpoch, configuration.plantedBug != .acceptStaleEpoch {
        wrong.append("N3: \(s.group) acks to \(writer) of epoch \(s.writerEpoch), promised \(state.volumeEpoch)")
      }
      if i > 0, state.segments[i - 1].group >= s.group { wrong.append("N5: segments out of order") }
      if s.configuration.index(of: id) == nil, s.configuration.pending == nil {
        wrong.append("N5: \(id) is no member of \(s.group)")
      }
    }
    return wrong
  }

  /// Verifies that the back-links of each segment form a chain from its GC point to its SCL (N7).
  ///
  /// A segment is skipped during a page copy (`isHydrating`), when its GC point may be above its SCL. The index entries
  /// of the whole chain are read synchronously, so use this only in tests.
  package mutating func checkChains() throws(StorageBackendError) -> [String] {
    var wrong: [String] = []
    var synchronous = FetchedBytes(budget: 0)
    for i in state.segments.indices where !state.segments[i].isHydrating {
      reader.entries.removeAll(keepingCapacity: true)
      try store.log.records(
        of: state.segments[i].group, after: state.segments[i].gcPoint, through: state.segments[i].scl, limit: .max,
        into: &reader.entries, from: &synchronous)
      var at = state.segments[i].gcPoint
      for entry in reader.entries where !state.truncation.isVoid(entry.lsn) {
        if entry.previousInGroup != at {
          wrong.append("N7: \(state.segments[i].group): \(entry.lsn) links to \(entry.previousInGroup), not to \(at)")
        }
        at = entry.lsn
      }
      if at != state.segments[i].scl {
        wrong.append("N7: \(state.segments[i].group): chain ends at \(at), SCL \(state.segments[i].scl)")
      }
    }
    return wrong
  }
}
