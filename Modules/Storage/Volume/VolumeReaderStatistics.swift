import BorealisCore
import BorealisWire

/// The counters of a reader since it started, and its current replica lag.
package struct VolumeReaderStatistics: Sendable, Hashable {
  /// The number of times that the reader has attached.
  package var attaches: UInt64 = 0
  /// The number of times that the reader lost the stream and had to attach again.
  package var streamsLost: UInt64 = 0
  /// Records applied to pages in the cache.
  package var recordsApplied: UInt64 = 0
  /// Records queued for pages that were being fetched.
  package var recordsQueued: UInt64 = 0
  /// Records dropped because their pages were not cached.
  package var recordsDiscarded: UInt64 = 0
  /// Bytes of records received from the writer's stream.
  package var streamBytes: UInt64 = 0
  /// Messages dropped because they were malformed or unexpected.
  package var messagesDropped: UInt64 = 0
  /// Page reads served from the cache.
  package var cacheHits: UInt64 = 0
  /// Page reads that went to storage.
  package var cacheMisses: UInt64 = 0
  /// Pages prefetched for sequential scans.
  package var pagesAhead: UInt64 = 0
  /// Pages in the cache at the moment.
  package var cachedPages = 0
  /// Bytes of stream messages kept at the moment.
  package var bufferedBytes = 0
  /// The number of LSNs between the applied VDL and the latest VDL received from the writer.
  package var lagRecords: UInt64 = 0
  /// The commit time of the last mini-transaction applied, in nanoseconds since 1970.
  package var lastTimestamp: UInt64 = 0

  /// Creates statistics in which all values are zero.
  package init() {}
}

extension VolumeReader {
  /// The reader's current statistics.
  package var statistics: VolumeReaderStatistics {
    var s = counters
    s.cacheHits = pages.cacheHits
    s.cacheMisses = pages.cacheMisses
    s.pagesAhead = pages.pagesAhead
    s.cachedPages = pages.cache.count
    s.bufferedBytes = buffer.bytes
    s.lagRecords = knownVDL.value - min(appliedVDL, knownVDL).value
    return s
  }
  /// Returns a description of each violated invariant, or an empty array if all hold.
  package func checkInvariants() -> [String] {
    var problems = buffer.checkInvariants() + catalog.checkInvariants()
    if pointRuns.count > pages.segments.runs.count { problems.append("reads wait for a run that is not in flight") }
    if appliedVDL > knownVDL { problems.append("I8: applied \(appliedVDL) above the known VDL \(knownVDL)") }
    if !lastAppliedIsConsistencyPoint { problems.append("I8: applied \(appliedVDL) is inside a mini-transaction") }
    problems += pages.cache.checkInvariants(lastIssued: appliedVDL)
    problems += pages.local.checkInvariants(head: appliedVDL)
    // A group's tail is the LSN of its last record that the reader has applied. Tails are checked only while the reader
    // is attached. If the reader lost the stream while it was applying a mini-transaction, a tail can exceed the
    // applied VDL until the reader attaches again.
    for group in groups where phase == .attached && group.tail.current > appliedVDL {
      problems.append("I8: the tail of \(group.configuration.group) is above the applied VDL")
    }
    return problems
  }
}
