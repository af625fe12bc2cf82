import BorealisCore
import BorealisStorageNode

extension StorageNodeConfiguration {
  /// Draws each size limit of a node independently, so that a small volume crosses all of them.
  ///
  /// The page size, the chunk size, `logLimit` and the intervals must already be set, and stay unchanged, because they
  /// depend on the workload. `linksMax` and `segmentsMax` stay too, because a volume that exceeds them is invalid.
  package mutating func drawLimits(using chance: inout DeterministicGenerator) {
    func draw(_ value: inout Int, _ least: Int, _ most: Int) { chance.drawLimit(&value, least, most) }
    let record: Int = pageSize + 128

    draw(&indexMemory, 0, 4 * chunkSize)
    draw(&busyBytes, 0, chunkSize)
    draw(&baselinePages, 1, 64)
    draw(&changesPerVersion, 16, 256)

    // Replies to peers and to readers
    draw(&limits.pullBytes, 1, 32 * record)
    draw(&limits.pullRecords, 1, 256)
    draw(&limits.baselineBytes, 1, 32 * record)
    draw(&limits.comparedPagesFactor, 1, 16)
    draw(&limits.readRunPages, 1, 16)
    draw(&limits.readRunBytes, 1, 16 * pageSize)
    draw(&limits.repliesMax, 1, 16)
    draw(&limits.catchUpsMax, 1, 4)
    draw(&limits.copiesMax, 1, 4)
    draw(&limits.holdsMax, 1, 4)

    // Reads from the disk
    draw(&limits.fetchedBytes, 1, 16 * record)
    draw(&limits.smallJobBytes, 0, 16 * record)
    // With fewer, a burst of reads needs more retries than fit in the timeout of a read.
    draw(&limits.waitingReadsMax, 8, 32)
    draw(&limits.recordsTogether, 0, 8)
    draw(&limits.bytesTogether, 1, 16 * record)
    var gap: Int = Int(limits.gapTogether)
    draw(&gap, 0, chunkSize)
    limits.gapTogether = UInt64(gap)
    draw(&limits.scanWindowBytes, 1, chunkSize)
    draw(&limits.entriesKept, 0, 64)

    // Coalescing
    draw(&limits.coalescePages, 1, 16)
    draw(&limits.urgentCoalesceFactor, 1, 4)
    draw(&limits.journalOnlyPages, 1, 16)
    draw(&limits.skippedPagesMax, 1, 32)
    draw(&limits.recordsPerPage, 1, 16)
    draw(&limits.strayRecords, 1, 64)
    draw(&limits.coalescingCreditMax, 1, 256)
    draw(&limits.idleBytes, 0, chunkSize)
    draw(&limits.stagedBytesMax, 1, 16 * record)
    draw(&limits.recountRecords, 1, 256)
    var (counted, busy): (Int, Int) = (limits.countedPagesMax, limits.busyPagesMax)
    draw(&counted, 1, 64)
    draw(&busy, 1, 16)
    // I19 holds only while these two exceed the number of pages that need further versions, so none may need one.
    if changesPerVersion >= 256 { (limits.countedPagesMax, limits.busyPagesMax) = (counted, busy) }

    // The journal and disk space
    draw(&limits.journalLimit, 0, 64 << 10)
    draw(&limits.pagesPerStep, 1, 32)
    draw(&limits.slotsPerStep, 1, 64)
    draw(&limits.releasesMax, 1, 4)
    draw(&limits.freedBytesMin, 1, 16 * record)
    draw(&limits.releasedRunBytes, 1, 8 * record)
    draw(&limits.releasedRunsMax, 1, 8)
    draw(&limits.zeroingBytes, 512, chunkSize)

    // Scrubbing and repair
    draw(&limits.damagesMax, 1, 32)
    draw(&limits.repairsPerTick, 1, 8)
    draw(&limits.scrubsPerTick, 1, 16)
    draw(&limits.prunesPerTick, 1, 64)
    draw(&limits.scrubStepBytes, 1, 32 * record)
  }
}

extension DeterministicGenerator {
  /// Keeps the value in half of the draws, and otherwise takes `least` or a value that is uniform in its logarithm.
  fileprivate mutating func drawLimit(_ value: inout Int, _ least: Int, _ most: Int) {
    let (kind, scale, fraction) = (below(8), next(), next())
    guard kind >= 4 else { return }
    let span: Int = max(0, most - least)
    let bits: UInt64 = scale % UInt64(Int.bitWidth - span.leadingZeroBitCount + 1)
    value = kind == 4 ? least : least + min(span, Int(fraction % (1 << bits)))
  }
}
