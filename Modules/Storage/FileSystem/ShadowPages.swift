import BorealisCore
import BorealisVolume

/// The pages of a file that a large commit wrote to a separate object, until they are merged into the file's object.
///
/// That separate object is the *shadow*. It begins with a map that lists runs of consecutive pages, sorted by their
/// position in the file. The pages themselves follow the map. The map never changes. A later commit to one of these
/// pages overwrites the page in the shadow, and merged pages are excluded by shrinking the range `live`.
/// Modules/Storage/Formats-FileSystem.md specifies the format.
struct ShadowPages: Hashable, Sendable {
  /// Pages that are consecutive both in the file and in the shadow.
  struct Run: Equatable {
    static let size = 16
    static let countMax: UInt64 = 1 << 16
    var pages: Range<UInt64>
    /// The index of the first page in the shadow object.
    var position: UInt64

    func encode(into bytes: inout [UInt8]) {
      bytes.appendInteger(pages.lowerBound)
      bytes.appendInteger(position << 16 | UInt64(pages.count - 1))
    }
    func position(of page: UInt64) -> UInt64 { position + (page - pages.lowerBound) }
  }
  var object: UInt64
  /// The number of entries in the map.
  var runs: UInt64
  /// The number of pages in the shadow object, including those of the map.
  var pageCount: UInt64
  /// The pages of the file to which the map still applies.
  ///
  /// Earlier pages have been merged, and later ones were truncated.
  var live: Range<UInt64>

  static func mapPages(runs: UInt64, pageSize: Int) -> UInt64 {
    (runs * UInt64(Run.size) + UInt64(pageSize) - 1) / UInt64(pageSize)
  }
}

/// The size of a file and the objects that store its data.
package struct FileLayout: Hashable, Sendable {
  /// The layout of a file that has never been written.
  package static let empty = FileLayout(object: nil, size: 0, shadow: nil)

  /// The file's main object, or nil if it has none.
  package var object: ObjectID?
  /// The size in bytes.
  package var size: UInt64
  var shadow: ShadowPages?

  /// All objects that hold pages of the file.
  package var objects: [ObjectID] { [object, shadow.map { ObjectID($0.object) }].compactMap { $0 } }
}

extension FileAttributes {
  package var layout: FileLayout { FileLayout(object: dataObject, size: size, shadow: shadow) }
  /// Whether a large commit has left shadow pages to merge or stale pages to free.
  package var isUnsettled: Bool { shadow != nil || staleEnd != 0 }
}

/// Translates the page indexes of a file into pages of the volume.
///
/// It caches only the most recently read page of a shadow map, so its memory use does not depend on the map's size.
package struct PageLocator {
  /// Reads a whole page, from the same state of the volume as the layout that is being queried.
  package typealias Read = (PageID, UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void

  private let pageSize: Int
  private var bytes: [UInt8] = []
  /// The map page that is cached in `bytes`.
  private var loaded: PageID?

  package init(pageSize: Int) { self.pageSize = pageSize }

  /// Returns the volume page that stores a page of a file, or nil if the file has no object.
  ///
  /// - Throws: Any error of `read`, or `.damaged` if the map is malformed.
  package mutating func locate(_ page: UInt64, in layout: FileLayout, _ read: Read) throws(VolumeError) -> PageID? {
    if let shadow = layout.shadow, shadow.live.contains(page), let run = try run(from: page, in: shadow, read),
      run.pages.contains(page)
    {
      return PageID(object: ObjectID(shadow.object), index: run.position(of: page))
    }
    return layout.object.map { PageID(object: $0, index: page) }
  }

  /// Returns the first run that contains `page` or lies after it.
  mutating func run(from page: UInt64, in shadow: ShadowPages, _ read: Read) throws(VolumeError) -> ShadowPages.Run? {
    let perPage = UInt64(pageSize / ShadowPages.Run.size)
    var (low, high) = (UInt64(0), shadow.runs)
    // Lookups are mostly sequential, so the search can usually be narrowed to the cached page.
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
