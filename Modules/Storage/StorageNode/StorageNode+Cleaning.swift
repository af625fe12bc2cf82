import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Cleaning: the last versions of a kept chunk are copied to the page file, so that its space comes back.
//
// Most kept chunks need none, since what was loaded together goes together. While the node is busy it cleans only to
// keep dead bytes below live ones. When it is quiet, it cleans every chunk of which a third is dead. A compressed
// image counts as a whole page here, because its copy is one.

/// A kept chunk that is being cleaned.
struct Cleaning: Sendable {
  var slot: UInt32
  /// Numbers in the page table that are still to be looked at, the next one last.
  var left: [UInt32]
}

extension StorageNode {
  /// Looks at the log without a load after which a node counts as quiet.
  private static var quietLooks: Int { 10 }

  /// Whether dead bytes in kept chunks are so many that cleaning goes before folding.
  private var isCleaningUrgent: Bool {
    let live = store.pages.kept.pages * store.pages.pageSize
    let dead = store.log.loads.keptCount * store.log.chunkSize - live
    return store.log.diskRoom == .enough && dead > max(live, 2 * Int(clamping: configuration.logLimit))
  }

  /// Chooses the kept chunk with the fewest live bytes, where cleaning it is due.
  ///
  /// - Parameter isFoldDue: a chunk of the log waits to be folded.
  mutating func beginCleaning(isFoldDue: Bool) {
    guard cleaning == nil, mayClean, store.log.loads.keptCount > 0, configuration.isCoalescing else { return }
    // With little room folding goes first: its discards may free whole chunks, while copying needs room.
    let isWelcome = store.log.diskRoom != .enough || store.log.loads.quietLooks >= Self.quietLooks
    guard isCleaningUrgent || !isFoldDue && isWelcome else { return }
    var sparsest: (slot: UInt32?, bytes: Int) = (nil, store.log.chunkSize * 2 / 3)
    for slot in 0..<UInt32(store.pages.kept.slotCount) where store.log.isKept(slot) {
      let bytes = store.pages.kept.pages(in: slot) * store.pages.pageSize
      if bytes < sparsest.bytes { sparsest = (slot, bytes) }
    }
    guard let slot = sparsest.slot else { return mayClean = false }
    cleaning = Cleaning(slot: slot, left: store.pages.kept.candidates(in: slot).reversed())
  }

  /// Stages the next versions of the chunk that is being cleaned.
  mutating func cleanStep() {
    // What waits for a job that has failed may be the removal of a page, which a copy would bring back.
    guard let current = cleaning, !store.pages.hasStaged, store.pages.flight == nil else { return }
    guard !current.left.isEmpty else {
      // Damaged versions stay until they are repaired: the chunk is tried again later.
      if store.pages.kept.bytes(in: current.slot) > 0 { mayClean = false }
      return cleaning = nil
    }
    attempt(.folding) { $0.stageCleaning(current) }
  }
  private mutating func stageCleaning(_ current: Cleaning) {
    var (left, budget) = (current.left[...], StorageNodeLimits.coalescePages)
    while budget > 0, let number = left.last {
      if let version = store.pages.table.contents(number), let place = version.record,
        store.pages.kept.slot(of: place) == current.slot
      {
        guard copyOut(version) else { break }
        budget -= 1
      }
      left.removeLast()
    }
    if !fetched.isLacking { cleaning?.left = Array(left) }
  }
  /// Stages the same version in the page file, unless it is lacking or damaged; false where the job is full.
  private mutating func copyOut(_ version: InstalledPage) -> Bool {
    do throws(StoreReadError) { _ = try readVersion(version.group, version.page, atOrBelow: version.lsn) } catch {
      if case .damaged = error, index(of: version.group) != nil {
        foundDamage(page: version.page, lsn: version.lsn, group: version.group)
      }
      return true
    }
    guard !fetched.isLacking else { return true }
    return page.withUnsafeBytes {
      store.stagePage(version.group, version.page, lsn: version.lsn, image: $0, pins: retention.pins)
    }
  }
}
