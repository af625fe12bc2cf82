import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisMetadataStore
import BorealisSystem
import BorealisVolume

// Operations on the volume of a secondary Region. Such a volume normally *mirrors* the primary's log: it stores the
// primary's records with their original LSNs, and can write its own only in LSN gaps. An ordinary recovery voids all
// LSNs up to VDL + LAL, which would include those of records that the primary has yet to send. A page of the volume,
// the `MirrorMark`, therefore tells recovery to void fewer. `gate` is set only if a Region has opened the volume. All
// methods block.
extension VolumeWriterHost {
  package func ownPage(_ page: PageID) throws(VolumeError) -> [UInt8] {
    try Inheritance.whole(page, size: pageSize) { page, buffer throws(VolumeError) in
      try driver.read(page, at: nil, into: buffer)
    }.bytes
  }
  /// Throws if a secondary Region's volume is opened outside that Region, because writes would make it diverge.
  func refuseSecondary() throws(VolumeError) {
    guard gate == nil, rawPagesInUse(of: RegionState.object, from: 0) != nil else { return }
    guard let state = try RegionState.load(ownPage), !state.isPrimary else { return }
    throw VolumeError(
      .invalidArgument, operation: "open",
      detail: "the volume belongs to '\(state.name)', a secondary Region of a global database",
      advice: "start it as that Region, or run `borealis global detach` to make it a standalone database")
  }

  /// Returns the number of LSNs that recovery must void according to the `MirrorMark`, or nil for the full LAL.
  func lsnsToVoid() throws(VolumeError) -> UInt64? {
    let next = driver.withWriter { $0.nextLSN }
    return try MirrorMark.load(ownPage)?.lsnsToVoid(vdl: vdl, next: next, allocationLimit: metadata.allocationLimit)
  }
  /// Records in the `MirrorMark` that mirroring has ended, after a recovery that voided the full LAL.
  ///
  /// This call must precede any other write. While the mark still says that the volume mirrors, the next recovery may
  /// void too few LSNs to cover such a write.
  func endMirroring() throws(VolumeError) {
    guard let gate else { return }
    if let ending = try MirrorMark.ending(at: vdl, pageSize: pageSize, ownPage) {
      try waitUntilStored(try commit(ending))
    }
    gate.voidsAll = true
  }

  /// Whether the volume takes its records from the log of a primary Region.
  package var isMirroring: Bool { driver.withWriter { $0.isMirroring } }

  /// Durably writes `bytes` at the start of a page that is not replicated between Regions.
  ///
  /// - Throws: The same errors as `commit`, or `.unavailable` if the volume mirrors a log and no LSN gap arrives before
  ///   the timeout.
  package func writeOwn(_ bytes: [UInt8], to page: PageID) throws(VolumeError) {
    do throws(VolumeError) { return try waitUntilStored(try write { $0.write(page, at: 0, bytes) }) } catch {
      guard isMirroring else { throw error }
    }
    // The volume is mirroring, so the write must wait for an LSN gap. That is unnecessary if the page already has these
    // bytes, which happens when the write of an earlier call was performed after that call had timed out.
    // An unreadable page is written too, because a write of the whole page ends its damage.
    guard (try? ownPage(page))?.starts(with: bytes) != true else {
      return try waitUntilStored(driver.withWriter { $0.lastRecord })
    }
    try gapWrite.submit(PageWrite(page, bytes)) { !hasEnded && !isFenced }
  }
}
