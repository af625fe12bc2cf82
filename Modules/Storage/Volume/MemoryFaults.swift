import BorealisCore

// The means by which the simulator and the tests damage memory.
extension PageCache {
  /// Flips a bit of a cached page, and returns false if the page is not cached.
  ///
  /// - Parameter isHidden: Whether the checksum changes too, as if the bit had flipped just after a verification.
  fileprivate mutating func flip(bit: Int, of page: PageID, isHidden: Bool) -> Bool {
    guard let frame = find(page) else { return false }
    // Unlike `bytes`, this leaves the frame published.
    UnsafeMutableRawBufferPointer(mutating: contents(frame))[bit / 8] ^= 1 << UInt8(bit % 8)
    if isHidden { noteChanged(frame, at: lsn(frame)) }
    return true
  }
}

extension VolumeWriter {
  package mutating func flipCachedBit(_ bit: Int, of page: PageID, isHidden: Bool = false) -> Bool {
    pages.cache.flip(bit: bit, of: page, isHidden: isHidden)
  }
}

extension VolumeReader {
  package mutating func flipCachedBit(_ bit: Int, of page: PageID) -> Bool {
    pages.cache.flip(bit: bit, of: page, isHidden: false)
  }
}
