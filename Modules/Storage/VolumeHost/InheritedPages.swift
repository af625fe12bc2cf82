import BorealisCore
import BorealisVolume

/// The immutable pages of one commit in a backup, which a volume uses for the pages that it has not written itself.
package protocol InheritedPages: Sendable {
  /// Returns a whole page, or nil if it does not exist; the call blocks.
  func page(_ page: PageID) throws(VolumeError) -> [UInt8]?
  /// Returns the first page range of `object`, from `index` on, that may hold data, or nil if none does.
  ///
  /// The call blocks. Pages for which `isOnNodes` is true may be omitted.
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>?
  /// Whether the storage nodes have the inherited version of a page, which has not changed since a backtrack's target.
  ///
  /// Such a page is read from the nodes, so that it does not depend on the backup.
  func isOnNodes(_ page: PageID) -> Bool
}

extension InheritedPages {
  package func isOnNodes(_ page: PageID) -> Bool { false }
}
