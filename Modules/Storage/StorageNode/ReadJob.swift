import BorealisCore
import BorealisStorageBackend

/// The place of one record, or of one page slot, on a node's disk.
package struct DiskRange: Hashable, Comparable, Sendable {
  package var file: StorageFile
  package var offset: UInt64
  package var length: Int

  var end: UInt64 { offset + UInt64(length) }

  package static func < (a: DiskRange, b: DiskRange) -> Bool {
    (a.file.rawValue, a.offset, a.length) < (b.file.rawValue, b.offset, b.length)
  }
}

/// Places, or indexes of sealed chunks, that a storage node wants read, and what was found there.
///
/// The node names the places. Its host reads them, on any thread and without the node's lock, and gives the job back.
/// Any number of these jobs may be under way beside each other and beside those that write.
package struct ReadJob: Sendable {
  /// The operation that waits for the bytes.
  package enum Purpose: Equatable, Sendable {
    /// The answer to this message.
    case answer([UInt8])
    /// The next step of folding.
    case folding
    /// The next versions of pages that are changed all the time.
    case versionsAhead
    /// The next step of the scrub.
    case scrub
    /// The adoption of a truncation list.
    case truncation
    /// Following a segment's chain anew.
    case chain(ProtectionGroupID)
    /// Telling an opener which records of a group lie above VDL.
    case links(ProtectionGroupID)
    /// Asking a peer for a damaged page.
    case repair
    /// Applying the log of a segment to its pages before they are compared with those of a peer.
    case coalescingForCopy
  }

  /// The node counts its read jobs up.
  package let id: UInt64
  package let purpose: Purpose
  /// The places, ascending.
  package let places: [DiskRange]
  /// The bytes of the places that are done, one behind the other.
  ///
  /// A place that has failed has its room here, too.
  private(set) var bytes: [UInt8] = []
  /// Why places could not be read, by where they begin in `bytes`.
  private(set) var failures: [(at: Int, error: StorageBackendError)] = []
  /// The indexes; a job that has any has no places.
  private(set) var indexes: [IndexRead] = []
  /// Bytes of indexes that the job keeps for the node's memory; of the others it keeps only the answers.
  private var indexMemory = 0
  /// The first place, or index, that is not done.
  private var next = 0

  init(id: UInt64, purpose: Purpose, places: [DiskRange]) {
    self.id = id
    self.purpose = purpose
    self.places = places
  }
  init(id: UInt64, purpose: Purpose, indexes: [IndexRead], memory: Int) {
    self.init(id: id, purpose: purpose, places: [])
    self.indexes = indexes
    indexMemory = memory
  }

  /// Whether any place was read, or has failed.
  package var isBegun: Bool { next > 0 }
  /// Whether every place was read, or has failed: the job may go back to its node.
  package var isDone: Bool { next == places.count + indexes.count }
  /// Whether the job, and the step that follows it, are little enough work for a thread that has other things to do.
  ///
  /// In the step that follows such a job, as the first of an answer, the node never reads its disk itself.
  package var isSmall: Bool {
    indexes.isEmpty && places.reduce(0) { $0 + $1.length } <= StorageNodeLimits.smallJobBytes
  }

  /// Reads all places that are left.
  package mutating func read(from backend: any StorageBackend) {
    while !isDone { readNext(from: backend) }
  }

  /// Reads the next place, and its close neighbours with the same call.
  package mutating func readNext(from backend: any StorageBackend) {
    guard indexes.isEmpty else { return readNextIndex(from: backend) }
    let end = endOfNeighbours()
    if end > next + 1 {
      do throws(StorageBackendError) { return try read(upTo: end, from: backend) } catch {
        // One sector of many cannot be read. Reading the places one by one shows whose it is.
        guard error.code == .inputOutput else { return fail(upTo: end, with: error) }
      }
    }
    while next < end {
      do throws(StorageBackendError) { try read(upTo: next + 1, from: backend) } catch {
        fail(upTo: next + 1, with: error)
      }
    }
  }

  /// Reads places for as long as the backend has them without waiting.
  package mutating func readReady(from backend: any StorageBackend) {
    while next < places.count {
      let first = places[next]
      guard fill(upTo: endOfNeighbours(), { backend.readIfReady(first.file, at: first.offset, into: $0) }) else {
        break
      }
    }
  }

  /// Lets all places that are left fail.
  package mutating func fail(with error: StorageBackendError) {
    guard !indexes.isEmpty else { return fail(upTo: places.count, with: error) }
    for k in next..<indexes.count { indexes[k].fail(with: error) }
    next = indexes.count
  }

  private mutating func readNextIndex(from backend: any StorageBackend) {
    indexes[next].perform(on: backend)
    var kept = indexes[next].index?.memory ?? 0
    for k in (0..<next).reversed() {
      kept += indexes[k].index?.memory ?? 0
      if kept > indexMemory { indexes[k].dropIndex() }
    }
    next += 1
  }

  private mutating func fail(upTo end: Int, with error: StorageBackendError) {
    for place in places[next..<end] {
      failures.append((bytes.count, error))
      bytes.appendZeros(place.length)
    }
    next = end
  }

  /// The first place that is too far from the next one to be read with it.
  private func endOfNeighbours() -> Int {
    let first = places[next]
    var end = next + 1
    // Nearly always a page has few records, far apart.
    let few = next + StorageNodeLimits.recordsTogether
    guard few < places.count, places[few].file == first.file else { return end }
    while end < places.count, places[end].file == first.file, places[end].offset >= places[end - 1].end,
      places[end].offset - places[end - 1].end < StorageNodeLimits.gapTogether,
      places[end - 1].end - first.offset < UInt64(StorageNodeLimits.bytesTogether)
    {
      end += 1
    }
    return end
  }

  /// Reads the places before `end` with one call.
  private mutating func read(upTo end: Int, from backend: any StorageBackend) throws(StorageBackendError) {
    let first = places[next]
    var failure: StorageBackendError?
    _ = fill(upTo: end) { raw in
      do throws(StorageBackendError) { try backend.read(first.file, at: first.offset, into: raw) } catch {
        failure = error
      }
      return failure == nil
    }
    if let failure { throw failure }
  }

  /// Has `read` fill a buffer for the places before `end`; where it does, keeps their bytes without the gaps.
  private mutating func fill(upTo end: Int, _ read: (UnsafeMutableRawBufferPointer) -> Bool) -> Bool {
    if next == 0 { bytes.reserveCapacity(places.reduce(0) { $0 + $1.length }) }
    let start = places[next].offset
    return withUnsafeTemporaryAllocation(byteCount: Int(places[end - 1].end - start), alignment: 8) { raw in
      guard read(raw) else { return false }
      for place in places[next..<end] {
        let at = Int(place.offset - start)
        bytes.append(contentsOf: UnsafeRawBufferPointer(rebasing: raw[at..<(at + place.length)]))
      }
      next = end
      return true
    }
  }
}
