/// A cipher for files that are changed in place, which encrypts each block of 16 bytes separately.
///
/// The ciphertext of a block has the same size and the same offset in the file as its plaintext.
///
/// Files that share a key use different values of `stream`, so that equal data has different ciphertext. A stored block
/// of zeros decrypts to zeros, so the holes of a sparse file still read as zeros.
package protocol SectorCipher: Sendable {
  /// Encrypts whole blocks in place.
  func encrypt(_ blocks: UnsafeMutableRawBufferPointer, at offset: UInt64, stream: UInt8)
  /// Decrypts whole blocks in place.
  func decrypt(_ blocks: UnsafeMutableRawBufferPointer, at offset: UInt64, stream: UInt8)
}

extension SectorCipher {
  /// Returns whether a range consists of whole blocks.
  package func isAligned(_ offset: UInt64, _ count: Int) -> Bool { offset % 16 == 0 && count % 16 == 0 }

  /// Fills `buffer` with the plaintext of any range; `load` reads stored bytes, and must supply zeros beyond the end of
  /// the file.
  package func read<Failure>(
    into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, stream: UInt8 = 0,
    load: (UnsafeMutableRawBufferPointer, UInt64) throws(Failure) -> Void
  ) throws(Failure) {
    guard !isAligned(offset, buffer.count) else {
      try load(buffer, offset)
      return decrypt(buffer, at: offset, stream: stream)
    }
    let skipped = Int(offset % 16)
    let blocks = UnsafeMutableRawBufferPointer.allocate(byteCount: (skipped + buffer.count + 15) & ~15, alignment: 16)
    defer { blocks.deallocate() }
    try read(into: blocks, at: offset - UInt64(skipped), stream: stream, load: load)
    buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: blocks[skipped..<(skipped + buffer.count)]))
  }

  /// Stores the ciphertext of any range, widened to whole blocks.
  ///
  /// A block that is only partly covered is read with `load` and then rewritten, so the caller must not let two writes
  /// to the same block overlap in time.
  package func write<Failure>(
    _ bytes: UnsafeRawBufferPointer, at offset: UInt64, stream: UInt8 = 0,
    load: (UnsafeMutableRawBufferPointer, UInt64) throws(Failure) -> Void,
    store: (UnsafeRawBufferPointer, UInt64) throws(Failure) -> Void
  ) throws(Failure) {
    guard !bytes.isEmpty else { return try store(bytes, offset) }
    let skipped = Int(offset % 16)
    let (start, end) = (offset - UInt64(skipped), skipped + bytes.count)
    let blocks = UnsafeMutableRawBufferPointer.allocate(byteCount: (end + 15) & ~15, alignment: 16)
    defer { blocks.deallocate() }
    for edge in [skipped, end] where edge % 16 != 0 {
      let first = edge & ~15
      let block = UnsafeMutableRawBufferPointer(rebasing: blocks[first..<(first + 16)])
      try read(into: block, at: start + UInt64(first), stream: stream, load: load)
    }
    UnsafeMutableRawBufferPointer(rebasing: blocks[skipped..<end]).copyMemory(from: bytes)
    encrypt(blocks, at: start, stream: stream)
    try store(UnsafeRawBufferPointer(blocks), start)
  }

  /// Makes any range read as zeros; `punch` does that for whole blocks, and `put` writes plaintext.
  package func clear<Failure>(
    _ range: Range<UInt64>, punch: (Range<UInt64>) throws(Failure) -> Void,
    put: (UnsafeRawBufferPointer, UInt64) throws(Failure) -> Void
  ) throws(Failure) {
    let first = min(range.upperBound, (range.lowerBound + 15) & ~15)
    let last = max(first, range.upperBound & ~15)
    let zeros = UnsafeMutableRawBufferPointer.allocate(byteCount: 16, alignment: 16)
    defer { zeros.deallocate() }
    zeros.initializeMemory(as: UInt8.self, repeating: 0)
    for edge in [range.lowerBound..<first, last..<range.upperBound] where !edge.isEmpty {
      try put(UnsafeRawBufferPointer(rebasing: zeros[..<edge.count]), edge.lowerBound)
    }
    try punch(first..<last)
  }
}
