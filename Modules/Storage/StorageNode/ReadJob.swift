import BorealisCore
import BorealisStorageBackend

/// The location of one record or page slot on a node's disk.
package struct DiskRange: Hashable, Comparable, Sendable {
  package var file: StorageFile
  package var offset: UInt64
  package var length: Int

  package init(file: StorageFile, offset: UInt64, length: Int) {
    (self.file, self.offset, self.length) = (file, offset, length)
  }

  var end: UInt64 { offset + UInt64(length) }

  package static func < (a: DiskRange, b: DiskRange) -> Bool {
    (a.file.rawValue, a.offset, a.length) < (b.file.rawValue, b.offset, b.length)
  }
}

/// A request of a storage node to read disk ranges or the indexes of sealed chunks, together with the results.
///
/// The node's driver performs the job on any thread, without holding the node's lock, and then returns it to the node.
/// Any number of read jobs can run concurrently with each other and with jobs that write.
package struct ReadJob: Sendable {
  /// The operation that waits for the bytes.
  package enum Purpose: Equatable, Sendable {
    /// Replying to this encoded request.
    case answer([UInt8])
    /// The next step of coalescing.
    case coalescing
    /// Storing additional versions of frequently changed pages.
    case versionsAhead
    /// The next step of the scrubber.
    case scrub
    /// The adoption of a truncation list.
    case truncation
    /// Recomputing a segment's SCL from the back-links of its records.
    case chain(ProtectionGroupID)
    /// Reporting a group's records above the VDL to a recovery.
    case links(ProtectionGroupID)
    /// Requesting a replacement for a corrupt page from a peer.
    case repair
    /// Requesting a replacement for a corrupt page from the backup.
    case backupRequest
    /// Applying the log of a segment to its pages before they are compared with those of a peer.
    case coalescingForCopy
  }

  /// A number that increases with each read job of the node.
  package let id: UInt64
  package let purpose: Purpose
  /// The ranges to read, in ascending order.
  package let places: [DiskRange]
  /// The concatenated data of the completed ranges, with zeros in place of those that have failed.
  private(set) var bytes: [UInt8] = []
  /// The read errors, each with the offset of its range in `bytes`.
  private(set) var failures: [(at: Int, error: StorageBackendError)] = []
  /// The indexes to read; a job has either indexes or ranges.
  private(set) var indexes: [IndexRead] = []
  /// The step of a `FilePass` that the job performs instead of reading ranges or indexes.
  var inspection: FileInspection?
  /// Whether the reads bypass the caches of the backend and of the kernel.
  var readsDevice: Bool = false
  /// The maximum bytes of indexes that the job retains for the node's cache.
  ///
  /// For the indexes that do not fit, the job keeps only the results of its lookups in them.
  private var indexMemory = 0
  /// The position of the first range or index that has not been read.
  private var next = 0
  private let (smallJobBytes, recordsTogether, bytesTogether): (Int, Int, Int)
  private let gapTogether: UInt64

  init(id: UInt64, purpose: Purpose, places: [DiskRange], _ limits: StorageNodeLimits) {
    self.id = id
    self.purpose = purpose
    self.places = places
    (smallJobBytes, recordsTogether) = (limits.smallJobBytes, limits.recordsTogether)
    (bytesTogether, gapTogether) = (limits.bytesTogether, limits.gapTogether)
  }
  init(id: UInt64, purpose: Purpose, indexes: [IndexRead], _ configuration: NodeStoreConfiguration) {
    self.init(id: id, purpose: purpose, places: [], configuration.limits)
    self.indexes = indexes
    indexMemory = configuration.indexMemory
  }

  /// Whether at least one read has completed or failed.
  package var isBegun: Bool { next > 0 }
  /// Whether all reads have completed or failed, so that the job can be returned to the node.
  package var isDone: Bool { next == places.count + indexes.count + (inspection == nil ? 0 : 1) }
  /// Whether the job is small enough for the driver to attempt it on the thread that delivered the request.
  ///
  /// That thread then also runs the node's next step, which should not block. A step reads the disk itself once the
  /// jobs for its request have fetched as many bytes as their budget allows (`StorageNodeLimits.fetchedBytes`). One
  /// small job is far below that budget, so if it is the request's first job, the step after it does not block on the
  /// disk.
  package var isSmall: Bool {
    indexes.isEmpty && places.reduce(0) { $0 + $1.length } <= smallJobBytes
  }

  /// Performs all remaining reads.
  package mutating func read(from backend: any StorageBackend) {
    while !isDone { readNext(from: backend) }
  }

  /// Reads the next index, or the next range together with the ranges close to it.
  package mutating func readNext(from storage: any StorageBackend) {
    let backend: any StorageBackend = readsDevice ? storage.uncached : storage
    guard inspection == nil else {
      inspection?.perform(on: backend)
      return next = 1
    }
    guard indexes.isEmpty else { return readNextIndex(from: backend) }
    let end = endOfNeighbours()
    if end > next + 1 {
      do throws(StorageBackendError) { return try read(upTo: end, from: backend) } catch {
        // An I/O error may affect only one sector. Reading the ranges individually shows which of them contains it.
        guard error.code == .inputOutput else { return fail(upTo: end, with: error) }
      }
    }
    while next < end {
      do throws(StorageBackendError) { try read(upTo: next + 1, from: backend) } catch {
        fail(upTo: next + 1, with: error)
      }
    }
  }

  /// Reads ranges for as long as the backend can supply them without blocking.
  package mutating func readReady(from backend: any StorageBackend) {
    while next < places.count {
      let first = places[next]
      guard fill(upTo: endOfNeighbours(), { backend.readIfReady(first.file, at: first.offset, into: $0) }) else {
        break
      }
    }
  }

  /// Marks all remaining reads as failed.
  package mutating func fail(with error: StorageBackendError) {
    guard inspection == nil else {
      if !isDone { inspection?.hasFailed = true }
      return next = 1
    }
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

  /// Returns the end of the run of ranges, starting at `next`, that are close enough to be read with one call.
  private func endOfNeighbours() -> Int {
    let first = places[next]
    var end = next + 1
    // If only a few ranges remain in the same storage file, they are read individually, because they are usually the
    // records of one page, which lie far apart.
    let few = next + recordsTogether
    guard few < places.count, places[few].file == first.file else { return end }
    while end < places.count, places[end].file == first.file, places[end].offset >= places[end - 1].end,
      places[end].offset - places[end - 1].end < gapTogether,
      places[end - 1].end - first.offset < UInt64(bytesTogether)
    {
      end += 1
    }
    return end
  }

  /// Reads the ranges from `next` up to `end` with one call.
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

  /// Calls `read` with a buffer that spans the ranges up to `end`, and on success keeps their data without the gaps.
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
