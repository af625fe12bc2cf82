import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Cleaning reclaims slots of the log file that hold mostly superseded (dead) page versions. It copies the live versions
// of a kept chunk (`LogStore+Loads`) or a pack (`NodeStore+Packs`) to the open pack, which frees the slot.
//
// While the node is busy, it cleans only to keep the dead bytes below the live ones. When it is idle, it cleans every
// chunk of which a third is dead. On a nearly full disk the copies go to the page file, so a compressed image then
// counts as a whole page.

/// A kept chunk that is being cleaned.
struct Cleaning: Sendable {
  var slot: UInt32
  /// The page table slots whose versions may be in the chunk.
  let candidates: [UInt32]
  /// The number of candidates that have been processed.
  var position = 0
}

extension StorageNode {
  private var cleansToPacks: Bool { store.usesPacks && retention.pins.isEmpty }

  /// Whether kept chunks have so many dead bytes that cleaning takes priority over coalescing.
  private var isCleaningUrgent: Bool {
    let live = cleansToPacks ? store.pages.kept.bytes : store.pages.kept.pages * store.pages.pageSize
    let dead = store.log.loads.keptCount * store.log.chunkSize - live
    return store.log.freeSpace == .enough && dead > max(live, Int(clamping: configuration.logLimit / 2))
  }

  /// Selects the kept chunk with the fewest live bytes, if cleaning is due.
  ///
  /// - Parameter isFoldDue: Whether a log chunk is waiting to be coalesced.
  mutating func beginCleaning(isCoalescingDue: Bool) {
    guard cleaning == nil, mayClean, store.log.loads.keptCount > 0, configuration.isCoalescing else { return }
    // On a nearly full disk, coalescing goes first, because discards may free whole chunks while copying needs space.
    let isWelcome = store.log.freeSpace != .enough || store.log.isQuiet
    guard isCleaningUrgent || !isCoalescingDue && isWelcome else { return }
    var sparsest: (slot: UInt32?, bytes: Int) = (nil, store.log.chunkSize * 2 / 3)
    for slot in 0..<UInt32(store.pages.kept.slotCount) where store.log.isKept(slot) && slot != store.pack.slot {
      let bytes =
        cleansToPacks ? store.pages.kept.bytes(in: slot) : store.pages.kept.pages(in: slot) * store.pages.pageSize
      if bytes < sparsest.bytes { sparsest = (slot, bytes) }
    }
    guard let slot = sparsest.slot else { return mayClean = false }
    cleaning = Cleaning(slot: slot, candidates: store.pages.kept.candidates(in: slot))
  }

  /// Stages the next versions of the chunk that is being cleaned.
  mutating func cleanStep() {
    guard let current = cleaning, store.pages.flight == nil else { return }
    guard current.position < current.candidates.count else {
      guard !store.pages.hasStaged else { return }
      // Corrupt versions stay in the chunk until they are repaired, so cleaning is retried later.
      if store.pages.kept.bytes(in: current.slot) > 0 { mayClean = false }
      return cleaning = nil
    }
    attempt(.folding) { $0.stageCleaning(current) }
  }
  private mutating func stageCleaning(_ current: Cleaning) {
    var (position, budget) = (current.position, StorageNodeLimits.coalescePages)
    while budget > 0, position < current.candidates.count {
      let number = current.candidates[position]
      // A copy of a version whose removal is staged would bring it back.
      if let version = store.pages.table.contents(number), let place = version.record,
        store.pages.kept.slot(of: place) == current.slot, !store.pages.freeing.contains(number)
      {
        guard copyOut(version) else { break }
        budget -= 1
      }
      position += 1
    }
    if !fetched.isLacking { cleaning?.position = position }
  }
  /// Stages a copy of a version, unless it is unreadable or has yet to be fetched; returns false if the job is full.
  private mutating func copyOut(_ version: InstalledPage) -> Bool {
    let isPacked = cleansToPacks && store.preparePack()
    do throws(StoreReadError) {
      if isPacked {
        try store.pages.readRecord(of: version, into: &record, from: &fetched)
      } else {
        _ = try readVersion(version.group, version.page, atOrBelow: version.lsn)
      }
    } catch {
      if case .damaged = error, index(of: version.group) != nil {
        foundDamage(page: version.page, lsn: version.lsn, group: version.group)
      }
      return true
    }
    guard !fetched.isLacking else { return true }
    if isPacked { return store.stagePacked(record, version.group, version.page, lsn: version.lsn) }
    return page.withUnsafeBytes {
      store.stagePage(version.group, version.page, lsn: version.lsn, image: $0, pins: retention.pins)
    }
  }
}
