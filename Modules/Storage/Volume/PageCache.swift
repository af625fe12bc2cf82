import BorealisCore

/// The buffer pool of a writer or a reader.
///
/// Each page occupies a frame. Frames are allocated in large blocks (slabs), located through an open-addressing hash
/// table, and evicted by a clock sweep. After `share`, the frames are in a `FrameMemory` instead of slabs.
///
/// Invariant I11: A page is evicted only if its LSN is at or below the VDL, so that all its changes are durable and it
/// can be fetched again. A page above the VDL is *dirty*; pages are never written back. If no page can be evicted, the
/// new page is not cached. Source: P17 §4.2.3 as corrected by P18 §3.1.
///
/// Each frame has a checksum, which `noteChanged` sets. `PageReads.intactFrame` verifies it before a page is used.
struct PageCache: ~Copyable, @unchecked Sendable {
  // `@unchecked Sendable` is safe because this noncopyable value is the only owner of the slabs.

  private struct Frame {
    var page = PageID(object: ObjectID(0), index: 0)
    var lsn = LSN.zero
    var isUsed = false
    var isReferenced = false
    /// Whether the page was read from storage or from the local cache.
    var wasRead = false
    /// The number of deltas since the page was cached or logged as an image, which stops at its maximum.
    var deltas: UInt8 = 0
    /// The CRC32C of the page as of its last change.
    var checksum: UInt32 = 0
  }
  private var slabs: [UnsafeMutableRawPointer] = []
  /// The base-2 logarithm of the number of frames per slab.
  private let slabShift: Int
  /// The frame descriptors.
  ///
  /// While the cache shrinks there are more than `capacity`, and the excess frames receive no new pages.
  private var frames: [Frame]
  /// The hash table, in which a slot holds a frame number plus 1, or 0 if it is empty.
  private var slots: [UInt32]
  private var hand = 0
  private var freeFrames: [Int32]
  /// The VDL at which a full sweep found no evictable page; further sweeps are skipped until the VDL changes.
  private var failedSweepVDL: LSN?
  private(set) var memory: (any FrameMemory)?
  private var sharedStart: UnsafeMutableRawPointer?
  private var directory: (any FrameDirectory)?
  /// The frame at which `noteSharedReads` continues.
  private var sampledFrame = 0
  /// The capacity that `trim` restores when a compaction is complete.
  private var capacityAfterCompaction: Int?

  /// It is false only for a planted bug.
  var withdrawsChangedFrames: Bool = true

  let pageSize: Int
  private(set) var capacity: Int
  private(set) var count = 0
  private(set) var evictions: UInt64 = 0
  /// The page that the last `insert` has evicted, whose contents are still in the frame that it returned.
  private(set) var evicted: EvictedPage?

  /// See `VolumeLimits.cacheScanFrames`.
  private let scanMax: Int

  /// Creates a cache for as many pages as fit in `bytes`, but at least 8; memory is allocated on demand.
  init(pageSize: Int, bytes: Int, limits: VolumeLimits = VolumeLimits()) {
    self.pageSize = pageSize
    scanMax = limits.cacheScanFrames
    capacity = PageCache.capacity(bytes, pageSize: pageSize)
    slabShift = Int.bitWidth - 1 - min(capacity, limits.cacheSlabBytes / pageSize).leadingZeroBitCount
    frames = []
    freeFrames = []
    slots = [UInt32](repeating: 0, count: 32)
  }
  deinit {
    for slab in slabs { slab.deallocate() }
    directory?.close()
    memory?.release(from: 0)
  }
  /// Returns the number of pages that a cache of `bytes` holds.
  static func capacity(_ bytes: Int, pageSize: Int) -> Int { max(8, bytes / pageSize) }

  /// Hashes a page ID to the slot at which probing starts.
  private func slot(of page: PageID) -> Int {
    var x = page.object.value &* 0x9E37_79B9_7F4A_7C15 ^ page.index &* 0xC2B2_AE3D_27D4_EB4F
    x ^= x >> 29
    x = x &* 0xBF58_476D_1CE4_E5B9
    x ^= x >> 32
    return Int(truncatingIfNeeded: x) & (slots.count - 1)
  }
  /// Returns the frame of a page and sets its reference bit.
  mutating func find(_ page: PageID) -> Int? {
    var at = slot(of: page)
    while slots[at] != 0 {
      let frame = Int(slots[at] - 1)
      if frames[frame].page == page {
        frames[frame].isReferenced = true
        return frame
      }
      at = (at + 1) & (slots.count - 1)
    }
    return nil
  }
  /// Returns whether a page is cached, without setting its reference bit.
  func contains(_ page: PageID) -> Bool {
    var at = slot(of: page)
    while slots[at] != 0 {
      if frames[Int(slots[at] - 1)].page == page { return true }
      at = (at + 1) & (slots.count - 1)
    }
    return false
  }
  /// Returns the memory of a frame, which is valid until its page is evicted, removed or moved.
  ///
  /// The caller may change it, so other processes can no longer read the frame until it is published again. A change
  /// must end with `noteChanged` or `noteLogged`.
  func bytes(_ frame: Int) -> UnsafeMutableRawBufferPointer {
    if withdrawsChangedFrames { directory?.withdraw(frame) }
    return UnsafeMutableRawBufferPointer(mutating: contents(frame))
  }
  /// Returns the memory of a frame for reading, which leaves it published.
  func contents(_ frame: Int) -> UnsafeRawBufferPointer {
    precondition(frame >= 0 && frame < frames.count)
    if let sharedStart { return UnsafeRawBufferPointer(start: sharedStart + frame * pageSize, count: pageSize) }
    let start = slabs[frame &>> slabShift] + (frame & (1 &<< slabShift - 1)) * pageSize
    return UnsafeRawBufferPointer(start: start, count: pageSize)
  }
  /// LSN of the last record applied to the page.
  func lsn(_ frame: Int) -> LSN { frames[frame].lsn }
  /// Records that the frame now holds the page's version of `lsn`.
  mutating func noteChanged(_ frame: Int, at lsn: LSN) {
    frames[frame].lsn = lsn
    frames[frame].checksum = CRC32C.checksum(contents(frame))
  }
  /// Records that the frame holds a page that was read, with its checksum if that is already known.
  mutating func noteRead(_ frame: Int, checksum: UInt32? = nil) {
    frames[frame].wasRead = true
    if let checksum { frames[frame].checksum = checksum }
  }
  /// Returns whether the frame still has the contents of its last change.
  func isIntact(_ frame: Int) -> Bool { CRC32C.checksum(contents(frame)) == frames[frame].checksum }
  func deltas(_ frame: Int) -> UInt8 { frames[frame].deltas }
  /// Records that the writer has logged a change of the page.
  mutating func noteLogged(_ frame: Int, at lsn: LSN, isDelta: Bool) {
    noteChanged(frame, at: lsn)
    frames[frame].deltas = isDelta ? min(frames[frame].deltas, .max - 1) + 1 : 0
  }

  /// Assigns an uninitialized frame to an uncached page, or returns nil if no evictable page is found at this VDL.
  mutating func insert(_ page: PageID, lsn: LSN, vdl: LSN, plantedBug: PlantedBug?) -> Int? {
    let frame: Int
    evicted = nil
    if let free = freeFrames.popLast() {
      frame = Int(free)
    } else if frames.count < capacity {
      frame = frames.count
      frames.append(Frame())
      if sharedStart == nil, frame >> slabShift == slabs.count {
        slabs.append(.allocate(byteCount: pageSize << slabShift, alignment: 4096))
      }
      if frames.count * 2 > slots.count { rehash() }
    } else if let victim = evict(vdl: plantedBug == .evictDirtyPage ? .max : vdl) {
      frame = victim
    } else {
      return nil
    }
    frames[frame] = Frame(page: page, lsn: lsn, isUsed: true, isReferenced: true)
    var at = slot(of: page)
    while slots[at] != 0 {
      ensure(frames[Int(slots[at] - 1)].page != page, "the cache would hold two versions of a page")
      at = (at + 1) & (slots.count - 1)
    }
    slots[at] = UInt32(frame + 1)
    count += 1
    return frame
  }
  /// Removes a page even if its LSN is above the VDL.
  mutating func remove(_ page: PageID) {
    guard let frame = find(page) else { return }
    free(frame)
  }
  private mutating func free(_ frame: Int) {
    unlink(frame)
    if frame < capacity { freeFrames.append(Int32(frame)) }
  }
  mutating func removeAll() {
    closeDirectory()
    for at in slots.indices { slots[at] = 0 }
    frames.removeAll(keepingCapacity: true)
    freeFrames.removeAll(keepingCapacity: true)
    count = 0
    hand = 0
    failedSweepVDL = nil
  }

  /// Removes the pages that were changed after `lsn` and resets `evictions`, for a new writer that reuses this cache.
  mutating func removeAll(after lsn: LSN) {
    for frame in frames.indices where frames[frame].isUsed && frames[frame].lsn > lsn { free(frame) }
    evictions = 0
    failedSweepVDL = nil
  }

  // MARK: Sharing with other processes

  /// Moves the frames into `new` and replaces the directory.
  ///
  /// - Returns: False if the frames do not fit, or if they are already in other shared memory.
  mutating func share(in new: any FrameMemory, _ newDirectory: any FrameDirectory) -> Bool {
    if let memory {
      guard memory === new else { return false }
    } else {
      guard let start = new.bytes.baseAddress, max(capacity, frames.count) <= new.bytes.count / pageSize else {
        return false
      }
      for frame in frames.indices where frames[frame].isUsed {
        UnsafeMutableRawBufferPointer(start: start + frame * pageSize, count: pageSize).copyMemory(
          from: contents(frame))
      }
      for slab in slabs { slab.deallocate() }
      slabs = []
      memory = new
      sharedStart = start
    }
    closeDirectory()
    directory = newDirectory
    return true
  }
  var frameCount: Int { frames.count }
  /// Ends the access of other processes.
  mutating func closeDirectory() {
    directory?.close()
    directory = nil
  }
  /// Lets other processes read a page if it is cached with the given contents.
  mutating func publish(_ page: PageID, matching expected: UnsafeRawBufferPointer) {
    guard let frame = find(page) else { return }
    directory?.publish(frame, as: page, checksum: frames[frame].checksum, if: contents(frame), equal: expected)
  }
  /// Adds the pages that other processes have read to a working set, for a bounded number of frames in each call.
  mutating func noteSharedReads(in workingSet: inout WorkingSet) {
    guard let directory else { return }
    for _ in 0..<min(frames.count, max(8192, frames.count / 128)) {
      sampledFrame = sampledFrame + 1 < frames.count ? sampledFrame + 1 : 0
      if frames[sampledFrame].isUsed, directory.takeReference(sampledFrame, for: .workingSet) {
        workingSet.note(frames[sampledFrame].page)
      }
    }
  }

  // MARK: Changing the size

  /// Sets the capacity to the number of pages that fit in `bytes`; `trim` releases any excess memory.
  mutating func resize(bytes: Int) {
    capacityAfterCompaction = nil
    let old = capacity
    let bytesMax = memory?.bytes.count ?? .max
    capacity = PageCache.capacity(min(bytes, bytesMax), pageSize: pageSize)
    if capacity < old {
      freeFrames.removeAll { [capacity] in $0 >= capacity }
    } else if old < frames.count {
      for frame in old..<min(capacity, frames.count) where !frames[frame].isUsed { freeFrames.append(Int32(frame)) }
    }
    if hand >= capacity { hand = 0 }
    failedSweepVDL = nil
  }
  /// Lowers the capacity of a shared cache until `trim` has released its free frames, if there are many.
  ///
  /// It leaves `spare` frames, so that new pages need not evict others in the meantime. `resize` ends the compaction.
  mutating func beginCompaction(spare: Int) -> Bool {
    guard memory != nil, frames.count <= capacity, freeFrames.count > max(2 * spare, count / 8) else { return false }
    let old = capacityAfterCompaction ?? capacity
    resize(bytes: (count + spare) * pageSize)
    capacityAfterCompaction = old
    return true
  }
  /// Frees a bounded number of the frames beyond the capacity, starting with the last.
  ///
  /// A dirty page cannot be evicted (I11), so it is moved to a frame within the capacity. Waiting for the VDL to reach
  /// the page's LSN would not work, because a page that changes constantly might always be dirty. A shared cache
  /// also moves clean pages while frames are free.
  mutating func trim(vdl: LSN, plantedBug: PlantedBug?) -> CacheTrim {
    let before = frames.count
    let step = trimFrames(vdl: vdl, plantedBug: plantedBug)
    // Unlike a slab, shared memory cannot be released later, because the cache may have grown into it again by then.
    if frames.count < before { memory?.release(from: frames.count * pageSize) }
    if case .done = step, let restored = capacityAfterCompaction { resize(bytes: restored * pageSize) }
    return step
  }
  private mutating func trimFrames(vdl: LSN, plantedBug: PlantedBug?) -> CacheTrim {
    for _ in 0..<scanMax {
      if let last = slabs.last, frames.count <= (slabs.count - 1) << slabShift {
        slabs.removeLast()
        return .released(CacheSlab(last))
      }
      guard frames.count > capacity else { return .done }
      let last = frames.count - 1
      let (frame, isDirty) = (frames[last], frames[last].lsn > vdl && plantedBug != .evictDirtyPage)
      if frame.isUsed, isDirty || (memory != nil && !freeFrames.isEmpty) {
        if freeFrames.isEmpty {
          guard let victim = evict(vdl: vdl) else { return .blocked }
          freeFrames.append(Int32(victim))
        }
        unlink(last)
        guard let moved = insert(frame.page, lsn: frame.lsn, vdl: vdl, plantedBug: nil) else {
          preconditionFailure("a frame was free")
        }
        bytes(moved).copyMemory(from: UnsafeRawBufferPointer(bytes(last)))
        (frames[moved].checksum, frames[moved].wasRead) = (frame.checksum, frame.wasRead)
      } else if frame.isUsed {
        unlink(last)
      }
      frames.removeLast()
    }
    return .continues
  }

  private mutating func evict(vdl: LSN) -> Int? {
    if let failedSweepVDL, failedSweepVDL == vdl { return nil }
    var looked = 0
    var firstSpared: Int?
    // Two full sweeps find an evictable page if there is one, because the first clears the reference bits of all such
    // pages. In a large cache, `scanMax` ends the search earlier.
    while looked < min(2 * capacity, scanMax) {
      let frame = hand
      hand = hand + 1 == capacity ? 0 : hand + 1
      looked += 1
      guard frames[frame].isUsed, frames[frame].lsn <= vdl else { continue }
      let wasReadElsewhere = directory?.takeReference(frame, for: .eviction) == true
      if frames[frame].isReferenced || wasReadElsewhere {
        if firstSpared == nil { firstSpared = frame }
        frames[frame].isReferenced = false
        continue
      }
      return evict(frame: frame)
    }
    // A shared cache is the only one, so a page that is not cached would be fetched again for each read.
    if directory != nil, let firstSpared { return evict(frame: firstSpared) }
    if looked >= 2 * capacity { failedSweepVDL = vdl }
    return nil
  }
  private mutating func evict(frame: Int) -> Int {
    let old: Frame = frames[frame]
    evicted = EvictedPage(page: old.page, lsn: old.lsn, checksum: old.checksum, wasRead: old.wasRead)
    unlink(frame)
    evictions += 1
    return frame
  }
  private mutating func unlink(_ frame: Int) {
    directory?.withdraw(frame)
    let mask = slots.count - 1
    var hole = slot(of: frames[frame].page)
    while slots[hole] != UInt32(frame + 1) { hole = (hole + 1) & mask }
    // Shift later entries of the probe sequence back, so that no lookup stops at the hole.
    var next = (hole + 1) & mask
    while slots[next] != 0 {
      let home = slot(of: frames[Int(slots[next] - 1)].page)
      if (next &- home) & mask >= (next &- hole) & mask {
        slots[hole] = slots[next]
        hole = next
      }
      next = (next + 1) & mask
    }
    slots[hole] = 0
    frames[frame] = Frame()
    count -= 1
  }
  private mutating func rehash() {
    slots = [UInt32](repeating: 0, count: slots.count * 2)
    for frame in frames.indices where frames[frame].isUsed {
      var at = slot(of: frames[frame].page)
      while slots[at] != 0 { at = (at + 1) & (slots.count - 1) }
      slots[at] = UInt32(frame + 1)
    }
  }

  /// Returns a description of each violated invariant.
  borrowing func checkInvariants(lastIssued: LSN) -> [String] {
    var used = 0
    var problems: [String] = []
    for frame in frames.indices where frames[frame].isUsed {
      used += 1
      if frames[frame].lsn > lastIssued {
        problems.append("cache: page \(frames[frame].page) at LSN \(frames[frame].lsn) above \(lastIssued)")
      }
      var at = slot(of: frames[frame].page)
      while slots[at] != 0, slots[at] != UInt32(frame + 1) { at = (at + 1) & (slots.count - 1) }
      if slots[at] == 0 { problems.append("cache: page \(frames[frame].page) cannot be found") }
    }
    let unused = frames.prefix(capacity).count { !$0.isUsed }
    if used != count || unused != freeFrames.count { problems.append("cache: frames do not add up") }
    return problems
  }
}

/// The result of one step of shrinking a page cache.
package enum CacheTrim: Sendable {
  /// The cache is within its size.
  case done
  /// Another step is needed.
  case continues
  /// The next step cannot proceed until more pages are durable.
  case blocked
  /// A slab was released, and another step is needed.
  ///
  /// Dropping the value frees the memory. That takes milliseconds, so the caller must not hold a lock.
  case released(CacheSlab)
}

/// A slab that a cache no longer uses, which is freed when this object is deallocated.
package final class CacheSlab: @unchecked Sendable {
  // `@unchecked Sendable` is safe because the memory is never accessed again.
  private let memory: UnsafeMutableRawPointer
  fileprivate init(_ memory: UnsafeMutableRawPointer) { self.memory = memory }
  deinit { memory.deallocate() }
}
