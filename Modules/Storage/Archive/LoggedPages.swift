import BorealisCore

/// The pages that have a record in any of some log files.
package struct LoggedPages: Sendable {
  private let indexes: [LayerIndex]
  private let lookup: LayerLookup

  package init(_ indexes: [LayerIndex]) { (self.indexes, lookup) = (indexes, LayerLookup(indexes)) }

  package func contains(_ page: PageID) -> Bool {
    lookup.layers(near: page).contains { indexes[Int($0)].entry(of: page) != nil }
  }
  /// Returns the first span of such pages at or after `page`.
  package func span(from page: PageID) -> PageSpan? {
    lookup.layers(from: page).compactMap { indexes[Int($0)].span(from: page) }.min { $0.first < $1.first }
  }
  package func overlaps(_ range: ClosedRange<PageID>) -> Bool {
    span(from: range.lowerBound).map { $0.first <= range.upperBound } ?? false
  }
}
