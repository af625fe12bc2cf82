import BorealisStorageBackend

/// Reads a log chunk of a large volume sequentially before it is coalesced, so that its records are in a cache.
///
/// The log of such a volume has usually left the kernel's cache by then. Coalescing visits the records by page, so each
/// of them would cost a disk request of its own. The driver performs the jobs, and discards their results.
package struct ChunkPrefetch: Sendable {
  /// The largest average size of a chunk's records at which reading all of them costs less than reading each.
  private static let recordBytesMax: Int = 4096

  private var sequence: UInt64?
  private var unread: Range<UInt64> = 0..<0
  private var limits: StorageNodeLimits = StorageNodeLimits()

  package init() {}

  /// Notes which chunk the node is coalescing.
  package mutating func follow(_ node: borrowing StorageNode) {
    guard node.coalescedChunk != sequence else { return }
    (sequence, unread, limits) = (node.coalescedChunk, 0..<0, node.configuration.limits)
    guard node.store.log.isVolumeLarge, let chunk = node.store.log.chunks.first(where: { $0.sequence == sequence }),
      !chunk.isCold, chunk.used <= chunk.recordCount * Self.recordBytesMax
    else { return }
    let start: UInt64 = node.store.log.position(of: chunk.slot)
    unread = start..<(start + UInt64(chunk.used))
  }

  /// Returns the read of the next part of the chunk, or nil if none is left.
  package mutating func nextJob() -> ReadJob? {
    guard !unread.isEmpty else { return nil }
    let place: DiskRange = DiskRange(
      file: .log, offset: unread.lowerBound, length: min(unread.count, limits.bytesTogether))
    unread = place.end..<unread.upperBound
    return ReadJob(id: 0, purpose: .coalescing, places: [place], limits)
  }
}
