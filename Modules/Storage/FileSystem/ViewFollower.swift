import BorealisCore
import BorealisVolume
import Synchronization

/// Moves a copy-on-write view to newer read points while it is in use, and drops private pages that become redundant.
///
/// The view's read point is its *base*, and its private pages are those in the overlay. This type is for a server that
/// replays the writer's WAL into a view of the writer's files, and whose replayed pages match what the writer has
/// written or will write. The files whose pages match in this way are *followed*: the view reads their unchanged pages
/// from each new base. The other files that are still needed are copied into the overlay before the view leaves its
/// first read point, so that a new base never changes them. Files that the writer and the replay both create later can
/// be added with `follow`.
///
/// ## Contract
/// The caller may pass a new base to `advance` once its replay has passed everything that the writer had logged when
/// that read point was opened. The new base's version of a page of a followed file must then be a valid replacement for
/// the old base's, unless the caller has changed that page in the view or is writing it. The follower itself handles
/// file sizes, truncated pages, and files that the writer has removed or replaced but the view has not.
///
/// Only one thread may call the follower, but other threads may use the view concurrently.
/// Plugins/ComputeEngine/PostgreSQL.md explains why PostgreSQL meets the contract.
package final class ViewFollower {
  /// The limit on the pages that `advance` copies for one file that the writer has removed and the view has not.
  private static let keptPagesMax = 8192

  /// The inode and object of a followed file in the base.
  private struct Source {
    let inode: InodeNumber
    let object: ObjectID
    /// The corresponding inode in the view.
    let own: InodeNumber
  }
  private let files: VolumeFileSystem
  private let overlay: OverlaySpace
  /// The followed files, by their object in the view.
  private var followed: [ObjectID: Source] = [:]
  /// The page at which `trim` continues.
  private var cursor = PageID(object: ObjectID(0), index: 0)
  /// Whether `begin` has succeeded.
  package private(set) var isFollowing = false

  /// Creates a follower, or returns nil if the file system is not mounted on an `OverlaySpace`.
  package init?(_ files: VolumeFileSystem) {
    guard let overlay = files.space as? OverlaySpace else { return nil }
    self.files = files
    self.overlay = overlay
  }

  /// Starts following the files in `inodes`, and copies all others except those in `forgotten` into the overlay.
  ///
  /// - Parameters:
  ///   - inodes: The files to follow. Those that are not in the base are ignored.
  ///   - forgotten: Files whose contents are not needed. They are not copied, and their unchanged pages become zeros.
  /// - Throws: `.noSpace` if the copies do not fit, or `.volume`. Completed copies remain, and the call can be retried.
  package func begin(
    following inodes: Set<InodeNumber>, forgetting forgotten: Set<InodeNumber> = []
  ) throws(FileSystemError) {
    guard !isFollowing else { return }
    let base = overlay.base
    let original = try VolumeFileSystem.readOnly(on: base, options: files.options)
    let (all, treePages) = try original.allInodes()
    var ends: [ObjectID: UInt64] = [:]
    var known: [ObjectID: Source] = [:]
    for attributes in all where attributes.object != 0 {
      let object = ObjectID(attributes.object)
      if inodes.contains(attributes.inode) {
        ends[object] = pages(attributes.size)
        known[object] = Source(inode: attributes.inode, object: object, own: attributes.inode)
      } else if !forgotten.contains(attributes.inode) {
        try overlay.keep(object, upTo: pages(attributes.size))
      }
    }
    try overlay.keep(TreeStore.object, upTo: treePages)
    overlay.follow(ends)
    followed = known
    isFollowing = true
  }
  private func pages(_ size: UInt64) -> UInt64 { (size + UInt64(files.pageSize) - 1) / UInt64(files.pageSize) }

  /// Replaces the view's base with a newer read point.
  ///
  /// - Throws: `.volume`, `.corrupt`, or `.noSpace` if the writer has removed a file that the view still has and that
  ///   is too large to copy. The view then stays at its read point, and a later call may succeed.
  package func advance(to base: any PageSpace) throws(FileSystemError) {
    try keepRemovedFiles(in: base, most: ViewFollower.keptPagesMax) { true }
    overlay.rebase(on: base)
  }
  /// Replaces the base with a read point that replay has not reached yet, without changing what the view shows.
  ///
  /// This keeps the base from expiring while replay lags. The old versions of the pages that the writer has changed are
  /// copied into the overlay. Until the next `advance`, the base is ahead of replay, so neither `follow` nor `trim` may
  /// be called.
  ///
  /// - Parameters:
  ///   - base: The new read point.
  ///   - changed: A superset of the pages that differ between the two read points; removed files may be left out.
  ///   - isNeeded: Is called before each page, and ends the work if it returns false.
  /// - Returns: Whether the view has moved.
  /// - Throws: `.noSpace` if the copies do not fit, or `.volume`. The view then stays at its read point.
  package func preserve(movingTo base: any PageSpace, changed: [PageID], while isNeeded: () -> Bool)
    throws(FileSystemError) -> Bool
  {
    guard try keepRemovedFiles(in: base, most: .max, while: isNeeded) else { return false }
    let own = Dictionary(grouping: followed, by: \.value.object)
    for page in changed.filter({ own[$0.object] != nil }).sorted() {
      guard isNeeded() else { return false }
      for (object, _) in own[page.object] ?? [] {
        do { try overlay.keep(PageID(object: object, index: page.index), evenZeros: true) } catch {
          throw FileSystemError(error, operation: "preserve")
        }
      }
    }
    overlay.rebase(on: base)
    return true
  }
  /// Stops following the files that `base` lacks, after copying those that the view still has into the overlay.
  ///
  /// It returns false if `shouldContinue` has interrupted the copying.
  @discardableResult
  private func keepRemovedFiles(in base: any PageSpace, most: Int, while shouldContinue: () -> Bool)
    throws(FileSystemError) -> Bool
  {
    guard isFollowing else {
      throw FileSystemError(
        .invalidArgument, operation: "follow", detail: "the view has not started following the writer")
    }
    let new = try VolumeFileSystem.readOnly(on: base, options: files.options)
    for (object, source) in followed.sorted(by: { $0.key < $1.key }) {
      if try new.object(of: source.inode) == source.object { continue }
      if try files.object(of: source.own) == object {
        var isComplete = true
        try overlay.keep(object, upTo: pages(VolumeFileSystem.fileSizeMax), most: most) {
          isComplete = shouldContinue()
          return isComplete
        }
        guard isComplete else { return false }
      }
      overlay.unfollow(object)
      followed[object] = nil
    }
    return true
  }
  /// Follows files that the writer and the caller's replay have both created since `begin`.
  ///
  /// The view's contents do not change, because the overlay holds all pages of such a file until `trim` drops them.
  ///
  /// - Parameter pairs: The files of the view and of the current base that correspond according to the writer's log. A
  ///   pair is ignored if it is already followed or if either file has no data.
  package func follow(_ pairs: [(own: InodeNumber, base: InodeNumber)]) throws(FileSystemError) {
    guard isFollowing else { return }
    let base = try VolumeFileSystem.readOnly(on: overlay.base, options: files.options)
    for (own, inode) in pairs {
      guard let object = try files.object(of: own), followed[object] == nil, let there = try base.object(of: inode)
      else { continue }
      overlay.follow(object, as: there)
      followed[object] = Source(inode: inode, object: there, own: own)
    }
  }

  /// Drops overlay pages of followed files that the base can replace, resuming the scan where the last call stopped.
  ///
  /// - Parameters:
  ///   - most: The maximum number of pages to examine.
  ///   - isReplaced: Returns whether the base's page (second argument) can replace the overlay's (first argument).
  /// - Returns: The numbers of pages that were examined and dropped.
  @discardableResult
  package func trim(
    most: Int, _ isReplaced: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
  ) throws(FileSystemError) -> (looked: Int, dropped: Int) {
    guard isFollowing else { return (0, 0) }
    let base = overlay.base
    let (changed, start) = (overlay.changedPages(from: cursor, most: most), PageID(object: ObjectID(0), index: 0))
    // The cursor always advances, so that pages that cannot be dropped do not keep others from being examined.
    let next = changed.last.map { PageID(object: $0.page.object, index: $0.page.index + 1) }
    cursor = changed.count < most ? start : next ?? start
    var dropped = 0
    do throws(VolumeError) {
      for (page, lsn) in changed {
        guard let (own, there) = try overlay.ownBytes(of: page, at: lsn) else { continue }
        let below = try TreeStore.read(base, there).0
        let isRedundant = own.withUnsafeBytes { own in below.withUnsafeBytes { isReplaced(own, $0) } }
        if isRedundant, overlay.drop(page, ifStillAt: lsn) { dropped += 1 }
      }
    } catch { throw FileSystemError(error, operation: "trim") }
    return (changed.count, dropped)
  }
}

extension VolumeFileSystem {
  /// Returns the attributes of all inodes, and the number of pages in the metadata tree's object.
  func allInodes() throws(FileSystemError) -> ([FileAttributes], treePages: UInt64) {
    try query("follow") { core throws(FileSystemError) in
      var found: [FileAttributes] = []
      var failure: DecodeError?
      try core.tree.scan(from: TreeKey.attributes(InodeNumber(1))) { key, value in
        guard key.count == TreeKey.prefixSize, key.last == TreeKey.Kind.attributes.rawValue else { return true }
        do throws(DecodeError) {
          found.append(try InodeRecord.decode(value, InodeNumber(TreeKey.number(key, at: 0))))
        } catch { failure = error }
        return failure == nil
      }
      if let failure { throw core.tree.damaged("could not decode an inode: \(failure)") }
      return (found, core.tree.edited.pageCount)
    }
  }
  /// Returns an inode's data object, or nil if the inode does not exist or has none.
  func object(of inode: InodeNumber) throws(FileSystemError) -> ObjectID? {
    do throws(FileSystemError) { return try attributes(of: inode).dataObject } catch {
      guard error.code == .notFound else { throw error }
      return nil
    }
  }
}
