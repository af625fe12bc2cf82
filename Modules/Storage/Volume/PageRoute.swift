import BorealisCore
import BorealisWire

/// The information needed to request consecutive pages (a *run*) at a read point directly from storage, bypassing the
/// cache.
package struct PageRoute: Sendable {
  /// The header for the request, in which the caller must set itself as the sender in order to get the response.
  package var header: MessageHeader
  package let requiredSCL: LSN
  /// The nodes that may have the pages.
  package let nodes: [NodeID]
  /// The number of pages to request, which is limited so that the run does not cross the end of an extent.
  package let count: Int
}

extension PageReads {
  /// Returns the route of a run, and adds its pages to the read statistics.
  ///
  /// It returns nil if the pages belong to no group, or if most of them are cached and `evenIfCached` is false.
  fileprivate mutating func route<Group: ReadableGroup>(
    from first: PageID, count wanted: Int, at readPoint: LSN, evenIfCached: Bool, _ catalog: VolumeCatalog,
    _ groups: [Group]
  ) -> PageRoute? {
    guard let number = catalog.group(of: first), Int(number.value) < groups.count else { return nil }
    let extent = catalog.layout.extent(of: first.index)
    let count = min(UInt64(wanted), catalog.layout.start(of: extent) + catalog.layout.size(of: extent) - first.index)
    let cached = (0..<count).count { cache.contains(PageID(object: first.object, index: first.index + $0)) }
    guard evenIfCached || 2 * cached <= count else { return nil }
    let group = groups[Int(number.value)]
    let (members, required) = (group.configuration.members, group.tail.required(at: readPoint))
    var header = segments.envelope
    (header.group, header.membershipEpoch) = (number, group.configuration.epoch)
    pagesAhead += count
    let serving = members.indices.filter { members[$0].kind == .full && group.mayServe(member: $0, upTo: required) }
    return PageRoute(header: header, requiredSCL: required, nodes: serving.map { members[$0].node }, count: Int(count))
  }
}

extension VolumeWriter {
  /// Returns the route of a run at an open read point, or nil if the caller must use `read` instead.
  package mutating func route(from first: PageID, count: Int, at readPoint: LSN, evenIfCached: Bool) -> PageRoute? {
    guard isOpen, !isFenced, readPoint >= minReadPoint, readPoint <= vdl else { return nil }
    return pages.route(from: first, count: count, at: readPoint, evenIfCached: evenIfCached, catalog, groups)
  }
}

extension VolumeReader {
  /// Returns the route of a run at an open read point, or nil if the caller must use `read` instead.
  package mutating func route(from first: PageID, count: Int, at readPoint: LSN, evenIfCached: Bool) -> PageRoute? {
    // A read point from before the reader last attached may need an earlier catalog, but routes use the current one.
    guard isAttached, readPoint >= lowestReadPoint, readPoint <= appliedVDL,
      formerCatalogs.catalog(at: readPoint) == nil
    else { return nil }
    return pages.route(from: first, count: count, at: readPoint, evenIfCached: evenIfCached, catalog, groups)
  }
}
