import BorealisCore
import BorealisWire

/// The header of a file of acknowledged commits that a storage node has and that a recovery did not find.
///
/// A recovery misses such commits only if a disk that it relied on was rolled back to an older copy.
///
/// Encoded log records follow the header. `Modules/Storage/Formats-Node.md` specifies the layout.
package struct LostCommits: Hashable, Sendable {
  /// "BLC1", which includes the version of the format.
  private static let magic: UInt32 = 0x3143_4C42

  package var volume: VolumeID
  package var node: NodeID
  /// The last LSN that the recovery kept.
  package var after: LSN
  /// The highest LSN that is known to have been acknowledged.
  package var acknowledged: LSN
  /// The LSN up to which the node had coalesced its log; for earlier changes, the file has only page images.
  package var coalescedThrough: LSN
  /// The number of protection groups of the volume, or 0 if the node does not know it.
  package var groupCount: UInt32
  /// The groups whose pages the node stores.
  package var groups: [ProtectionGroupID]

  package var encoded: [UInt8] {
    var b: [UInt8] = []
    b.appendInteger(Self.magic)
    b.appendInteger(node.value)
    b.appendInteger(volume.value)
    for lsn in [after, acknowledged, coalescedThrough] { b.append(lsn) }
    b.appendInteger(groupCount)
    b.appendInteger(UInt32(groups.count))
    for group in groups { b.appendInteger(group.value) }
    b.appendInteger(b.withUnsafeBytes { CRC32C.checksum($0) })
    return b
  }
}

extension LostCommits {
  /// Returns the positions of the records to apply, given those of all files in LSN order.
  ///
  /// A copy delta applies only to its base. A record that several nodes have is therefore used once, and a delta is
  /// left out if an image or a discard replaces its result, because the changes before it may be in no file.
  package static func needed(of records: [RecordHeader]) -> [Int] {
    var reached: [PageID: LSN] = [:]
    for record in records where record.kind != .delta || record.isCompressed { reached[record.page] = record.lsn }
    return records.indices.filter { at in
      let record = records[at]
      guard record.kind == .delta, !record.isCompressed else { return true }
      guard record.lsn > reached[record.page] ?? .zero else { return false }
      reached[record.page] = record.lsn
      return true
    }
  }

  /// Reads the header at the start of a file.
  package init(from r: inout ByteReader) throws(DecodeError) {
    guard try r.u32() == Self.magic else { throw DecodeError(.badMagic, "lostCommits") }
    (node, volume) = (NodeID(try r.u32()), VolumeID(try r.u64()))
    (after, acknowledged, coalescedThrough) = (try r.lsn(), try r.lsn(), try r.lsn())
    (groupCount, groups) = (try r.u32(), [])
    for _ in 0..<(try r.count(itemSize: 4)) { groups.append(ProtectionGroupID(try r.u32())) }
    let sum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: r.bytes[..<r.offset]))
    guard try r.u32() == sum else { throw DecodeError(.checksumMismatch, "lostCommits") }
  }
}
