import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// A kept chunk that is being cleaned.
private struct Cleaning: Sendable {
  var slot: UInt32
  /// The entries of `PageTable` whose versions may be in the chunk.
  let candidates: [UInt32]
  /// The number of candidates that have been processed.
  var position = 0
}

/// Reclaims slots of the log file that hold many superseded (dead) page versions.
///
/// It copies the live versions of a kept chunk (`LogStore+Loads`) or a pack (`NodeStore+Packs`) to the pack that is
/// currently being filled. The old slot is then free. In this file, "kept chunk" and "chunk" also cover packs.
///
/// Only a chunk of which more than a third is dead is cleaned. Cleaning normally waits until no coalescing is due and
/// the node is idle or short of disk space. It does not wait if the disk has enough space and the dead bytes of all
/// kept chunks exceed both their live bytes and half of the log's size limit. Either way, `CoalescingPace` limits it as
/// it limits coalescing.
///
/// If the disk is nearly full, a read point is pinned or packs are disabled, the copies go to the page file instead,
/// which stores them uncompressed. In the rules above, each live version then counts with the size of a whole page. The
/// page file can reuse freed space at once, and staging to a pack would not keep the older versions that a pin needs.
struct ChunkCleaner: Sendable {
  private var cleaning: Cleaning?
  /// Whether a kept chunk may be worth cleaning.
  ///
  /// It becomes false when no chunk qualifies, a job fails or a chunk cannot be emptied. The node calls `resume` when
  /// it next checks its free disk space.
  private var mayClean: Bool = true

  var isCleaning: Bool { cleaning != nil }

  /// Abandons the current chunk after a failed job, and selects no other until `resume` is called.
  mutating func suspend() { (cleaning, mayClean) = (nil, false) }
  mutating func resume() { mayClean = true }

  private func cleansToPacks(_ state: ProtocolState, _ store: borrowing NodeStore) -> Bool {
    store.usesPacks && state.retention.pins.isEmpty
  }

  /// Whether kept chunks have so many dead bytes that cleaning takes priority over coalescing.
  private func isCleaningUrgent(_ state: ProtocolState, _ store: borrowing NodeStore) -> Bool {
    let live = cleansToPacks(state, store) ? store.pages.kept.bytes : store.pages.kept.pages * store.pages.pageSize
    let dead = store.log.loads.keptCount * store.log.chunkSize - live
    return store.log.freeSpace == .enough && dead > max(live, Int(clamping: state.configuration.logLimit / 2))
  }

  /// Selects the kept chunk with the fewest live bytes, if cleaning is due.
  ///
  /// - Parameter isCoalescingDue: Whether a log chunk is waiting to be coalesced.
  mutating func beginCleaning(isCoalescingDue: Bool, _ state: ProtocolState, _ store: borrowing NodeStore) {
    guard cleaning == nil, mayClean, store.log.loads.keptCount > 0, state.configuration.isCoalescing else { return }
    // On a nearly full disk, coalescing goes first, because applying discard records may free whole chunks, whereas
    // cleaning first needs more space for its copies.
    let isIdleOrShortOfSpace = store.log.freeSpace != .enough || store.log.isQuiet
    guard isCleaningUrgent(state, store) || !isCoalescingDue && isIdleOrShortOfSpace else { return }
    var sparsest: (slot: UInt32?, bytes: Int) = (nil, store.log.chunkSize * 2 / 3)
    for slot in 0..<UInt32(store.pages.kept.slotCount) where store.log.isKept(slot) && slot != store.pack.slot {
      let bytes =
        cleansToPacks(state, store)
        ? store.pages.kept.bytes(in: slot) : store.pages.kept.pages(in: slot) * store.pages.pageSize
      if bytes < sparsest.bytes { sparsest = (slot, bytes) }
    }
    guard let slot = sparsest.slot else { return mayClean = false }
    cleaning = Cleaning(slot: slot, candidates: store.pages.kept.candidates(in: slot))
  }

  /// Stages the next versions of the chunk that is being cleaned.
  mutating func step(_ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    guard let current = cleaning, store.pages.flight == nil else { return }
    guard current.position < current.candidates.count else {
      guard !store.pages.hasStaged else { return }
      // Corrupt versions stay in the chunk until they are repaired. If any version remains, cleaning therefore pauses,
      // so that the same chunk is not selected again immediately.
      if store.pages.kept.bytes(in: current.slot) > 0 { mayClean = false }
      return cleaning = nil
    }
    reader.attempt(.coalescing, &store) { store, reader in stageCleaning(current, state, &store, &reader) }
  }
  private mutating func stageCleaning(
    _ current: Cleaning, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    var (position, budget) = (current.position, state.configuration.limits.coalescePages)
    while budget > 0, position < current.candidates.count {
      let number = current.candidates[position]
      // Skip a version whose removal is already staged, because its copy would survive that removal.
      if let version = store.pages.table.contents(number), let place = version.record,
        store.pages.kept.slot(of: place) == current.slot, !store.pages.freeing.contains(number)
      {
        guard copyOut(version, state, &store, &reader) else { break }
        budget -= 1
      }
      position += 1
    }
    // If data must first be fetched from the disk (`isLacking`), the same candidates are processed again afterwards.
    if !reader.isLacking { cleaning?.position = position }
  }
  /// Stages a copy of a version, unless it is unreadable or still has to be read from the disk; returns false if the
  /// job is full.
  private func copyOut(
    _ version: InstalledPage, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Bool {
    let isPacked = cleansToPacks(state, store) && store.preparePack()
    do throws(StoreReadError) {
      if isPacked {
        try reader.readImageRecord(of: version, store)
      } else {
        _ = try reader.readVersion(version.group, version.page, atOrBelow: version.lsn, store)
      }
    } catch {
      // The unread version stays in place, which keeps its slot from being freed.
      if case .damaged = error, state.index(of: version.group) != nil {
        reader.damages.foundDamage(page: version.page, lsn: version.lsn, group: version.group, store)
      }
      return true
    }
    guard !reader.isLacking else { return true }
    if isPacked { return store.stagePacked(reader.record, version.group, version.page, lsn: version.lsn) }
    return reader.page.withUnsafeBytes {
      store.stagePage(version.group, version.page, lsn: version.lsn, image: $0, pins: state.retention.pins)
    }
  }
}
