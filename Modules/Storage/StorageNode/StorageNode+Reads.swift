import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Finds the segment for a page request and the lowest read point that it can serve; `ReadServer` sends the pages.

extension StorageNode {
  mutating func receiveReadPage(
    _ header: MessageHeader, request: UInt64, _ id: PageID, at readPoint: LSN, requiredSCL: LSN,
    into out: inout [Outgoing]
  ) {
    guard let i = segment(for: header, request: request, into: &out) else { return }
    let reason = server.serve(
      header, request: request, i, id, at: readPoint, requiredSCL: requiredSCL,
      floor: max(state.segments[i].minReadPoint, state.segments[i].gcPoint), state, &store, &reader, into: &out)
    if let reason { reject(header, request: request, reason, into: &out) }
  }

  /// Serves a page to a peer whose own copy is corrupt.
  mutating func receiveFetchPage(
    _ header: MessageHeader, request: UInt64, _ id: PageID, at readPoint: LSN, into out: inout [Outgoing]
  ) {
    guard let i = state.index(of: header.group) else {
      reject(header, request: request, .noSuchSegment, into: &out)
      return
    }
    // The peer's read point is normally the LSN of a record of this group, so this segment's SCL must have reached it.
    // A pinned read point may lie above the group's last record, where the SCL would never reach it, so no minimum SCL
    // is required for a pinned read point.
    let required = state.retention.pins.contains(readPoint) ? LSN.zero : readPoint
    // The peer may need the page at an LSN below PGMRPL, which advances with the whole volume and can pass the group's
    // last record. The request is therefore checked against the GC point instead of PGMRPL.
    let reason = server.serve(
      header, request: request, i, id, at: readPoint, requiredSCL: required, floor: state.segments[i].gcPoint, state,
      &store, &reader, into: &out)
    if let reason { reject(header, request: request, reason, into: &out) }
  }

  /// Serves consecutive pages with one reply, as sequential scans request them.
  mutating func receiveReadPages(
    _ header: MessageHeader, request: UInt64, _ first: PageID, count: Int, at readPoint: LSN, requiredSCL: LSN,
    into out: inout [Outgoing]
  ) {
    guard let i = segment(for: header, request: request, into: &out) else { return }
    let floor = max(state.segments[i].minReadPoint, state.segments[i].gcPoint)
    if let reason = server.refusal(header, i, at: readPoint, requiredSCL: requiredSCL, floor: floor, state) {
      reject(header, request: request, reason, into: &out)
      return
    }
    guard count > 0, first.index <= .max - UInt64(configuration.limits.readRunPages) else {
      counters.messagesMalformed += 1
      return
    }
    let fitting = max(1, configuration.limits.readRunBytes / configuration.pageSize)
    let most = min(count, fitting, configuration.limits.readRunPages)
    let reason = server.sendRun(
      header, request: request, i, first, most, at: readPoint, state, &store, &reader, into: &out)
    if let reason { reject(header, request: request, reason, into: &out) }
  }
}
