import BorealisCore
import BorealisWire

/// An independently compressed range of a layer's changes, which are its log records sorted by page.
///
/// All changes of one page are in the same frame.
package struct LayerFrame: Sendable {
  /// The maximum uncompressed size of a layer's changes in bytes; a layer that declares more counts as corrupt.
  private static let contentsMax = 1 << 28

  /// The byte range in the uncompressed changes, which is what the offsets in the layer's index refer to.
  package let contents: Range<Int>
  /// The byte range in the backup object; a frame that compression did not shorten is stored uncompressed.
  package let stored: Range<Int>

  /// Returns the frame's uncompressed changes, given the bytes that the object has in the range `stored`.
  package func decompress(_ bytes: ArraySlice<UInt8>) throws(DecodeError) -> [UInt8] {
    guard stored.count != contents.count else { return Array(bytes) }
    guard let library = Zstandard.installed else { throw DecodeError(.unsupportedVersion, "layer.frame") }
    guard let changes = library.decompressed(bytes, size: contents.count) else {
      throw DecodeError(.checksumMismatch, "layer.frame", offset: stored.lowerBound)
    }
    return changes
  }

  /// Removes the frame table from the end of a layer's index, and returns the frames that it lists.
  ///
  /// The table has the ends of `contents` and `stored` for each frame, and then the number of frames, all as 32-bit
  /// integers. The stored sizes of the frames must add up to `storedSize` bytes.
  static func takeTable(from index: inout [UInt8], storedSize: Int) throws(DecodeError) -> [LayerFrame] {
    let count = Int(try Array(index.suffix(4)).reading("layer.frames") { r throws(DecodeError) in try r.u32() })
    let invalid = DecodeError(.invalidField, "layer.frames")
    guard 8 * count + 4 <= index.count else { throw invalid }
    let table = Array(index.suffix(8 * count + 4))
    index.removeLast(table.count)
    return try table.reading("layer.frames") { r throws(DecodeError) in
      var (frames, contents, stored): ([LayerFrame], Int, Int) = ([], 0, 0)
      for _ in 0..<count {
        let (contentsEnd, storedEnd) = (Int(try r.u32()), Int(try r.u32()))
        guard contents < contentsEnd, contentsEnd <= contentsMax, stored < storedEnd else { throw invalid }
        frames.append(LayerFrame(contents: contents..<contentsEnd, stored: stored..<storedEnd))
        (contents, stored) = (contentsEnd, storedEnd)
      }
      guard stored == storedSize else { throw invalid }
      return frames
    }
  }
}
