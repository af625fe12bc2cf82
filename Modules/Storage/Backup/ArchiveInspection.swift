import BorealisArchive
import BorealisBackupSink
import BorealisCore

// Reads and checks the backup metadata that cannot be derived from the names in a listing.
extension BackupHistory {
  /// Lists the history's objects, with the part lists of its base backups, which cost one request each.
  package func inventory() async throws(BackupError) -> ArchiveMap {
    var map = try await map()
    let lists = try await baseLists(map.allBases.map(\.name))
    // A list that garbage collection has deleted since the listing must not appear to be damaged.
    if lists.count < map.allBases.count { map = map.without(Set(map.names).subtracting(try await self.map().names)) }
    map.lists = Dictionary(lists) { first, _ in first }
    return map
  }
  /// Lists the history's objects, without the base backups that lack parts.
  package func wholeMap() async throws(BackupError) -> ArchiveMap { try await inventory().withoutIncompleteBases }
  /// Returns the plan that restores `position` without any object that is missing or known to be damaged.
  package func wholePlan(to position: ArchivePosition) async throws(BackupError) -> (ArchiveMap.Plan, BaseList)? {
    let listed = try await map()
    let map = listed.without(listed.recordedDamage)
    do throws(BackupError) { return try await plan(to: position, in: map, where: map.hasParts) } catch {
      guard error.code == .damaged else { throw error }
      return nil
    }
  }
  /// Returns the plan that restores `position` from the newest base backup whose part list is acceptable.
  func plan(
    to position: ArchivePosition, in listed: ArchiveMap, where accepts: (ArchiveBase, BaseList) -> Bool
  ) async throws(BackupError) -> (ArchiveMap.Plan, BaseList)? {
    var (map, failure): (ArchiveMap, BackupError?) = (listed, nil)
    while let plan = map.plan(to: position) {
      do throws(BackupError) {
        if let list: BaseList = try await document(plan.base.name), accepts(plan.base, list) { return (plan, list) }
      } catch {
        guard error.code == .damaged else { throw error }
        failure = failure ?? error
      }
      map = map.without([plan.base.name])
    }
    if let failure { throw failure }
    return nil
  }
  /// Reads the part lists of base backups, and omits those that are missing or damaged.
  package func baseLists(_ names: [String]) async throws(BackupError) -> [(String, BaseList)] {
    let lists = try await concurrentMap(names) { name async throws(BackupError) -> BaseList? in
      do throws(BackupError) { return try await document(name) } catch {
        guard error.code == .damaged else { throw error }
        return nil
      }
    }
    return zip(names, lists).compactMap { name, list in list.map { (name, $0) } }
  }
  /// Returns the names of the objects that garbage collection has announced for deletion in `listing`.
  func announcedNames(in listing: ArchiveMap) async throws(BackupError) -> [String] {
    var names: [String] = []
    for name in listing.names(in: ArchiveName.trash) {
      do throws(BackupError) { names += try await (document(name) as TrashList?)?.names ?? [] } catch {
        // A damaged announcement must not make the whole history unreadable. The next collection deletes it.
        guard error.code == .damaged else { throw error }
      }
    }
    return names
  }
  /// Reads the snapshots and holds in `listing`; the pin is nil for one that is damaged.
  ///
  /// The receipt of a snapshot takes the place of a missing entry.
  package func readPins(in listing: ArchiveMap) async throws(BackupError) -> [(name: String, pin: ArchivePin?)] {
    var found: [(name: String, pin: ArchivePin?)] = []
    let receipts: [SnapshotReceipt] = place.plantedBug == .vanishedSnapshotExpires ? [] : listing.receiptsWithoutEntry
    let snapshots: [String] = (Array(listing.names(in: ArchiveName.snapshots)) + receipts.map(\.entry)).sorted()
    for name in snapshots + listing.names(in: ArchiveName.holds) {
      if let receipt = receipts.first(where: { $0.entry == name }) {
        found.append((name, pin(from: receipt)))
        continue
      }
      do throws(BackupError) {
        if let pin: ArchivePin = try await document(name) { found.append((name, pin)) }
      } catch {
        guard error.code == .damaged else { throw error }
        found.append((name, nil))
      }
    }
    return found
  }
  /// Rewrites the history's manifest if it is missing or damaged, and returns whether it was rewritten.
  func repair(_ replacement: HistoryManifest) async throws(BackupError) -> Bool {
    let isMissing: Bool
    do throws(BackupError) {
      _ = try await manifest()
      return false
    } catch {
      guard error.code == .damaged else { throw error }
      isMissing = error.sinkError?.code == .notFound
    }
    do throws(BackupSinkError) {
      if !isMissing { try await place.sink.delete("histories/" + identifier) }
    } catch { throw BackupError(error, in: place.address) }
    try await writeManifestIfAbsent(replacement)
    return true
  }
}

extension BackupDestination {
  /// The free space of the destination, or nil if it is unknown or the destination has its own size limit.
  func freeBytes() async -> Int64? {
    sink.capacity == nil ? await sink.freeBytes() : nil
  }
}
