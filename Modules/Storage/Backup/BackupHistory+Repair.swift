import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// The current pages of the volume that a history belongs to; the methods block.
package protocol CurrentPages: PageSource {
  /// Returns a page with the LSN of its last change, or nil if it is absent.
  func version(of page: PageID) throws(BackupError) -> (bytes: [UInt8], lsn: LSN)?
}

// Writes damaged parts of base backups again under their own names, which heals everything that shares them.
//
// A sink cannot replace an object atomically. The rebuilt part is therefore stored in the folder `repairs/` before the
// damaged one is deleted. Readers look there if a part is missing, and the next repair continues an interrupted one.
extension BackupHistory {
  /// The unit in which the readable bytes of an object are saved, which is the unit of encryption.
  private static let salvageBytes: Int = 16 << 10

  /// Reads a suspect object again, and rebuilds it if it is a part whose pages the volume still has.
  ///
  /// - Parameters:
  ///   - runs: The archiver runs of the volume.
  ///   - archive: Archives all commits so far, and returns the end of the log.
  /// - Returns: Whether the object is now intact or no longer needed.
  package func repair(
    _ name: String, from volume: some CurrentPages, runs: [UInt32],
    archive: () async throws(BackupError) -> ArchivePosition
  ) async throws(BackupError) -> Bool {
    // Unlike `map`, this listing has objects that are announced for deletion, which a new hold may still keep.
    let listed = try await listing(name)
    guard !listed.archived.contains(name) else { return false }
    let map = try await inventory()
    let plan = PartRepair(name, in: map, runs: runs, plantedBug: place.plantedBug)
    let isResolved =
      if let size = listed.sizes[name] { try await isIntact(name) && size == plan?.size ?? size } else {
        PartRepair(name, in: map, runs: map.allBases.map(\.run)) == nil
      }
    if isResolved, listed.sizes[name] != nil {
      // A page that is the wrong base of a delta has changed since, so the volume cannot supply it.
      guard try await logApplies(to: name) else { return false }
    }
    if !isResolved {
      guard let plan else { return false }
      let bytes: [UInt8]
      if try await isIntact(ArchiveName.repairs + name) {
        bytes = try await read(ArchiveName.repairs + name)
      } else {
        guard let new = try await rebuild(name, plan, listedSize: listed.sizes[name], from: volume, archive) else {
          return false
        }
        bytes = new
        // The record makes a later repair remove the temporary object, if this repair is interrupted.
        await record(ArchiveName.damaged + name)
        try await replace(ArchiveName.repairs + name, with: bytes)
      }
      try await replace(name, with: bytes)
    }
    try await clearDamage(of: name)
    return true
  }
  /// Removes the record that an object is damaged, and what its repair has left.
  func clearDamage(of name: String) async throws(BackupError) {
    try await delete(ArchiveName.repairs + name)
    try await deleteRecord(ArchiveName.damaged + name)
  }
  private func replace(_ name: String, with bytes: [UInt8]) async throws(BackupError) {
    try await delete(name)
    try await write(name, bytes)
    try await place.forward()
    guard try await read(name) == bytes else {
      throw BackupError(.damaged, "\(place.address) has altered the new object '\(identifier)/\(name)'; check its disk")
    }
  }

  private func rebuild(
    _ name: String, _ plan: PartRepair, listedSize: Int?, from volume: some CurrentPages,
    _ archive: () async throws(BackupError) -> ArchivePosition
  ) async throws(BackupError) -> [UInt8]? {
    if listedSize ?? 0 >= plan.size {
      let rest = try await salvage(name, 0..<plan.size)
      let patched = try await onThread(throwing: { () throws(BackupError) in try plan.patched(rest, volume.version) })
      if let patched { return patched }
    }
    let whole = try await onThread(throwing: { () throws(BackupError) in
      try plan.rewritten(pageSize: volume.pageSize, spans: volume.span, volume.version)
    })
    guard let whole, let logged = try await loggedPages(after: plan.begin, upTo: archive()) else { return nil }
    return logged.overlaps(plan.pages) ? nil : whole
  }
  /// Reads a range, with zeros in place of the pieces that the sink cannot read or decrypt.
  private func salvage(_ name: String, _ range: Range<Int>) async throws(BackupError) -> [UInt8] {
    do throws(BackupError) { return try await read(name, range) } catch {
      guard error.code == .damaged else { throw error }
    }
    guard range.count > Self.salvageBytes else { return [UInt8](repeating: 0, count: range.count) }
    let middle = range.lowerBound + max(1, range.count / Self.salvageBytes / 2) * Self.salvageBytes
    return try await salvage(name, range.lowerBound..<middle) + salvage(name, middle..<range.upperBound)
  }
}
