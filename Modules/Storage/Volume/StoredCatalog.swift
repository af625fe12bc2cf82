import BorealisCore

/// Decodes the catalog of a volume that is not open.
package enum StoredCatalog {
  /// Returns the groups that have extents and the group of each page, or nil if the pages are not a catalog.
  ///
  /// `read` returns a page of the catalog, or nil if it is absent.
  package static func read(pageSize: Int, _ read: (PageID) -> [UInt8]?) -> (
    groups: [ProtectionGroupID], group: (PageID) -> ProtectionGroupID?
  )? {
    var catalog: VolumeCatalog = VolumeCatalog(pageSize: pageSize, extentPages: 1, groupPages: 1)
    var loader: CatalogLoader = CatalogLoader()
    loader.start(at: .max)
    var next: PageID? = PageID(object: .catalog, index: 0)
    while let page = next {
      let image: [UInt8]? = read(page)
      loader.receive(page, lsn: image == nil ? .zero : LSN(1), image: image ?? [], into: &catalog)
      next = loader.next(parallelMax: 1)
    }
    guard loader.phase == .done || loader.phase == .absent else { return nil }
    let groups: [Int] = catalog.used.indices.filter { catalog.used[$0] > 0 }
    return (groups.map { ProtectionGroupID(UInt32($0)) }, catalog.group)
  }
}
