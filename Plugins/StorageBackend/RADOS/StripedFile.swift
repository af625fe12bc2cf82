#if RADOS
  import BorealisStorageBackend
  import BorealisSystem
  import Synchronization

  /// Stores one file of a storage node as a sequence of Ceph objects, in which missing data reads as zeros.
  ///
  /// The header (`NodeHeader`) records the index of the file's last object. Three rules apply:
  ///
  /// 1. No object exists beyond the last one in the header: the header is updated first when growing, and last when
  ///   shrinking. A crash leaves a size between the old and the new one, and truncated bytes never reappear.
  /// 2. Ceph is told to accept changes even in a full pool, except those that extend an object. Extensions are sent at
  ///   once, so that the caller gets the error.
  /// 3. Other writes stay in the cache until the next sync sends one change per object, because even a small change
  ///   takes milliseconds.
  final class StripedFile: Sendable {
    /// The maximum size of an object in bytes.
    static let objectBytes: UInt64 = 4 << 20
    /// The maximum size of a file in bytes, chosen so that no sum of offsets overflows.
    static let bytesMax: UInt64 = 1 << 60
    /// The maximum number of buffered bytes, where each write counts as at least one cache block.
    private static let bufferedMax: UInt64 = 16 << 20

    private struct State: Sendable {
      var last: UInt64
      /// The cached sizes of objects by their index, with 0 for a missing object.
      var sizes: [UInt64: UInt64]
      var buffered: [UInt64: ObjectChange] = [:]
      var bufferedBytes: UInt64 = 0
      /// A failure that left the state in Ceph unknown.
      ///
      /// All later changes are rejected.
      var failure: RADOSFailure?
    }
    /// Held throughout a change, but not by reads.
    private let state: Guarded<State>
    /// The file's size, which is atomic because reads do not lock `state`.
    ///
    /// A write raises it only after the cache has the new bytes. Release and acquire ordering ensure that a read that
    /// sees the new size also sees those bytes.
    private let end: Atomic<UInt64>
    private let file: StorageFile
    private let node: String
    private let objects: RADOSObjects
    private let header: NodeHeader
    private let cache: BlockCache

    static func name(of node: String, _ file: StorageFile, _ index: UInt64) -> String { "\(node).\(file).\(index)" }
    private func name(_ index: UInt64) -> String { Self.name(of: node, file, index) }

    init(
      _ file: StorageFile, of node: String, in objects: RADOSObjects, _ header: NodeHeader, _ cache: BlockCache
    ) throws(RADOSFailure) {
      let last = header.last(of: file)
      let size = try objects.size(of: Self.name(of: node, file, last)) ?? 0
      (self.file, self.node, self.objects, self.header, self.cache) = (file, node, objects, header, cache)
      state = Guarded(State(last: last, sizes: [last: size]))
      end = Atomic(last * Self.objectBytes + size)
    }

    var size: UInt64 { end.load(ordering: .acquiring) }

    /// The part of a range that lies in one object.
    private struct Piece {
      let object: UInt64
      /// Offsets in the object.
      let inner: Range<UInt64>
      /// Offsets from the beginning of the range.
      let outer: Range<Int>
      var start: UInt64 { object * objectBytes + inner.lowerBound }
    }
    private static func pieces(_ range: Range<UInt64>) -> [Piece] {
      guard !range.isEmpty else { return [] }
      return (range.lowerBound / objectBytes...(range.upperBound - 1) / objectBytes).map { object in
        let base = object * objectBytes
        let part = range.clamped(to: base..<base + objectBytes)
        return Piece(
          object: object, inner: part.lowerBound - base..<part.upperBound - base,
          outer: Int(part.lowerBound - range.lowerBound)..<Int(part.upperBound - range.lowerBound))
      }
    }

    // MARK: Reading

    /// Zeroes the part of `buffer` beyond the end of the file, and returns the part before the end.
    private func beforeEnd(_ buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) -> UnsafeMutableRawBufferPointer
    {
      let size = size
      let count = Int(min(UInt64(buffer.count), size - min(size, offset)))
      UnsafeMutableRawBufferPointer(rebasing: buffer[count...]).initializeMemory(as: UInt8.self, repeating: 0)
      return UnsafeMutableRawBufferPointer(rebasing: buffer[..<count])
    }

    func readIfReady(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
      let wanted = beforeEnd(buffer, at: offset)
      return wanted.isEmpty || cache.readIfKnown(file, at: offset, into: wanted)
    }

    func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(RADOSFailure) {
      let wanted = beforeEnd(buffer, at: offset)
      if wanted.isEmpty || cache.readIfKnown(file, at: offset, into: wanted) { return }
      for piece in Self.pieces(offset..<offset + UInt64(wanted.count)) {
        let part = UnsafeMutableRawBufferPointer(rebasing: wanted[piece.outer])
        let limit = min(size, (piece.object + 1) * Self.objectBytes)
        try cache.read(file, at: piece.start, into: part, limit: limit) { (start, blocks) throws(RADOSFailure) in
          try objects.read(name(piece.object), at: start % Self.objectBytes, into: blocks)
        }
      }
    }

    /// Reads from Ceph without the cache, and so without the writes that have not been sent.
    func readUncached(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(RADOSFailure) {
      let wanted: UnsafeMutableRawBufferPointer = beforeEnd(buffer, at: offset)
      guard !wanted.isEmpty else { return }
      for piece in Self.pieces(offset..<offset + UInt64(wanted.count)) {
        let part = UnsafeMutableRawBufferPointer(rebasing: wanted[piece.outer])
        _ = try objects.read(name(piece.object), at: piece.inner.lowerBound, into: part)
      }
    }

    // MARK: Changing

    func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(RADOSFailure) {
      guard !bytes.isEmpty else { return }
      try checkEnd(min(offset, Self.bytesMax) + UInt64(bytes.count))
      try changing { state throws(RADOSFailure) in
        for piece in Self.pieces(offset..<offset + UInt64(bytes.count)) {
          let part = UnsafeRawBufferPointer(rebasing: bytes[piece.outer])
          if try piece.inner.upperBound <= size(of: piece.object, &state) {
            let change = state.buffered[piece.object] ?? ObjectChange()
            state.buffered[piece.object] = change.write(part, at: piece.inner.lowerBound)
            state.bufferedBytes += max(UInt64(part.count), BlockCache.blockBytes)
            cache.write(file, at: piece.start, part, isUnsent: true)
            if state.bufferedBytes >= Self.bufferedMax { try send(&state) }
          } else {
            // Send the buffered writes first, because they are older and may overlap.
            if state.buffered[piece.object] != nil { try send(&state) }
            let change = ObjectChange().write(part, at: piece.inner.lowerBound)
            try lengthen(piece.object, to: piece.inner.upperBound, by: change, &state) {
              cache.write(file, at: piece.start, part, isUnsent: false)
            }
          }
        }
      }
    }

    func sync() throws(RADOSFailure) { try changing { state throws(RADOSFailure) in try send(&state) } }

    func reserve(upTo wanted: UInt64) throws(RADOSFailure) {
      try checkEnd(wanted)
      try changing { state throws(RADOSFailure) in
        // Extend the objects in ascending order, so that the space reserved so far has no holes if the pool fills up.
        for piece in Self.pieces(min(size, wanted)..<wanted) {
          let length = piece.inner.upperBound
          try lengthen(piece.object, to: length, by: ObjectChange().resize(to: length), &state)
        }
      }
    }

    func release(from offset: UInt64, length: UInt64) throws(RADOSFailure) {
      try changing { state throws(RADOSFailure) in
        guard offset < size, length > 0 else { return }
        let range = offset..<offset + min(length, size - offset)
        try send(&state)
        var changes: [(object: String, change: ObjectChange)] = []
        for piece in Self.pieces(range) {
          if piece.inner.count == Self.objectBytes, piece.object != state.last {
            changes.append((name(piece.object), ObjectChange().remove()))
            state.sizes[piece.object] = 0
          } else if case let size = try size(of: piece.object, &state), piece.inner.lowerBound < size {
            changes.append((name(piece.object), ObjectChange().zero(piece.inner.clamped(to: 0..<size), ofSize: size)))
          }
        }
        defer { cache.forget(file, range) }
        try objects.perform(changes)
      }
    }

    func truncate(to wanted: UInt64) throws(RADOSFailure) {
      try checkEnd(wanted)
      try changing { state throws(RADOSFailure) in
        let (before, last) = (size, wanted == 0 ? 0 : (wanted - 1) / Self.objectBytes)
        let length = wanted - last * Self.objectBytes
        if wanted > before { try lengthen(last, to: length, by: ObjectChange().resize(to: length), &state) }
        guard wanted < before else { return }
        try send(&state)
        end.store(wanted, ordering: .releasing)
        defer { cache.forget(file, wanted..<before) }
        try objects.remove((last + 1..<state.last + 1).map(name))
        try objects.perform([(name(last), ObjectChange().resize(to: length))])
        if last != state.last { try header.setLast(last, of: file) }
        state.last = last
        state.sizes = state.sizes.filter { $0.key < last }
        state.sizes[last] = length
      }
    }

    private func checkEnd(_ end: UInt64) throws(RADOSFailure) {
      guard end <= Self.bytesMax else {
        throw RADOSFailure(number: EFBIG, subject: objects.place(of: "\(node).\(file)"))
      }
    }

    /// Runs a change under the lock.
    ///
    /// After a failure, all later changes are rejected, unless the pool was merely full and no buffered write was lost.
    private func changing(_ body: (inout State) throws(RADOSFailure) -> Void) throws(RADOSFailure) {
      try state.withLock { state throws(RADOSFailure) in
        if let failure = state.failure { throw failure }
        do throws(RADOSFailure) { try body(&state) } catch {
          if !error.isFull { state.failure = error }
          throw state.failure ?? error
        }
      }
    }

    private func size(of object: UInt64, _ state: inout State) throws(RADOSFailure) -> UInt64 {
      if let known = object > state.last ? 0 : state.sizes[object] { return known }
      let found = try objects.size(of: name(object)) ?? 0
      state.sizes[object] = found
      return found
    }

    /// Applies a change that extends an object to `length`, and runs `then` before readers see the new size.
    private func lengthen(
      _ object: UInt64, to length: UInt64, by change: ObjectChange, _ state: inout State, then: () -> Void = {}
    ) throws(RADOSFailure) {
      if object > state.last {
        try header.setLast(object, of: file)
        (state.last, state.sizes[object]) = (object, 0)
        end.store(object * Self.objectBytes, ordering: .releasing)
      }
      try objects.perform(change, on: name(object), whenFull: .fail)
      state.sizes[object] = length
      then()
      if object == state.last { end.store(object * Self.objectBytes + length, ordering: .releasing) }
    }

    /// Makes the buffered writes durable.
    private func send(_ state: inout State) throws(RADOSFailure) {
      guard !state.buffered.isEmpty else { return }
      let changes = state.buffered.map { (object: name($0.key), change: $0.value) }
      (state.buffered, state.bufferedBytes) = ([:], 0)
      do throws(RADOSFailure) { try objects.perform(changes) } catch {
        // Even if Ceph only reports a full pool, despite rule 2, the writes are lost, so no later sync may succeed.
        state.failure = error.isFull ? RADOSFailure(number: EIO, subject: error.subject) : error
        throw error
      }
      cache.markSent(file)
    }
  }
#endif
