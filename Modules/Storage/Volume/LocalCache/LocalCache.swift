import BorealisCore

/// The index of a cache on the instance's local disk, which holds pages that the buffer pool has evicted.
///
/// The cache's file consists of *chunks*. A chunk has one slot for each page of an aligned range of one object, so a
/// scan reads the file sequentially, and a changed page returns to the same slot. This type performs no I/O: a driver
/// writes the pages of `takeFills`, and reads those that `find` returns. Modules/Storage/LocalCache.md explains it.
///
/// Invariant I11 also covers this cache: an entry is always the latest version of its page, because the owner calls
/// `remove` for every record that it issues or applies. The file itself is never trusted.
package struct LocalCache: ~Copyable, Sendable {
  struct Entry: Sendable {
    /// The version that the slot holds or is about to receive, or 0 if the slot is empty.
    var lsn: LSN = .zero
    var checksum: UInt32 = 0
    /// Whether the driver has finished writing that version.
    var isStored: Bool = false
  }
  struct Chunk: Sendable {
    /// The first page of the range, or nil if the chunk is free.
    var first: PageID?
    /// A number that no other use of any chunk has, so that a late write is never taken for a newer one.
    var generation: UInt64 = 0
    var entries: [Entry] = []
    /// The number of entries that are not empty.
    var count: Int = 0
    var isReferenced: Bool = true
  }
  /// A full cache drops a chunk only after it has refused this many pages for each page that the chunk holds.
  ///
  /// Without this limit, random reads of a larger database would replace every chunk before it has filled.
  private static let refusalsPerDroppedPage: Int = 2

  package let pageSize: Int
  /// The number of slots in a chunk.
  package let chunkPages: Int
  private let fillsMax: Int
  private let plantedBug: PlantedBug?

  var chunks: [Chunk] = []
  private var numbers: [PageID: Int] = [:]
  private var freeChunks: [Int] = []
  /// The number of chunks that the file may have, which is 0 while the cache is off.
  package private(set) var chunksMax: Int = 0
  private var generation: UInt64 = 0
  private var (hand, refusals): (Int, Int) = (0, 0)
  private var fills: [LocalFill] = []
  private var zerosChecksum: UInt32?
  var directory: (any LocalDirectory)?
  /// The chunk at which `noteSharedReads` continues.
  var sampledChunk: Int = 0
  /// The slots that sequential scans are about to read.
  var upcoming: [Range<Int>] = []
  var balance: LocalBalance = LocalBalance()
  var (storedPages, hits, errors): (Int, UInt64, UInt64) = (0, 0, 0)

  init(pageSize: Int, limits: VolumeLimits, plantedBug: PlantedBug?) {
    (self.pageSize, self.plantedBug) = (pageSize, plantedBug)
    chunkPages = limits.localChunkPages
    fillsMax = max(1, limits.localFillBytes / pageSize)
  }

  private func first(of page: PageID) -> PageID {
    PageID(object: page.object, index: page.index - page.index % UInt64(chunkPages))
  }
  /// Returns the chunk of a page's range, and the page's position in it.
  func place(of page: PageID) -> (chunk: Int, position: Int)? {
    numbers.isEmpty ? nil : numbers[first(of: page)].map { ($0, Int(page.index % UInt64(chunkPages))) }
  }
  /// Whether reads of a page go to the local disk at present, as opposed to the storage nodes.
  func serves(_ page: PageID) -> Bool { balance.serves(page.object.value &+ page.index / UInt64(chunkPages)) }

  // MARK: Finding and removing pages

  /// Returns the location of a page's latest version, if the file has it and the disk is to serve it.
  func find(_ page: PageID) -> LocalPage? { stored(page).flatMap { serves(page) ? $0 : nil } }
  func stored(_ page: PageID) -> LocalPage? {
    guard let (chunk, position) = place(of: page) else { return nil }
    let entry: Entry = chunks[chunk].entries[position]
    guard entry.isStored else { return nil }
    return LocalPage(page: page, lsn: entry.lsn, checksum: entry.checksum, slot: chunk * chunkPages + position)
  }
  /// Returns whether a read has delivered the page's latest version, and removes an entry that could not be read.
  mutating func confirm(_ read: LocalRead) -> Bool {
    guard stored(read.entry.page) == read.entry || plantedBug == .trustOvertakenLocalRead else { return false }
    guard read.isIntact || plantedBug == .trustLocalFile else {
      errors += 1
      remove(read.entry.page)
      return false
    }
    if let (chunk, _) = place(of: read.entry.page) { chunks[chunk].isReferenced = true }
    return true
  }
  /// Forgets a page, which must happen before any change of it becomes visible.
  mutating func remove(_ page: PageID) {
    guard let (chunk, position) = place(of: page), chunks[chunk].entries[position].lsn > .zero else { return }
    if exchange(&chunks[chunk].entries[position], with: Entry()).isStored {
      storedPages -= 1
      directory?.withdraw(position, of: chunk)
    }
    chunks[chunk].count -= 1
    guard chunks[chunk].count == 0 else { return }
    clear(chunk)
    freeChunks.append(chunk)
  }
  /// Forgets all pages, when the owner may have missed changes or has stopped.
  mutating func removeAll() {
    for chunk in chunks.indices { clear(chunk) }
    (freeChunks, fills) = (chunks.indices.reversed(), [])
  }
  private mutating func clear(_ chunk: Int) {
    guard let first = chunks[chunk].first else { return }
    directory?.assign(chunk, to: nil)
    numbers[first] = nil
    if chunks[chunk].count > 0 { storedPages -= chunks[chunk].entries.count(where: \.isStored) }
    chunks[chunk] = Chunk()
  }

  /// Sets the size of the file in chunks; the driver may truncate the file to that size afterward.
  package mutating func resize(chunks count: Int) {
    chunksMax = count
    guard count < chunks.count else { return }
    for chunk in count..<chunks.count { clear(chunk) }
    chunks.removeLast(chunks.count - count)
    freeChunks.removeAll { $0 >= count }
    fills.removeAll { [chunkPages] in $0.entry.slot / chunkPages >= count }
    hand = 0
  }

  // MARK: Adding pages

  /// Queues an evicted page for the file, unless the file has it or is full, or too many pages are queued.
  ///
  /// A page that was only written, such as one of the WAL or of a bulk load, never gets a chunk of its own. Pages of
  /// zeros are left out, so that the extent of every entry is mapped and overwriting the page needs no new space.
  mutating func offer(_ evicted: EvictedPage, _ contents: UnsafeRawBufferPointer) {
    guard chunksMax > 0, evicted.lsn > .zero, fills.count < fillsMax, serves(evicted.page) else { return }
    let zeros: UInt32 = zerosChecksum ?? [UInt8](repeating: 0, count: pageSize).withUnsafeBytes { CRC32C.checksum($0) }
    zerosChecksum = zeros
    guard evicted.checksum != zeros,
      let chunk = place(of: evicted.page)?.chunk ?? (evicted.wasRead ? addChunk(for: evicted.page) : nil)
    else { return }
    let position: Int = Int(evicted.page.index % UInt64(chunkPages))
    guard chunks[chunk].entries[position].lsn == .zero else { return }
    chunks[chunk].entries[position] = Entry(lsn: evicted.lsn, checksum: evicted.checksum)
    chunks[chunk].count += 1
    let entry: LocalPage = LocalPage(
      page: evicted.page, lsn: evicted.lsn, checksum: evicted.checksum, slot: chunk * chunkPages + position)
    fills.append(LocalFill(entry: entry, generation: chunks[chunk].generation, bytes: Array(contents)))
  }
  private mutating func addChunk(for page: PageID) -> Int? {
    if freeChunks.isEmpty, chunks.count < chunksMax {
      freeChunks.append(chunks.count)
      chunks.append(Chunk())
    }
    guard let chunk = freeChunks.popLast() ?? evictChunk() else { return nil }
    generation += 1
    chunks[chunk] = Chunk(
      first: first(of: page), generation: generation, entries: [Entry](repeating: Entry(), count: chunkPages))
    numbers[first(of: page)] = chunk
    directory?.assign(chunk, to: first(of: page))
    return chunk
  }
  /// Performs one step of a clock sweep, and returns a chunk if it has emptied one.
  private mutating func evictChunk() -> Int? {
    refusals += 1
    let chunk: Int = hand
    var isReferenced: Bool = exchange(&chunks[chunk].isReferenced, with: false)
    directory?.takeReads(of: chunk) { _ in isReferenced = true }
    guard isReferenced || refusals >= Self.refusalsPerDroppedPage * chunks[chunk].count else { return nil }
    hand = (hand + 1) % chunks.count
    guard !isReferenced else { return nil }
    refusals = 0
    clear(chunk)
    return chunk
  }

  /// Whether pages are waiting for `takeFills`.
  package var hasFills: Bool { !fills.isEmpty }
  /// Returns the oldest pages that are to be written; writes to the same slot must keep their order.
  package mutating func takeFills(atMost count: Int) -> [LocalFill] {
    let taken: [LocalFill] = Array(fills.prefix(count))
    fills.removeFirst(taken.count)
    return taken
  }
  /// Makes a page available after it was written, unless it has changed in the meantime.
  package mutating func finish(_ fill: LocalFill, isWritten: Bool) {
    if !isWritten { errors += 1 }
    guard let (chunk, position) = place(of: fill.entry.page), chunks[chunk].generation == fill.generation,
      chunks[chunk].entries[position].lsn == fill.entry.lsn, !chunks[chunk].entries[position].isStored
    else { return }
    guard isWritten else { return remove(fill.entry.page) }
    chunks[chunk].entries[position].isStored = true
    storedPages += 1
    directory?.publish(position, of: chunk, checksum: fill.entry.checksum)
  }

  /// Returns a description of each violated invariant.
  borrowing func checkInvariants(head: LSN) -> [String] {
    var (used, stored, problems): (Int, Int, [String]) = (0, 0, [])
    for number in chunks.indices {
      let chunk: Chunk = chunks[number]
      guard let first = chunk.first else { continue }
      used += 1
      stored += chunk.entries.count(where: \.isStored)
      if numbers[first] != number || chunk.count != chunk.entries.count(where: { $0.lsn > .zero }) {
        problems.append("local cache: the chunk of page \(first) is inconsistent")
      }
      if plantedBug == nil, chunk.entries.contains(where: { $0.lsn > head }) {
        problems.append("local cache: the chunk of page \(first) has a version above \(head)")
      }
    }
    if used != numbers.count || used + freeChunks.count != chunks.count || stored != storedPages {
      problems.append("local cache: chunks do not add up")
    }
    return problems
  }
}
