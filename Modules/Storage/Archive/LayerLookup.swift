import BorealisCore

/// Finds the log files (layers) that may contain a page, so that the cost of a read does not grow with the log.
///
/// A layer's number is its position in the array that is passed to the initializer.
package struct LayerLookup: Sendable {
  private static let groupPages: UInt64 = 256
  /// The aligned ranges of 256 pages that any layer touches, in ascending order, with the numbers of those layers.
  private let groups: [(first: PageID, layers: [Int32])]

  package init(_ indexes: [LayerIndex]) {
    var found: [PageID: [Int32]] = [:]
    for (number, index) in indexes.enumerated() {
      var last: PageID?
      for place in 0..<index.count {
        let group = Self.group(of: index[place].page)
        if group != last { found[group, default: []].append(Int32(number)) }
        last = group
      }
    }
    groups = found.map { ($0, $1) }.sorted { $0.first < $1.first }
  }
  /// Returns, in ascending order, a superset of the numbers of the layers that contain `page`.
  package func layers(near page: PageID) -> [Int32] {
    let at = place(of: page)
    return at < groups.count && groups[at].first == Self.group(of: page) ? groups[at].layers : []
  }
  /// Returns a superset of the numbers of the layers that contain the first stored page at or after `page`.
  ///
  /// Two ranges are included, because all stored pages of the first range may precede `page`.
  package func layers(from page: PageID) -> [Int32] { groups[place(of: page)...].prefix(2).flatMap(\.layers) }

  private func place(of page: PageID) -> Int {
    let group = Self.group(of: page)
    return partitionPoint(groups.count) { groups[$0].first >= group }
  }
  private static func group(of page: PageID) -> PageID {
    PageID(object: page.object, index: page.index - page.index % groupPages)
  }
}
