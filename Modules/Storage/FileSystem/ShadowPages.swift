package import BorealisCore
package import BorealisVolume

/// Pages of a file that a large commit has put into an object of their own, until they are moved home.
///
/// The object begins with a map of runs, in the order of the file's pages; the pages follow. The map never changes:
/// later commits change a page where it is, and `live` shrinks. Bytes: Documentation/Internals/Formats-FileSystem.md.
struct ShadowPages: Hashable, Sendable {
  /// Pages that lie side by side in the file and in the shadow.
  struct Run: Equatable {
    static let size = 16
    static let countMax: UInt64 = 1 << 16
    var pages: Range<UInt64>
    /// Where the first of them is in the shadow's object.
    var position: UInt64

    func encode(into bytes: inout [UInt8]) {
      bytes.appendInteger(pages.lowerBound)
      bytes.appendInteger(position << 16 | UInt64(pages.count - 1))
    }
    func position(of page: UInt64) -> UInt64 { position + (page - pages.lowerBound) }
  }
  var object: UInt64
  /// Entries of the map.
  var runs: UInt64
  /// Pages of the object, those of the map among them.
  var pageCount: UInt64
  /// The pages of the file for which the map counts.
  ///
  /// Those before it were moved home, those behind it cut off.
  var live: Range<UInt64>

  static func mapPages(runs: UInt64, pageSize: Int) -> UInt64 {
    (runs * UInt64(Run.size) + UInt64(pageSize) - 1) / UInt64(pageSize)
  }
}

/// Where the bytes of a file are, and how many.
package struct FileLayout: Hashable, Sendable {
  /// That of a file to which nothing was ever written.
  package static let empty = FileLayout(object: nil, size: 0, shadow: nil)

  /// The object that is the home of its pages; nil where nothing was ever written.
  package var object: ObjectID?
  /// Bytes.
  package var size: UInt64
  var shadow: ShadowPages?

  /// All objects that hold pages of the file.
  package var objects: [ObjectID] { [object, shadow.map { ObjectID($0.object) }].compactMap { $0 } }
}

extension FileAttributes {
  /// Where the file's bytes are.
  package var layout: FileLayout { FileLayout(object: dataObject, size: size, shadow: shadow) }
  /// Whether a large commit has left pages to be moved home or to be given back.
  package var isUnsettled: Bool { shadow != nil || staleEnd != 0 }
}

/// Finds the pages of files, and keeps the page of a map that it has read last: no more, however long the map is.
package struct PageLocator {
  /// Reads a whole page, at the moment of the layout that is asked about.
  package typealias Read = (PageID, UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void

  private let pageSize: Int
  private var bytes: [UInt8] = []
  /// The page of a map that `bytes` are.
  private var loaded: PageID?

  package init(pageSize: Int) { self.pageSize = pageSize }

  /// Where a page of a file is; nil where nothing was ever written.
  ///
  /// - Throws: what `read` throws; `.damaged` where the map is malformed.
  package mutating func locate(_ page: UInt64, in layout: FileLayout, _ read: Read) throws(VolumeError) -> PageID? {
    if let shadow = layout.shadow, shadow.live.contains(page), let run = try run(from: page, in: shadow, read),
      run.pages.contains(page)
    {
      return PageID(object: ObjectID(shadow.object), index: run.position(of: page))
    }
    return layout.object.map { PageID(object: $0, index: page) }
  }

  /// The first run that ends behind `page`.
  mutating func run(from page: UInt64, in shadow: ShadowPages, _ read: Read) throws(VolumeError) -> ShadowPages.Run? {
    let perPage = UInt64(pageSize / ShadowPages.Run.size)
    var (low, high) = (UInt64(0), shadow.runs)
    // Neighbours are asked for one after the other, so the search mostly stays within the page that is at hand.
    if let loaded, loaded.object.value == shadow.object {
      let (first, last) = (loaded.index * perPage, min(shadow.runs, (loaded.index + 1) * perPage) - 1)
      if try entry(first, shadow, read).pages.lowerBound <= page { low = first }
      if try entry(last, shadow, read).pages.upperBound > page { high = last } else { low = last + 1 }
    }
    while low < high {
      let middle = (low + high) / 2
      if try entry(middle, shadow, read).pages.upperBound <= page { low = middle + 1 } else { high = middle }
    }
    return low < shadow.runs ? try entry(low, shadow, read) : nil
  }

  private mutating func entry(
    _ number: UInt64, _ shadow: ShadowPages, _ read: Read
  ) throws(VolumeError) -> ShadowPages.Run {
    let at = number * UInt64(ShadowPages.Run.size)
    let page = PageID(object: ObjectID(shadow.object), index: at / UInt64(pageSize))
    if loaded != page {
      loaded = nil
      if bytes.isEmpty { bytes = [UInt8](repeating: 0, count: pageSize) }
      try bytes.withUnsafeMutableBufferPointer { buffer throws(VolumeError) in
        try read(page, UnsafeMutableRawBufferPointer(buffer))
      }
      loaded = page
    }
    let offset = Int(at % UInt64(pageSize))
    let (first, packed) = bytes.withUnsafeBytes { raw in
      (
        UInt64(littleEndian: raw.loadUnaligned(fromByteOffset: offset, as: UInt64.self)),
        UInt64(littleEndian: raw.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self))
      )
    }
    let (position, count) = (packed >> 16, packed & 0xFFFF + 1)
    guard first <= VolumeFileSystem.fileSizeMax, position + count <= shadow.pageCount,
      position >= ShadowPages.mapPages(runs: shadow.runs, pageSize: pageSize)
    else {
      loaded = nil
      throw VolumeError(
        .damaged, operation: "read", page: page, detail: "entry \(number) of a file's page map is malformed")
    }
    return ShadowPages.Run(pages: first..<(first + count), position: position)
  }
}
