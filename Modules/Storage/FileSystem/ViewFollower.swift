package import BorealisCore
import BorealisVolume
import Synchronization

/// Moves a copy-on-write view to newer read points while it is in use, and gives back what it need not hold itself.
///
/// For whoever replays a writer's log into a view of the writer's files: what it has replayed is, page by page, what
/// the writer has written or will write. The files for which that holds are *followed*; of all others the view gets
/// copies of its own before it leaves its first read point, so that nothing of them ever changes by itself. Files that
/// both have made since can be followed, too (`follow`).
///
/// ## Contract
/// A new base may be given to `advance` when the caller's replay has passed all that the writer had logged when that
/// read point was opened. For each page of a followed file that the caller has not changed in the view, and will not
/// change by a write that is under way, the page of the new base must then be as good as that of the old one. The
/// follower sees to the rest: files that the writer has removed or replaced and the view has not, ends of files, pages
/// that were cut away.
///
/// Not thread-safe with itself: one thread calls it. The view may be used meanwhile.
/// Documentation/Internals/PostgreSQL.md has the argument for PostgreSQL.
public final class ViewFollower {
  /// Pages that may be copied for one file that the writer has removed and the view has not.
  private static let keptPagesMax = 8192

  /// A file as the base has it.
  private struct Source {
    let inode: InodeNumber
    let object: ObjectID
    /// The file of the view.
    let own: InodeNumber
  }
  private let files: VolumeFileSystem
  private let overlay: OverlaySpace
  /// By the object that the view has for it.
  private var followed: [ObjectID: Source] = [:]
  /// The page at which `trim` continues.
  private var cursor = PageID(object: ObjectID(0), index: 0)
  /// Whether it has begun.
  public private(set) var isFollowing = false

  /// For a file system that is mounted on an overlay; nil for another one.
  public init?(_ files: VolumeFileSystem) {
    guard let overlay = files.space as? OverlaySpace else { return nil }
    self.files = files
    self.overlay = overlay
  }

  /// Names the files to follow, and copies all others.
  ///
  /// - Parameters:
  ///   - inodes: the files to follow; such as are not in the base do not count.
  ///   - forgotten: files whose contents nobody reads any more: they are not copied, and hold zeros where the view has
  ///     changed nothing.
  /// - Throws: `.noSpace` where the copies do not fit: what was copied stays, and it may be tried again. `.volume`.
  public func begin(
    following inodes: Set<InodeNumber>, forgetting forgotten: Set<InodeNumber> = []
  ) throws(FileSystemError) {
    guard !isFollowing else { return }
    let base = overlay.base
    let original = try VolumeFileSystem.readOnly(on: base, options: files.options)
    let (all, treePages) = try original.everything()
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

  /// Puts a newer read point below the view.
  ///
  /// - Throws: `.noSpace` where the writer has removed a file that the view still has, and it is too great to be
  ///   copied: the view stays where it is, and a later read point may do. `.volume`, `.corrupt`.
  public func advance(to base: any PageSpace) throws(FileSystemError) {
    try keepRemovedFiles(in: base, most: ViewFollower.keptPagesMax) { true }
    overlay.rebase(on: base)
  }
  /// Puts a newer read point below the view although replay has not reached it, without changing what the view shows.
  ///
  /// The old versions of the pages that the writer has changed are copied into the overlay. Until the next `advance`,
  /// the base is ahead of replay, so neither `follow` nor `trim` may be called.
  ///
  /// - Parameters:
  ///   - base: The new read point.
  ///   - changed: At least the pages in which the two read points differ, except for those of removed files.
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
  /// Copies the files that `base` lacks and the view still has; returns false if `goesOn` has ended that early.
  @discardableResult
  private func keepRemovedFiles(in base: any PageSpace, most: Int, while goesOn: () -> Bool) throws(FileSystemError)
    -> Bool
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
          isComplete = goesOn()
          return isComplete
        }
        guard isComplete else { return false }
      }
      overlay.unfollow(object)
      followed[object] = nil
    }
    return true
  }
  /// Follows files that were made since the view began, by its writer and by the caller's replay of that.
  ///
  /// Nothing changes by this: of such a file the view has all pages itself, until `trim` drops some.
  ///
  /// - Parameter pairs: files of the view, and those of the base now below it that are the same by the writer's log.
  ///   Such as are followed already, or have no data on either side, do not count.
  public func follow(_ pairs: [(own: InodeNumber, base: InodeNumber)]) throws(FileSystemError) {
    guard isFollowing else { return }
    let base = try VolumeFileSystem.readOnly(on: overlay.base, options: files.options)
    for (own, inode) in pairs {
      guard let object = try files.object(of: own), followed[object] == nil, let there = try base.object(of: inode)
      else { continue }
      overlay.follow(object, as: there)
      followed[object] = Source(inode: inode, object: there, own: own)
    }
  }

  /// Drops pages of followed files that the base has as well, in the order of the files, from where it last stopped.
  ///
  /// - Parameters:
  ///   - most: pages to look at.
  ///   - isReplaced: whether the base's page (second) does as well as the view's own (first).
  /// - Returns: how many were looked at and how many were dropped.
  @discardableResult
  public func trim(
    most: Int, _ isReplaced: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
  ) throws(FileSystemError) -> (looked: Int, dropped: Int) {
    guard isFollowing else { return (0, 0) }
    let base = overlay.base
    let (changed, start) = (overlay.changedPages(from: cursor, most: most), PageID(object: ObjectID(0), index: 0))
    // Pages that have to stay must not keep others from being looked at.
    let next = changed.last.map { PageID(object: $0.page.object, index: $0.page.index + 1) }
    cursor = changed.count < most ? start : next ?? start
    var dropped = 0
    do throws(VolumeError) {
      for (page, lsn) in changed {
        guard let (own, there) = try overlay.ownBytes(of: page, at: lsn) else { continue }
        let below = try TreeStore.read(base, there).0
        let does = own.withUnsafeBytes { own in below.withUnsafeBytes { isReplaced(own, $0) } }
        if does, overlay.drop(page, ifStillAt: lsn) { dropped += 1 }
      }
    } catch { throw FileSystemError(error, operation: "trim") }
    return (changed.count, dropped)
  }
}

extension VolumeFileSystem {
  /// All inodes, and the pages of the tree.
  func everything() throws(FileSystemError) -> ([FileAttributes], treePages: UInt64) {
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
  /// The object with the data of an inode; nil where there is no such inode, or nothing was written.
  func object(of inode: InodeNumber) throws(FileSystemError) -> ObjectID? {
    do throws(FileSystemError) { return try attributes(of: inode).dataObject } catch {
      guard error.code == .notFound else { throw error }
      return nil
    }
  }
}
