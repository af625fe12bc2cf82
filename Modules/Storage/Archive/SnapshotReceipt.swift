import BorealisCore

/// A second record of a snapshot, by which the loss of the snapshot's entry is told from its deletion.
///
/// A deletion removes the receipt before the entry. A receipt without an entry therefore means a loss, and takes the
/// entry's place. The object's name encodes all fields, so a listing is enough to read them.
package struct SnapshotReceipt: Hashable, Sendable {
  package static let contents: [UInt8] = [1]
  /// The name of the snapshot.
  package let snapshot: String
  package let position: ArchivePosition
  /// The time of the snapshot's commit, in nanoseconds since 1970.
  package let time: UInt64

  package init(of snapshot: String, _ pin: ArchivePin) {
    (self.snapshot, position, time) = (snapshot, pin.position, pin.time)
  }
  init?(name: String) {
    let snapshot: String = String(name.dropFirst(ArchiveName.receipts.count).prefix { $0 != "." })
    guard let n = ArchiveName.numbers(name, in: Self.prefix(of: snapshot)), n.count == 3 else { return nil }
    self.snapshot = snapshot
    (position, time) = (ArchivePosition(LSN(n[0]), run: UInt32(truncatingIfNeeded: n[1])), n[2])
  }
  /// Returns the prefix of the names of a snapshot's receipts.
  package static func prefix(of snapshot: String) -> String { "\(ArchiveName.receipts)\(snapshot)." }
  package var name: String {
    ArchiveName.make(Self.prefix(of: snapshot), [position.lsn.value, UInt64(position.run), time])
  }
  /// The object name of the snapshot's entry.
  package var entry: String { ArchiveName.snapshots + snapshot }
}

extension ArchiveMap {
  /// The receipts, by the snapshot's name and then by LSN.
  package var receipts: [SnapshotReceipt] { names(in: ArchiveName.receipts).compactMap(SnapshotReceipt.init(name:)) }
  /// The newest receipt of each snapshot whose entry is not listed.
  package var receiptsWithoutEntry: [SnapshotReceipt] {
    let all: [SnapshotReceipt] = receipts.filter { sizes[$0.entry] == nil }
    return all.indices.filter { $0 + 1 == all.count || all[$0 + 1].snapshot != all[$0].snapshot }.map { all[$0] }
  }
}
