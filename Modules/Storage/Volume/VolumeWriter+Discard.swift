import BorealisCore
import BorealisWire

extension VolumeWriter {
  /// Discards one extent of an object that is being deleted; call it repeatedly until it returns nil.
  ///
  /// The extent's pages then read as zeros, and its space is reused once no read point can need it. Each call is a
  /// separate mini-transaction. A write to the object between the calls allocates extents for it again.
  ///
  /// - Returns: The LSN of the consistency point, or nil if no extent is left.
  /// - Throws: The same errors as `commit`.
  package mutating func discardExtent(
    of object: ObjectID, timestamp: UInt64, now: Instant, into e: inout VolumeEffects
  ) throws(VolumeError) -> LSN? {
    try discardExtent(of: object, within: 0..<UInt64.max, timestamp: timestamp, now: now, into: &e)
  }
  /// Discards one of the object's extents that lie entirely within `pages`, or returns nil if there is none.
  package mutating func discardExtent(
    of object: ObjectID, within pages: Range<UInt64>, timestamp: UInt64, now: Instant, into e: inout VolumeEffects
  ) throws(VolumeError) -> LSN? {
    try checkUsable("discard")
    try checkIsNotMirroring("discard")
    guard object != .catalog else {
      throw VolumeError(.invalidArgument, operation: "discard", detail: "object 0 is reserved for the volume catalog")
    }
    var next = catalog.firstEntry(of: object)
    while let number = next {
      let extent = extent(of: PageID(object: object, index: catalog.firstPage(ofEntry: number)))
      if catalog.entries[number].state == .live, extent.clamped(to: pages) == extent { break }
      let following = catalog.entries[number].nextOfObject
      next = following == 0 ? nil : Int(following) - 1
    }
    guard let number = next else { return nil }
    let entry = catalog.entries[number]
    let records = Int(entry.touched) + 1
    let entryBytes = wholePages ? configuration.pageSize : VolumeCatalog.entrySize + RecordPayload.rangeOverhead
    try checkLimits(records: records, bytes: records * RecordHeader.encodedSize + entryBytes)
    for page in 0..<UInt64(entry.touched) {
      let address = PageID(object: object, index: catalog.firstPage(ofEntry: number) + page)
      emitDiscard(address, entry: number, now: now, into: &e)
    }
    // `markDying` needs the LSN of the record that frees the extent. That is `nextLSN`, because `emitEntry` logs this
    // record next.
    catalog.markDying(number, at: nextLSN)
    emitEntry(number, now: now, into: &e)
    finishTransaction(timestamp: timestamp, now: now, into: &e)
    counters.commits += 1
    return lastRecord
  }
}
