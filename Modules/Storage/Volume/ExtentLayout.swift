/// The division of an object's pages into extents, the unit in which they are assigned to protection groups.
///
/// If `firstPages` is 0, all extents have the same size. Otherwise the first extent ends at page `firstPages`, and each
/// further boundary is sixteen times the previous one until `pages` is reached. A small file therefore uses little of a
/// group's capacity.
struct ExtentLayout: Sendable, Equatable {
  static let growth: UInt64 = 16

  /// The number of pages in a full-size extent.
  let pages: UInt64
  /// The number of pages in the first extent, or 0 if all extents have the same size.
  let firstPages: UInt64
  /// The exclusive upper bounds of the small extents, of which the last equals `pages`.
  private let ends: [UInt64]

  init(pages: UInt64, firstPages: UInt64) {
    self.pages = max(1, pages)
    self.firstPages = firstPages < self.pages ? firstPages : 0
    var ends: [UInt64] = []
    var end = self.firstPages
    while end > 0, end < self.pages {
      ends.append(end)
      end *= ExtentLayout.growth
    }
    if !ends.isEmpty { ends.append(self.pages) }
    self.ends = ends
  }
  /// The extent that holds a page.
  func extent(of page: UInt64) -> UInt64 {
    guard !ends.isEmpty else { return page / pages }
    guard page < pages else { return page / pages + UInt64(ends.count) - 1 }
    var extent = 0
    while page >= ends[extent] { extent += 1 }
    return UInt64(extent)
  }
  /// The first page of an extent.
  func start(of extent: UInt64) -> UInt64 {
    guard !ends.isEmpty else { return extent * pages }
    if extent >= UInt64(ends.count) { return (extent - UInt64(ends.count) + 1) * pages }
    return extent == 0 ? 0 : ends[Int(extent) - 1]
  }
  /// The number of pages in an extent.
  func size(of extent: UInt64) -> UInt64 {
    extent < UInt64(ends.count) ? ends[Int(extent)] - start(of: extent) : pages
  }
}
