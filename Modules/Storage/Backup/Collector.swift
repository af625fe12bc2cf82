import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// Performs the steps of an `ArchiveCollection` in a sink.
struct Collector {
  let history: BackupHistory
  /// The runs of this volume.
  let runs: [UInt32]
  /// What the names of the parts begin with, where a base is being written.
  let underWay: @Sendable () async -> String?

  /// Collects once; gives what is left.
  func collect(upTo head: ArchivePosition, keeping kept: ArchiveCollection.Kept) async throws(BackupError) -> ArchiveMap
  {
    var collection = try await plan(upTo: head, keeping: kept)
    // What takes the place of the deleted objects leaves a spool first, unless it waits for their room.
    do throws(BackupError) { try await history.place.forward() } catch {
      guard error.sinkError?.code == .full else { throw error }
    }
    while let step = collection.next() {
      // The next writer's collector ends the announcements of this one.
      guard !Task.isCancelled else { throw BackupError(.cluster, "the removal of expired backups was cancelled") }
      switch step {
      case .readPins: collection.spare(try await pins(), now: SystemClock.wallClock)
      case .announce(let name, let list):
        // Other processes do not look into a spool.
        try await BackupHistory(history.number, in: history.place.unspooled).write(name, list.encoded)
      case .delete(let name): try await history.delete(name)
      }
    }
    return collection.left
  }
  /// The bytes that such a collection would delete.
  func freedBytes(upTo head: ArchivePosition, keeping kept: ArchiveCollection.Kept) async throws(BackupError) -> UInt64
  {
    var collection = try await plan(upTo: head, keeping: kept)
    collection.spare(try await pins(), now: SystemClock.wallClock)
    return collection.freedBytes
  }

  private func plan(upTo head: ArchivePosition, keeping kept: ArchiveCollection.Kept) async throws(BackupError)
    -> ArchiveCollection
  {
    let before = await underWay()
    let all = ArchiveMap(try await history.sizes())
    return ArchiveCollection(
      of: all, upTo: head, keeping: kept, runs: runs, underWay: [before, await underWay()].compactMap(\.self),
      number: .random(in: 0...UInt64.max))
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
  /// Waits up to ten seconds until no collector has announced anything; whether that came to be so.
  func isSettled() async throws(BackupError) -> Bool {
    for _ in 0..<200 {
      if try await sizes(ArchiveName.trash).isEmpty { return true }
      try? await Task.sleep(for: .milliseconds(50))
    }
    return false
  }
}
