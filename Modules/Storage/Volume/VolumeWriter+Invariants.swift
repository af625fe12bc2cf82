import BorealisCore
import BorealisWire

extension VolumeWriter {
  /// The writer's current statistics.
  package var statistics: VolumeWriterStatistics {
    var s = counters
    s.evictions = pages.cache.evictions
    s.readsHedged = pages.segments.hedges
    s.cacheHits = pages.cacheHits
    s.cacheMisses = pages.cacheMisses
    s.pagesAhead = pages.pagesAhead
    s.waiters = waiters.count
    s.recordsInFlight = outstanding.count
    s.bytesInFlight = bytesInFlight
    s.readers = readers.count
    s.cachedPages = pages.cache.count
    s.groups = groups.count
    s.extents = catalog.mappedCount
    return s
  }

  /// Returns a description of each violated invariant, or an empty array if all hold.
  ///
  /// The cost grows with the number of records in flight, cached pages and extents.
  package func checkInvariants() -> [String] {
    var problems: [String] = []
    if !(minReadPoint <= vdl && vdl <= vcl) {
      problems.append("I2: PGMRPL \(minReadPoint) <= VDL \(vdl) <= VCL \(vcl) does not hold")
    }
    if lastRecord > allocationBound { problems.append("I5: LSN \(lastRecord) issued above \(allocationBound)") }
    if let lowest = pages.readPoints.lowest, lowest < minReadPoint {
      problems.append("I10: PGMRPL \(minReadPoint) has passed the read point \(lowest)")
    }
    for reader in readers where reader.lowest < minReadPoint {
      problems.append("I10: PGMRPL \(minReadPoint) has passed reader \(reader.peer) at \(reader.lowest)")
    }
    checkQueue(&problems)
    for group in groups {
      let name = group.configuration.group
      if group.pgcl > group.lastIssued { problems.append("\(name): PGCL \(group.pgcl) above the last LSN issued") }
      var set = MemberSet()
      for i in group.scls.indices where group.scls[i] >= group.pgcl { set.insert(MemberSet(member: i)) }
      // The PGCL never falls, but a membership change alters the members and the rule that define a write quorum. The
      // check therefore skips a group that is in a transition. It also skips a PGCL at or below `tail.current`, the
      // group's last record at or below the VDL, because earlier members may have made those records durable.
      if group.pgcl > .zero, group.tail.current < group.pgcl, !group.quorum.isWriteQuorum(set),
        group.configuration.pending == nil
      {
        problems.append("\(name): PGCL \(group.pgcl) without a write quorum: \(set)")
      }
      problems += group.checkBatches()
      if (group.open.isEmpty && group.queued == 0) != (group.lastSent == group.lastIssued) {
        problems.append("\(name): open batch and last LSN sent \(group.lastSent) do not agree")
      }
    }
    problems += pages.cache.checkInvariants(lastIssued: lastRecord)
    problems += pages.local.checkInvariants(head: vdl)
    problems += catalog.checkInvariants()
    if !waiters.isOrdered { problems.append("waiters are out of order") }
    if let lowest = waiters.lowest, lowest <= vdl {
      problems.append("a waiter for LSN \(lowest) was not woken at \(vdl)")
    }
    if unsealed != nil { problems.append("a record was left unsealed") }
    return problems
  }
  private func checkQueue(_ problems: inout [String]) {
    var bytes = 0
    var previous = vdl
    var isEndOfTransaction = false
    for i in 0..<outstanding.count {
      let record = outstanding[i]
      bytes += record.size
      if record.lsn <= previous { problems.append("queue: LSN \(record.lsn) after \(previous)") }
      // LSNs are consecutive, unless this writer leaves LSN gaps or mirrors the LSNs of a primary Region.
      if i > 0, record.lsn.value != previous.value + 1, configuration.gap == 0, !isMirroring {
        problems.append("queue: LSN \(record.lsn) after \(previous)")
      }
      previous = record.lsn
      isEndOfTransaction = record.isConsistencyPoint
      let isCovered = record.lsn <= groups[Int(record.group)].pgcl
      if i < coveredCount, !isCovered { problems.append("VCL \(vcl) covers LSN \(record.lsn), which has no quorum") }
      if i == coveredCount, isCovered {
        problems.append("VCL \(vcl) stops before LSN \(record.lsn), which has a quorum")
      }
      if i < coveredCount, record.isConsistencyPoint { problems.append("VDL \(vdl) stops before \(record.lsn)") }
    }
    if !outstanding.isEmpty, !isEndOfTransaction { problems.append("queue: the last record is no consistency point") }
    if bytes != bytesInFlight { problems.append("queue: \(bytes) bytes in flight, not \(bytesInFlight)") }
    if outstanding.isEmpty, vdl < lastRecord { problems.append("queue: empty, but VDL \(vdl) < \(lastRecord)") }
  }
}
