public import BorealisCore
import BorealisWire

/// The last record when the nodes' logs had been given so many bytes.
struct LogMark: Sendable {
  var last: LSN
  var bytes: UInt64
}

extension VolumeWriter {
  /// What a record takes of a node's log besides its own bytes: its place in the chunk's index
  /// (Documentation/Internals/Formats-Node.md).
  static var logBytesOfRecord: UInt64 { 66 }
  /// What a batch takes: the head of its flush, and the rest of the last sector.
  static var logBytesOfBatch: UInt64 { 64 + 511 }

  /// The current VDL as a read point, held back from garbage collection until it is closed.
  ///
  /// It is given up when the nodes' logs have taken `readPointBytesMax` since: reads there fail with `.readPointTooOld`
  /// then.
  public mutating func openReadPoint() -> LSN {
    pages.readPoints.open(vdl)
    return vdl
  }
  /// Gives a read point back.
  public mutating func closeReadPoint(_ lsn: LSN) {
    pages.readPoints.close(lsn)
    updateMinReadPoint()
  }
  /// The oldest read point that somebody uses on any instance, also where it was given up; VDL where there is none.
  ///
  /// It holds nothing back. Who can choose when to overwrite or discard pages waits for it, so that long reads go on.
  package var oldestReadPoint: LSN {
    let own = min(pages.readPoints.lowest ?? vdl, pages.readPoints.lowestLapsed ?? vdl)
    return (readers + lapsedReaders).reduce(own) { min($0, $1.lowest) }
  }
  mutating func updateMinReadPoint() {
    var lowest = vdl
    if let own = pages.readPoints.lowest { lowest = min(lowest, own) }
    for reader in readers { lowest = min(lowest, reader.lowest) }
    if let hold = tap.archive.hold { lowest = min(lowest, hold) }
    if let hold = tap.regions.hold { lowest = min(lowest, hold) }
    ensure(lowest >= minReadPoint, "the storage nodes were allowed to collect a read point that is in use")
    guard lowest > minReadPoint else { return }
    minReadPoint = lowest
    catalog.purge(upTo: lowest)
  }

  /// Gives up read points that too much was written after.
  ///
  /// The nodes can fold nothing above the lowest one; when their logs are full they take nothing more, and every commit
  /// would wait for whoever holds the read point, who may be waiting for a commit himself.
  mutating func expireReadPoints(into e: inout VolumeEffects) {
    let most = configuration.readPointBytesMax
    if marks.last.map({ logBytes - $0.bytes >= most / 16 }) ?? true {
      marks.append(LogMark(last: lastRecord, bytes: logBytes))
    }
    var bound = LSN.zero
    // Behind a read point between two marks there may be all that came after the first one.
    while marks.count > 1, logBytes - marks[0].bytes >= most {
      bound = min(marks[1].last, vdl)
      // Once that is durable, what is held before it has to go, too.
      if marks[1].last > vdl { break }
      marks.removeFirst()
    }
    if let hold = tap.archive.hold, hold < bound || !troubles.isEmpty { tap.archive.hold = nil }
    if let hold = tap.regions.hold, hold < bound || !troubles.isEmpty { tap.regions.hold = nil }
    expiredBelow = max(expiredBelow, bound)
    guard minReadPoint < bound else { return }
    if pages.readPoints.removeAll(below: bound) { e.events.append(.readPointsExpired(below: bound)) }
    while let i = readers.firstIndex(where: { $0.lowest < bound }) { endRegistration(i, into: &e) }
  }
}
