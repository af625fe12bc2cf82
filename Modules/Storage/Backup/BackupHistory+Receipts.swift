import BorealisArchive
import BorealisCore

// Each snapshot has an entry and a receipt (`SnapshotReceipt`). A deletion only removes objects, so that it also works
// in a full destination: first the receipt, then the entry, and then any receipt that was added meanwhile. A method
// that writes one of the two from the other checks afterward that the other exists, and so never undoes a deletion.
//
// Migration: release 0.6.0 and earlier write no receipts, which `addReceipts` makes up for. They also leave the receipt
// of a snapshot that they delete, which is then reported as missing until it is deleted again.
extension BackupHistory {
  /// Lists the snapshots with their receipts, or the holds.
  func listPins(in folder: String) async throws(BackupError) -> ArchiveMap {
    let pins: [String: Int] = try await sizes(folder)
    guard folder == ArchiveName.snapshots else { return ArchiveMap(pins) }
    return ArchiveMap(pins.merging(try await sizes(ArchiveName.receipts)) { first, _ in first })
  }
  /// Returns the pin that a snapshot's entry contains.
  func pin(ofSnapshot name: String, at position: ArchivePosition, time: UInt64) -> ArchivePin {
    ArchivePin(position, time: time, owner: "snapshot \(name) of backup \(identifier)")
  }
  func pin(from receipt: SnapshotReceipt) -> ArchivePin {
    pin(ofSnapshot: receipt.snapshot, at: receipt.position, time: receipt.time)
  }

  /// Returns the receipts of the snapshots whose entries are missing, in `listed` or else in a new listing.
  ///
  /// A listing is not atomic, so a second one has to tell a loss from a concurrent creation or deletion.
  package func missingSnapshots(in listed: ArchiveMap? = nil) async throws(BackupError) -> [SnapshotReceipt] {
    let first: ArchiveMap = if let listed { listed } else { try await listPins(in: ArchiveName.snapshots) }
    let suspects: [SnapshotReceipt] = first.receiptsWithoutEntry
    guard !suspects.isEmpty else { return [] }
    return try await listPins(in: ArchiveName.snapshots).receiptsWithoutEntry.filter(suspects.contains)
  }
  /// Writes the missing entry of a snapshot again.
  package func restoreEntry(from receipt: SnapshotReceipt) async throws(BackupError) {
    try await unspooled.write(receipt.entry, pin(from: receipt).encoded)
    if try await sizes(receipt.name).isEmpty { try await delete(receipt.entry) }
  }
  /// Gives each snapshot among `pins` the receipt that `listed` lacks, in place of any of an earlier snapshot.
  package func addReceipts(for pins: [(name: String, pin: ArchivePin)], in listed: ArchiveMap)
    async throws(BackupError)
  {
    for (entry, pin) in pins where entry.hasPrefix(ArchiveName.snapshots) {
      let receipt: SnapshotReceipt = SnapshotReceipt(of: String(entry.dropFirst(ArchiveName.snapshots.count)), pin)
      guard listed.sizes[receipt.name] == nil else { continue }
      try await unspooled.write(receipt.name, SnapshotReceipt.contents)
      let current: ArchivePin? = try await document(entry)
      guard current?.position == pin.position else {
        try await delete(receipt.name)
        continue
      }
      for former in listed.names(in: SnapshotReceipt.prefix(of: receipt.snapshot)) { try await delete(former) }
    }
  }
  /// Deletes the entry and the receipts of a snapshot.
  func deleteObjects(ofSnapshot name: String) async throws(BackupError) {
    func deleteReceipts() async throws(BackupError) {
      for receipt in try await sizes(SnapshotReceipt.prefix(of: name)).keys.sorted() { try await delete(receipt) }
    }
    try await deleteReceipts()
    try await delete(ArchiveName.snapshots + name)
    try await deleteReceipts()
  }
}
