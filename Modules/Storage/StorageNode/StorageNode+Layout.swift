import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The places of a node's blocks on its disk, so that tests can damage each kind and check what a start has found.
package struct DiskLayout: Sendable {
  package struct Chunk: Sendable {
    package let sequence: UInt64
    /// The flush blocks.
    package let records: DiskRange
    /// The index, or nil if the chunk is not sealed.
    package let index: DiskRange?
  }
  package let chunkSize: Int
  /// The chunks of the log, the oldest first.
  package let chunks: [Chunk]
  /// The page versions, which are in the page file or in the log file.
  package let versions: [DiskRange]
  /// The used part of the live journal, including its headers.
  package let journal: DiskRange
}

extension StorageNode {
  package var layout: DiskLayout {
    var chunks: [DiskLayout.Chunk] = []
    for chunk in store.log.chunks {
      let (base, start): (UInt64, Int) = (store.log.position(of: chunk.slot), store.log.indexOffset(chunk))
      let index: DiskRange = DiskRange(file: .log, offset: base + UInt64(start), length: store.log.chunkSize - start)
      let records: DiskRange = DiskRange(file: .log, offset: base, length: chunk.used)
      chunks.append(DiskLayout.Chunk(sequence: chunk.sequence, records: records, index: chunk.isSealed ? index : nil))
    }
    if let active = store.log.active {
      let records: DiskRange = DiskRange(file: .log, offset: store.log.position(of: active.slot), length: active.used)
      chunks.append(DiskLayout.Chunk(sequence: active.sequence, records: records, index: nil))
    }
    var versions: [DiskRange] = []
    for slot in 0..<UInt32(store.pages.slotCount) where store.pages.table.contents(slot) != nil {
      versions.append(
        store.pages.table.record(slot).map { DiskRange(file: .log, offset: $0.position, length: $0.length) }
          ?? DiskRange(file: .pages, offset: store.pages.position(slot), length: store.pages.slotSize))
    }
    return DiskLayout(
      chunkSize: store.log.chunkSize, chunks: chunks, versions: versions,
      journal: DiskRange(file: store.journal.live, offset: 0, length: store.journal.size))
  }

  /// The index entries of the chunks that are not sealed, which a start builds by scanning them.
  package var unsealedRecords: [RecordEntry] {
    store.log.chunks.flatMap { $0.open?.sorted() ?? [] } + store.log.index.sorted()
  }
  /// The sequence number of the chunk that is being coalesced.
  package var coalescedChunk: UInt64? { coalescer.currentChunk }
  /// The durable contents of the journal.
  package var journaled: JournalState { store.state }

  /// Returns whether the segment's SCL has yet to be recomputed, because an index has not been read.
  package func isRebuilding(_ group: ProtectionGroupID) -> Bool {
    state.index(of: group).map { state.segments[$0].needsRebuild } ?? false
  }
  /// Returns whether the segment has an unfinished page copy.
  package func isCopying(_ group: ProtectionGroupID) -> Bool {
    state.index(of: group).map { state.segments[$0].isHydrating } ?? false
  }
}
