import BorealisCore
import BorealisVolume

/// The pages that a volume shows where it has not written its own: a state in an archive.
///
/// They never change.
package protocol InheritedPages: Sendable {
  /// A whole page; nil where it is absent. Blocks.
  func page(_ page: PageID) throws(VolumeError) -> [UInt8]?
  /// As `PageSpace.pagesInUse`. Blocks.
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>?
}
