import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// What the readers of one destination in this process have found.
struct DestinationFindings: Sendable {
  /// The names of the records that the destination has not accepted, by history.
  var unstored: [UInt64: Set<String>] = [:]
  /// The number of damaged objects that have been recorded, which tells an archiver to verify its backup now.
  var count: Int = 0
}

// A history records its damaged objects and its scrubs in the names of small objects, so that every process learns of
// them from a listing. All reads and all decoding pass through this file's `recordDamage` when they fail.
extension BackupHistory {
  private static let recordContents: [UInt8] = [1]

  /// The records that only this process knows of, because the destination is read-only, full or unreachable.
  var unstoredRecords: [String] { place.findings.withLock { $0.unstored[number] ?? [] }.sorted() }

  /// Stores a record; if that fails, this process still lists it, and tries again with the next record.
  package func record(_ name: String) async {
    place.findings.withLock { _ = $0.unstored[number, default: []].insert(name) }
    await storeRecords()
  }
  /// Stores the records in ascending order, so that a scrub is never recorded without the damage that it has found.
  func storeRecords() async {
    for name in unstoredRecords {
      if place.plantedBug == .damageOnlyInMemory, name.hasPrefix(ArchiveName.damaged) { continue }
      do throws(BackupError) { try await write(name, Self.recordContents) } catch {
        // Only the name of a record matters, so an existing one suffices even if its contents are damaged.
        guard error.sinkError?.code == .exists else { return }
      }
      place.findings.withLock { _ = $0.unstored[number]?.remove(name) }
    }
  }
  func deleteRecord(_ name: String) async throws(BackupError) {
    place.findings.withLock { _ = $0.unstored[number]?.remove(name) }
    try await delete(name)
  }

  /// Records that a log file or an object of a base backup cannot be read.
  ///
  /// Snapshots and holds need no record, because they are read whenever they are listed.
  func recordDamage(of name: String) async {
    guard ["base/", "log/", "pages/"].contains(where: name.hasPrefix) else { return }
    // Listings show by themselves that an object is in cold storage. If a listing fails here, the damage is recorded.
    if (try? await listing(name))?.archived.contains(name) == true { return }
    if (try? await sizes(ArchiveName.damaged + name))?[ArchiveName.damaged + name] != nil { return }
    await record(ArchiveName.damaged + name)
    place.findings.withLock { $0.count += 1 }
  }

  /// Decodes bytes of the object `name`, and records the damage if that fails.
  func decoding<T>(_ name: String, _ body: () throws(DecodeError) -> T) async throws(BackupError) -> T {
    do { return try body() } catch { throw await failure(error, in: name) }
  }
  /// Like the asynchronous method, for threads that may block.
  func decoding<T>(_ name: String, _ body: () throws(DecodeError) -> T) throws(BackupError) -> T {
    do { return try body() } catch { throw blocking { await failure(error, in: name) } }
  }
  private func failure(_ error: DecodeError, in name: String) async -> BackupError {
    guard error.code != .unsupportedVersion || "\(error.structure)" != "layer.frame" else {
      return BackupError(.refused, "\(place.address): the backup is compressed; install libzstd to read it")
    }
    await recordDamage(of: name)
    let cause =
      error.code == .unsupportedVersion
      ? "was written by a later version of Borealis; upgrade to read it" : "is damaged (\(error))"
    return BackupError(.damaged, "\(place.address): backup object '\(identifier)/\(name)' \(cause)")
  }
}
