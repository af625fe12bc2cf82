#if RADOS
  import BorealisCore
  import BorealisStorageBackend
  import BorealisSystem

  /// Caches the blocks that a storage node has recently read or written, as the page cache does for local files.
  ///
  /// Each block tracks its valid bytes. Data from Ceph is copied only to the bytes that are not valid yet, so a slow
  /// fetch cannot overwrite a newer write. The lock is never held during a Ceph request.
  final class BlockCache: Sendable {
    /// The size of a block in bytes, which divides the size of a Ceph object.
    static let blockBytes: UInt64 = 64 << 10
    /// The maximum number of read-ahead blocks.
    private static let aheadMax: UInt64 = 15

    fileprivate struct Key: Hashable {
      var file: StorageFile
      var index: UInt64
    }
    private final class Block: @unchecked Sendable {
      // @unchecked: only touched under the cache's lock.
      var key: Key
      /// The data, in memory that is allocated with `mmap` for this block alone.
      ///
      /// `malloc` is avoided because it keeps freed memory in per-thread arenas. Many threads allocate blocks, so each
      /// arena could grow to the size of the whole cache.
      let bytes: UnsafeMutableRawPointer
      /// The file offsets whose bytes are valid.
      var known = ByteRanges()
      /// Whether the block has writes that were not sent to Ceph, which prevents its eviction.
      var isUnsent = false
      var wasUsed = false
      /// The block's index in `State.ring`.
      var place = 0

      init(_ key: Key) {
        let mapped = mmap(nil, Int(blockBytes), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
        guard let mapped, mapped != MAP_FAILED else {
          fatalError("could not allocate memory for the cache of a storage node")
        }
        (self.key, bytes) = (key, mapped)
      }
      deinit { munmap(bytes, Int(blockBytes)) }

      var range: Range<UInt64> { key.index * blockBytes..<(key.index + 1) * blockBytes }
      /// Copies this block's part of `wanted` into `buffer`, which corresponds to the whole range.
      func copy(_ wanted: Range<UInt64>, into buffer: UnsafeMutableRawBufferPointer) {
        let part = wanted.clamped(to: range)
        buffer.baseAddress?.advanced(by: Int(part.lowerBound - wanted.lowerBound))
          .copyMemory(from: bytes + Int(part.lowerBound - range.lowerBound), byteCount: part.count)
        wasUsed = true
      }
      /// Copies the file range `part` into this block from `source`, whose first byte is at the file offset `start`.
      func take(_ part: Range<UInt64>, from source: UnsafeRawPointer, at start: UInt64) {
        (bytes + Int(part.lowerBound - range.lowerBound))
          .copyMemory(from: source + Int(part.lowerBound - start), byteCount: part.count)
        known.insert(part)
      }
    }
    private struct State: Sendable {
      var blocks: [Key: Block] = [:]
      /// All blocks, in the order of the clock sweep that evicts them.
      var ring: [Block] = []
      var hand = 0
      var unsent: [StorageFile: [Block]] = [:]
    }
    private let state = Guarded(State())
    /// The maximum number of blocks, which is exceeded if all blocks have unsent writes and so cannot be evicted.
    private let capacity: Int

    init(capacity: ByteCount) { self.capacity = max(1, Int(clamping: capacity.value / Self.blockBytes)) }

    private static func indices(_ range: Range<UInt64>) -> ClosedRange<UInt64> {
      range.lowerBound / blockBytes...(range.upperBound - 1) / blockBytes
    }

    /// Fills a nonempty `buffer` from the cache, or returns false and leaves its contents undefined.
    func readIfKnown(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
      let wanted = offset..<offset + UInt64(buffer.count)
      return state.withLock { state in
        for index in Self.indices(wanted) {
          guard let block = state.blocks[Key(file: file, index: index)],
            block.known.covers(wanted.clamped(to: block.range))
          else { return false }
          block.copy(wanted, into: buffer)
        }
        return true
      }
    }

    /// Fills a nonempty `buffer`, loading the incomplete blocks with one call of `fetch`.
    ///
    /// Sequential access also reads ahead, but only blocks that start below `limit`.
    func read(
      _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer, limit: UInt64,
      fetch: (UInt64, UnsafeMutableRawBufferPointer) throws(RADOSFailure) -> Void
    ) throws(RADOSFailure) {
      let wanted = offset..<offset + UInt64(buffer.count)
      // Keep references to the blocks during the fetch. A block may hold a write that Ceph does not have yet, and that
      // the fetched data therefore lacks. That write could be sent and its block evicted before the fetch returns.
      let (blocks, lacking) = state.withLock { state in
        let blocks = Self.indices(wanted).map { block(Key(file: file, index: $0), &state) }
        let lacking = blocks.filter { !$0.known.covers(wanted.clamped(to: $0.range)) }
        return (blocks, lacking + (lacking.last.map { blocksAhead(of: $0.key, limit: limit, &state) } ?? []))
      }
      if let start = lacking.first?.range.lowerBound, let end = lacking.last?.range.upperBound {
        let fetched = UnsafeMutableRawPointer.allocate(byteCount: Int(end - start), alignment: 16)
        defer { fetched.deallocate() }
        try fetch(start, UnsafeMutableRawBufferPointer(start: fetched, count: Int(end - start)))
        state.withLock { _ in
          for block in lacking {
            var gaps = ByteRanges(block.range)
            for range in block.known.ranges { gaps.remove(range) }
            for gap in gaps.ranges { block.take(gap, from: fetched, at: start) }
          }
        }
      }
      state.withLock { _ in for block in blocks { block.copy(wanted, into: buffer) } }
    }

    /// Allocates read-ahead blocks after `key`, at most one fewer than the consecutive cached blocks just before `key`.
    ///
    /// Sequential scans therefore soon use large requests, while random reads rarely read ahead.
    private func blocksAhead(of key: Key, limit: UInt64, _ state: inout State) -> [Block] {
      func isHere(_ index: UInt64) -> Bool { state.blocks[Key(file: key.file, index: index)] != nil }
      let most = min(Self.aheadMax, UInt64(capacity / 4))
      let before = (key.index - min(key.index, most + 1)..<key.index).reversed().prefix(while: isHere).count
      let ahead = (key.index + 1..<key.index + UInt64(max(1, before))).prefix {
        $0 * Self.blockBytes < limit && !isHere($0)
      }
      return ahead.map { block(Key(file: key.file, index: $0), &state) }
    }

    /// Caches a nonempty write.
    ///
    /// With `isUnsent`, Ceph does not have the write yet, so its blocks are pinned in the cache until `markSent`.
    func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer, isUnsent: Bool) {
      guard let source = bytes.baseAddress else { return }
      let written = offset..<offset + UInt64(bytes.count)
      state.withLock { state in
        for index in Self.indices(written) {
          let block = block(Key(file: file, index: index), &state)
          block.take(written.clamped(to: block.range), from: source, at: offset)
          guard isUnsent, !block.isUnsent else { continue }
          block.isUnsent = true
          state.unsent[file, default: []].append(block)
        }
      }
    }

    /// Unpins a file's blocks after Ceph has acknowledged all of its writes.
    func markSent(_ file: StorageFile) {
      state.withLock { state in
        for block in state.unsent.removeValue(forKey: file) ?? [] { block.isUnsent = false }
      }
    }

    /// Drops the blocks that a range touches, after that range was changed in Ceph; the file must have no unsent
    /// writes.
    func forget(_ file: StorageFile, _ range: Range<UInt64>) {
      guard !range.isEmpty else { return }
      let indices = Self.indices(range)
      state.withLock { state in
        let touched =
          indices.count < state.ring.count
          ? indices.compactMap { state.blocks[Key(file: file, index: $0)] }
          : state.ring.filter { $0.key.file == file && indices.contains($0.key.index) }
        for block in touched { remove(block, &state) }
      }
    }

    func removeAll() { state.withLock { $0 = State() } }

    /// Returns the block for `key`, and allocates it if necessary.
    private func block(_ key: Key, _ state: inout State) -> Block {
      if let found = state.blocks[key] { return found }
      // Two passes of the clock sweep reach every block that can be evicted, so the search ends after them.
      var steps = 2 * state.ring.count
      var evicted: Block?
      while state.ring.count >= capacity, steps > 0 {
        steps -= 1
        state.hand = (state.hand + 1) % state.ring.count
        let old = state.ring[state.hand]
        guard !old.wasUsed, !old.isUnsent else {
          old.wasUsed = false
          continue
        }
        remove(old, &state)
        evicted = old
      }
      // Reuse the evicted block's memory unless a read still refers to it.
      let new = (isKnownUniquelyReferenced(&evicted) ? evicted : nil) ?? Block(key)
      (new.key, new.known) = (key, ByteRanges())
      new.place = state.ring.count
      state.ring.append(new)
      state.blocks[key] = new
      return new
    }
    private func remove(_ block: Block, _ state: inout State) {
      state.blocks[block.key] = nil
      let last = state.ring.removeLast()
      guard last !== block else { return }
      state.ring[block.place] = last
      last.place = block.place
    }
  }
#endif
