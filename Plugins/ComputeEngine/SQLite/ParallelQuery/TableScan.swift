import BorealisComputeEngine
import BorealisCore
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// Prefetches the B-tree leaves of a table for Parallel Query, filtered by the storage nodes, and gives them to SQLite.
///
/// A leaf that this type does not supply is read unfiltered as usual, so a failure here only makes the scan slower.
final class TableScan {
  /// The leaves that one request for a range of up to 64 volume pages covers.
  private struct Run {
    /// The numbers of the leaves in the order of the table, with their positions in the request.
    var leaves: ArraySlice<(page: UInt64, position: Int)>
    let request: FilteredReads.Request?
    /// The reply and the bytes of each page in it, once the first leaf has been read.
    var reply: (bytes: [UInt8], images: [Range<Int>])?
  }
  /// The minimum estimated size of a table that is filtered, unless `init` is called with `isForced`.
  static let bytesMin: UInt64 = 32 << 20
  /// The limits on the requests in flight, and on the unwanted pages between two consecutive leaves of one request.
  private static let (windowMax, gapMax): (Int, UInt64) = (32, 8)

  private unowned let handle: DatabaseHandle
  private let reads: FilteredReads
  /// The page with one row of NULLs that replaces a leaf without matching rows; see `LeafFilter.placeholder`.
  private let placeholder: [UInt8]?
  /// For each level of interior pages, the children that are still to come.
  private var levels: [ArraySlice<UInt64>] = []
  private var upcoming: [(page: UInt64, id: PageID)] = []
  private var runs: [Run] = []
  /// The current limit on requests in flight, which begins small because a statement with LIMIT may end early.
  private var window = 2
  private(set) var counts = ParallelQueryCounts()

  /// Returns nil if the nodes cannot filter the table, or if it seems to be small and `isForced` is false.
  ///
  /// The size is estimated from the numbers of children on the B-tree's leftmost path.
  init?(root: Int, _ filter: LeafFilter, of handle: DatabaseHandle, isForced: Bool) {
    var (levels, page, bytes) = ([ArraySlice<UInt64>](), UInt64(root), Double(handle.pageSize))
    while levels.count < 20, let children = Self.children(of: page, handle) {
      if !levels.isEmpty { levels[levels.count - 1].removeFirst() }
      levels.append(children[...])
      (page, bytes) = (children[0], bytes * Double(children.count))
    }
    guard (1..<20).contains(levels.count), isForced || bytes >= Double(Self.bytesMin),
      let reads = handle.filteredReads(filter, evenIfCached: isForced)
    else { return nil }
    (self.handle, self.reads, self.levels) = (handle, reads, levels)
    placeholder = filter.tests.isEmpty ? nil : filter.placeholder
    refill()
  }

  /// Returns the children of an interior page of a table, or nil for any other page.
  private static func children(of page: UInt64, _ handle: DatabaseHandle) -> [UInt64]? {
    guard let bytes = handle.wholePage(page), bytes[0] == 0x05 else { return nil }
    func number(_ at: Int, _ size: Int) -> Int { bytes[at..<at + size].reduce(0) { $0 << 8 | Int($1) } }
    guard 12 + 2 * number(3, 2) <= bytes.count else { return nil }
    let cells = (0..<number(3, 2)).map { number(12 + 2 * $0, 2) } + [8]
    return cells.allSatisfy { $0 + 4 <= bytes.count } ? cells.map { UInt64(number($0, 4)) } : nil
  }
  private func nextLeaf() -> UInt64? {
    guard var level = levels.lastIndex(where: { !$0.isEmpty }) else { return nil }
    while level < levels.count - 1 {
      guard let children = Self.children(of: levels[level].removeFirst(), handle) else {
        levels = []
        return nil
      }
      level += 1
      levels[level] = children[...]
    }
    return levels[level].removeFirst()
  }
  private func refill() {
    while runs.count < window {
      while upcoming.count < 64, let page = nextLeaf() {
        if let id = handle.location(of: page) { upcoming.append((page, id)) } else { levels = [] }
      }
      guard let first = upcoming.first?.id else { return }
      var leaves: [(page: UInt64, position: Int)] = []
      for (page, id) in upcoming {
        let (position, least) = (id.index &- first.index, UInt64((leaves.last?.position ?? -1) + 1))
        guard id.object == first.object, position < 64, (least...least + Self.gapMax).contains(position) else { break }
        leaves.append((page, Int(position)))
      }
      let request = reads.request(from: first, wanted: leaves.reduce(0) { $0 | 1 << $1.position })
      runs.append(Run(leaves: leaves.prefix { $0.position < request?.count ?? 64 }, request: request))
      upcoming.removeFirst(runs[runs.count - 1].leaves.count)
    }
  }

  /// Fills `buffer` and returns true if `page` is the next leaf and a node has sent it.
  func read(_ page: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    guard runs.first?.leaves.first?.page == page else { return false }
    let position = runs[0].leaves.removeFirst().position
    defer {
      if runs[0].leaves.isEmpty {
        runs.removeFirst()
        window = min(Self.windowMax, window + 1)
        refill()
      }
    }
    guard let request = runs[0].request else { return false }
    if runs[0].reply == nil { runs[0].reply = receive(request) }
    // 0x0D is the type byte of a table leaf. A node sends only that byte if the filter has removed all rows.
    guard let (bytes, images) = runs[0].reply, position < images.count, let type = bytes[images[position]].first,
      type == 0x0D, let image = images[position].count > 1 ? bytes[images[position]] : placeholder?[...]
    else { return false }
    image.withUnsafeBytes { buffer.copyMemory(from: $0) }
    UnsafeMutableRawBufferPointer(rebasing: buffer[image.count...]).initializeMemory(as: UInt8.self, repeating: 0)
    let saved = buffer.count - images[position].count - PageRun.overhead
    if saved > 0 { counts.add(ParallelQueryCounts(pagesPruned: 1, bytesSaved: UInt64(saved))) }
    return true
  }
  private func receive(_ request: FilteredReads.Request) -> (bytes: [UInt8], images: [Range<Int>]) {
    guard let run = handle.scope.activity.waiting(for: .pageRead, { reads.wait(for: request) }) else { return ([], []) }
    var images: [Range<Int>] = []
    run.forEach { _, _, image in
      let start = (images.last?.upperBound ?? run.range.lowerBound) + PageRun.overhead
      images.append(start..<start + image.count)
    }
    return (run.bytes, images)
  }
}

extension DatabaseHandle {
  /// Returns a page by SQLite's number without any filter, or nil if it cannot be read.
  func wholePage(_ number: UInt64) -> [UInt8]? {
    guard number >= 1, number <= size / UInt64(pageSize) else { return nil }
    var bytes = [UInt8](repeating: 0, count: pageSize)
    return bytes.withUnsafeMutableBytes { try? readPart(number - 1, 0, $0) } == nil ? nil : bytes
  }
  fileprivate func filteredReads(_ filter: LeafFilter, evenIfCached: Bool) -> FilteredReads? {
    guard let snapshot, readLSN == snapshot.lsn, staging.isEmpty else { return nil }
    switch vfs.origin {
    case .writer(let volume): return volume.filteredReads(at: snapshot.lsn, filter, evenIfCached: evenIfCached)
    case .reader(let reader): return reader.filteredReads(at: snapshot.lsn, filter, evenIfCached: evenIfCached)
    case .still: return nil
    }
  }
}
