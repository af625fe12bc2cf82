import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// Deletes expired backup objects by performing the steps of an `ArchiveCollection` on a sink.
struct Collector {
  let history: BackupHistory
  /// The archiver runs of this volume.
  let runs: [UInt32]
  let progress: ArchiverProgress
  let context: ArchiverContext
  /// Receives the objects that the collection deletes, before it deletes the first of them.
  let willDelete: (Set<String>) -> Void
  let didFailToDelete: (String) -> Void

  /// Collects once, and returns the usable objects that are left.
  ///
  /// - Parameter recentListing: A recent listing, or nil to list the history again.
  @discardableResult
  func collect(
    upTo head: ArchivePosition, keeping kept: ArchiveCollection.Kept,
    from recentListing: BackupVerification.Listing? = nil
  ) async throws(BackupError) -> ArchiveMap {
    var collection = try await plan(upTo: head, keeping: kept, from: recentListing)
    // A collection reads the snapshots and holds twice, before and after its announcement. For the first read, the
    // snapshots and holds in `recentListing` suffice. The second read must be current, so that it finds every hold that
    // was stored before the announcement.
    var (knownPins, isDeleting) = (recentListing?.pins, false)
    // An object may be obsolete only because of a newer one that is still in the spool, so the spool's objects are
    // moved to the destination first. If that fails because the destination is full, the collection continues, because
    // the spooled objects need the space that the deletion frees.
    do throws(BackupError) { try await history.place.forward() } catch {
      guard error.sinkError?.code == .full else { throw error }
    }
    while let step = collection.next() {
      // The next writer's collector removes any announcements that a canceled collection leaves behind.
      guard !Task.isCancelled else { throw BackupError(.cluster, "the removal of expired backups was cancelled") }
      switch step {
      case .readPins:
        let found = if let known = knownPins.take() { known } else { try await pins() }
        collection.spare(found, now: context.expiryTime)
      case .announce(let name, let list):
        // The announcement bypasses the spool, because other processes must see it.
        try await BackupHistory(history.number, in: history.place.unspooled).write(name, list.encoded)
      case .delete(let name):
        if !isDeleting, collection.obsolete.contains(name) {
          isDeleting = true
          if let time = collection.givesUpBefore { await history.record(ArchiveName.shortening(before: time)) }
          willDelete(collection.obsolete)
        }
        do throws(BackupError) { try await history.delete(name) } catch {
          if collection.obsolete.contains(name) { didFailToDelete(name) }
          throw error
        }
      }
    }
    if !isDeleting { willDelete([]) }
    return collection.left
  }
  /// Returns the number of bytes that `collect` would delete with the same arguments.
  func freedBytes(upTo head: ArchivePosition, keeping kept: ArchiveCollection.Kept) async throws(BackupError) -> UInt64
  {
    var collection = try await plan(upTo: head, keeping: kept, from: nil)
    collection.spare(try await pins(), now: context.expiryTime)
    return collection.freedBytes
  }
  /// Returns the budget with which a collection of the window `since` a time frees `shortage` bytes.
  func budget(
    freeing shortage: UInt64, upTo head: ArchivePosition, since start: UInt64, from found: BackupVerification.Listing
  ) async -> UInt64 {
    let (runs, now, expiry) = (runs, SystemClock.wallClock, context.expiryTime)
    return await onThread {
      found.objects.budget(freeing: shortage) { budget in
        var collection: ArchiveCollection = ArchiveCollection(
          of: found.objects, upTo: head, keeping: .window(since: start, now: now, budget: budget), runs: runs,
          inProgress: found.basesInProgress, number: 0, unusable: found.unusable)
        collection.spare(found.pins ?? [], now: expiry)
        return collection.freedBytes
      }
    }
  }

  private func plan(
    upTo head: ArchivePosition, keeping kept: ArchiveCollection.Kept, from recentListing: BackupVerification.Listing?
  ) async throws(BackupError) -> ArchiveCollection {
    let number = UInt64.random(in: 0...UInt64.max)
    if let recentListing {
      return ArchiveCollection(
        of: recentListing.objects, upTo: head, keeping: kept, runs: runs, inProgress: recentListing.basesInProgress,
        number: number,
        unusable: recentListing.unusable)
    }
    // The parts of an unfinished base backup must be kept. A base backup can begin or end during the listing, so the
    // base backup in progress is noted both before and after it.
    let before = progress.baseInProgress
    var all = ArchiveMap(try await history.sizes())
    let bases = [before, progress.baseInProgress].compactMap(\.self)
    for (name, list) in try await history.baseLists(all.allBases.filter(\.isIncremental).map(\.name)) {
      all.lists[name] = list
    }
    let unusable = Set(all.allBases.map(\.name) + all.recordedDamage).subtracting(
      try await history.inventory().intact.names)
    return ArchiveCollection(
      of: all, upTo: head, keeping: kept, runs: runs, inProgress: bases, number: number, unusable: unusable)
  }
  private func pins() async throws(BackupError) -> [(name: String, pin: ArchivePin)] {
    var found: [(name: String, pin: ArchivePin)] = []
    for folder in [ArchiveName.snapshots, ArchiveName.holds] {
      found += try await history.pins(in: folder).map { (folder + $0.name, $0.pin) }
    }
    return found
  }
}

extension BackupHistory {
  /// Waits up to ten seconds until no deletion is announced, and returns false on timeout.
  func waitForCollection() async throws(BackupError) -> Bool {
    for _ in 0..<200 {
      if try await sizes(ArchiveName.trash).isEmpty { return true }
      try? await Task.sleep(for: .milliseconds(50))
    }
    return false
  }
}
