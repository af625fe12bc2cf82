import BorealisCore
import BorealisVolume

/// Moves a copy-on-write view to newer read points without changing a byte of what the view shows.
///
/// This is for a server that follows the writer by logical replication. Such a server makes each change in its own
/// pages, which therefore differ from the writer's later pages and cannot be mixed with them. Yet the view's read point
/// (its *base*) must advance, because it holds back garbage collection and eventually expires. To hide the writer's
/// changes, the old version of each changed page is first copied into the overlay. Pages that neither side changes stay
/// shared.
///
/// Only one thread at a time may use this object, but other threads may use the view meanwhile.
package final class ViewPreserver: @unchecked Sendable {
  // @unchecked: only one thread at a time calls it.
  private typealias SharedFile = (inode: InodeNumber, object: ObjectID, pages: UInt64)
  private let files: VolumeFileSystem
  private let overlay: OverlaySpace
  /// The files of the first read point whose data is still read from the base, with their sizes in pages.
  private var shared: [SharedFile] = []

  /// Limits the view to what its current base has, so that the writer's later files never become visible.
  package init(_ files: VolumeFileSystem, on overlay: OverlaySpace) throws(FileSystemError) {
    (self.files, self.overlay) = (files, overlay)
    let (all, treePages) = try VolumeFileSystem.readOnly(on: overlay.base, options: files.options).allInodes()
    var ends = [TreeStore.object: treePages]
    for file in all where file.object != 0 {
      let pages = (file.size + UInt64(files.pageSize) - 1) / UInt64(files.pageSize)
      shared.append((file.inode, ObjectID(file.object), pages))
      ends[ObjectID(file.object)] = pages
    }
    overlay.follow(ends)
  }

  /// The size of the files that are still read from the base.
  package var sharedBytes: UInt64 { shared.reduce(0) { $0 + $1.pages } * UInt64(files.pageSize) }

  /// Replaces the view's base with a newer read point.
  ///
  /// - Parameters:
  ///   - base: The new read point.
  ///   - changed: At least the pages in which the two read points differ, except for those of removed files.
  /// - Throws: `.noSpace` if the copies do not fit, or `.volume`. The view then stays at its read point.
  package func advance(to base: any PageSpace, changed: [PageID]) throws(FileSystemError) {
    let new = try VolumeFileSystem.readOnly(on: base, options: files.options)
    var remaining: [SharedFile] = []
    for file in shared {
      if try new.object(of: file.inode) == file.object {
        remaining.append(file)
      } else {
        // The writer has removed the file. Nothing is copied if the view has removed it too.
        if try files.object(of: file.inode) == file.object { try overlay.keep(file.object, upTo: file.pages) }
        overlay.unfollow(file.object)
      }
    }
    shared = remaining
    do throws(VolumeError) {
      for page in changed.sorted() { try overlay.keep(page, unlessSameIn: base) }
    } catch { throw FileSystemError(error, operation: "preserve") }
    overlay.rebase(on: base)
  }
}
