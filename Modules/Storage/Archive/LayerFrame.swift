import BorealisCore
import BorealisWire

/// A part of a layer's changes that is compressed by itself, and ends where a page's changes end.
package struct LayerFrame: Sendable {
  /// The size after which a frame ends.
  static let targetSize = 64 << 10
  /// The size of all changes of a layer, beyond which its frame table counts as damaged.
  private static let contentsMax = 1 << 28

  /// The position among the uncompressed changes, to which the index refers.
  package let contents: Range<Int>
  /// The position in the object; a frame that compression did not shorten is stored as it is.
  package let stored: Range<Int>

  /// Returns the changes in the bytes of `stored`.
  package func decompress(_ bytes: ArraySlice<UInt8>) throws(DecodeError) -> [UInt8] {
    guard stored.count != contents.count else { return Array(bytes) }
    guard let library = Zstandard.installed else { throw DecodeError(.unsupportedVersion, "layer.frame") }
    guard let changes = library.decompressed(bytes, size: contents.count) else {
      throw DecodeError(.checksumMismatch, "layer.frame", offset: stored.lowerBound)
    }
    return changes
  }

  /// Removes the frame table from the end of an index, and returns its frames, which must fill `storedSize` bytes.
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
