import BorealisCore
import BorealisVolume

extension VolumeFileSystem {
  /// The result of a consistency check.
  public struct CheckReport: Sendable {
    /// Descriptions of the inconsistencies that were found, if any.
    public var problems: [String] = []
    /// The number of files and symbolic links.
    public var files = 0
    /// The number of directories.
    public var directories = 0
    /// The number of unlinked files that are still open or that the next mount will delete.
    public var orphans = 0
    /// All data objects, including those that are queued for deletion.
    public var objects: Set<ObjectID> = []
    /// The number of objects that are queued for deletion.
    public var doomed = 0
  }

  /// Checks the consistency of all metadata, like `fsck`.
  ///
  /// It verifies the order and reachability of the tree, the free list, the directory entries and the link counts. It
  /// also verifies that every directory is reachable from the root, that no object is used twice, and that no file has
  /// data beyond its end, other than in stale pages.
  ///
  /// It holds the file system's lock throughout and needs memory for every inode, so use it only for tests and
  /// diagnosis.
  /// - Throws: `.volume` if pages cannot be read. Malformed pages are reported as problems instead.
  public func check() throws(FileSystemError) -> CheckReport {
    try query("check") { core throws(FileSystemError) in
      var check = FileSystemCheck(core.tree)
      do throws(FileSystemError) { try check.run(pageSize: self.pageSize) } catch {
        guard error.code == .corrupt else { throw error }
        check.report.problems.append("\(error)")
      }
      // On a reader, the writer's commits can change pages despite the lock. `query` repeats the check if a page that
      // was read has changed. The reads are recorded in the check's copy of the tree, so that copy is stored back.
      core.tree = check.tree
      return check.report
    }
  }
}

/// The state of a consistency check, which scans the tree once and then cross-checks the items that it collected.
struct FileSystemCheck {
  private struct Inode {
    var attributes: FileAttributes
    var names: UInt64 = 0
    var container = InodeNumber(0)
    var isOrphan = false
  }
  private struct Name {
    var directory: InodeNumber
    var inode: InodeNumber
    var type: FileType
  }
  private struct Place {
    var index: UInt64
    var level: Int
    var lower: [UInt8]
    var upper: [UInt8]?
  }
  var tree: TreeStore
  var report = VolumeFileSystem.CheckReport()
  private var inodes: [InodeNumber: Inode] = [:]
  private var names: [Name] = []
  private var orphans: [InodeNumber] = []
  private var seen: Set<UInt64> = []

  init(_ tree: TreeStore) { self.tree = tree }

  private mutating func problem(_ text: String) {
    if report.problems.count < 100 { report.problems.append(text) }
  }

  mutating func run(pageSize: Int) throws(FileSystemError) {
    try walkTree()
    try walkFreePages()
    if UInt64(seen.count) + 1 != tree.superblock.pageCount {
      problem("\(seen.count) of \(tree.superblock.pageCount - 1) tree pages are reachable or free")
    }
    checkNames()
    checkDirectories()
    for entry in inodes.sorted(by: { $0.key < $1.key }) { try checkData(entry.value.attributes, pageSize) }
  }

  // MARK: The tree

  private mutating func walkTree() throws(FileSystemError) {
    var stack = [Place(index: tree.superblock.root, level: tree.superblock.level, lower: [], upper: nil)]
    while let place = stack.popLast() {
      guard seen.insert(place.index).inserted else {
        problem("tree page \(place.index) is referenced twice")
        continue
      }
      if place.index >= tree.superblock.pageCount { problem("tree page \(place.index) is beyond the end of the tree") }
      let page = try tree.page(place.index, level: place.level)
      if page.count == 0, place.index != tree.superblock.root { problem("tree page \(place.index) is empty") }
      for i in 0..<page.count {
        let key = Array(page.key(i))
        // The first key of an inner page is ignored, so its first child has the same lower bound as the page itself.
        let lower = place.level > 0 && i == 0 ? place.lower : key
        if lower.lexicographicallyPrecedes(place.lower) { problem("tree page \(place.index): a key is too low") }
        if let upper = place.upper, !lower.lexicographicallyPrecedes(upper) {
          problem("tree page \(place.index): a key is too high")
        }
        if place.level == 0 {
          try take(key, page.value(i))
        } else {
          let upper = i + 1 < page.count ? Array(page.key(i + 1)) : place.upper
          stack.append(Place(index: page.child(i), level: place.level - 1, lower: lower, upper: upper))
        }
      }
    }
  }
  private mutating func walkFreePages() throws(FileSystemError) {
    var next = tree.superblock.freeHead
    var count: UInt64 = 0
    var store = tree
    while next != 0 {
      guard seen.insert(next).inserted else {
        problem("tree page \(next) is on the free list but is also in use or listed twice")
        return
      }
      next = try store.freePage(next)
      count += 1
    }
    if count != tree.superblock.freeCount {
      problem("\(count) tree pages are free, but the superblock records \(tree.superblock.freeCount)")
    }
  }
  private mutating func take(_ key: [UInt8], _ value: ArraySlice<UInt8>) throws(FileSystemError) {
    let inode = InodeNumber(TreeKey.number(key, at: 0))
    switch (TreeKey.Kind(rawValue: key[8]), inode.value == 0) {
    case (.attributes, false) where key.count == TreeKey.prefixSize:
      do throws(DecodeError) {
        inodes[inode] = Inode(attributes: try InodeRecord.decode(value, inode))
      } catch { problem("inode \(inode): \(error)") }
      if inode.value >= tree.superblock.inodesReserved { problem("inode \(inode) was never allocated") }
    case (.entry, false) where key.count > TreeKey.prefixSize + 8:
      do throws(DecodeError) {
        let entry = try InodeRecord.decodeEntry(value)
        names.append(Name(directory: inode, inode: entry.inode, type: entry.type))
      } catch { problem("directory entry in inode \(inode): \(error)") }
    case (.orphan, true) where key.count == 17: orphans.append(InodeNumber(TreeKey.number(key, at: 9)))
    case (.deletion, true) where key.count == 17:
      report.doomed += 1
      use(TreeKey.number(key, at: 9), "the list of objects pending deletion")
    default: problem("tree item of unknown kind: \(key)")
    }
  }
  private mutating func use(_ object: UInt64, _ user: String) {
    if object <= 1 || object >= tree.superblock.objectsReserved {
      problem("object \(object) of \(user) was never allocated")
    }
    if !report.objects.insert(ObjectID(object)).inserted {
      problem("object \(object) is used twice; the second use is by \(user)")
    }
  }

  // MARK: Names

  private mutating func checkNames() {
    for inode in orphans {
      report.orphans += 1
      if inodes[inode] == nil { problem("orphan inode \(inode) does not exist") }
      inodes[inode]?.isOrphan = true
    }
    for name in names {
      guard let found = inodes[name.inode] else {
        problem("an entry of directory \(name.directory) refers to inode \(name.inode), which does not exist")
        continue
      }
      if found.attributes.type != name.type { problem("inode \(name.inode) is not of type \(name.type)") }
      if inodes[name.directory]?.attributes.type != .directory { problem("inode \(name.directory) is not a directory") }
      inodes[name.inode]?.names += 1
      inodes[name.inode]?.container = name.directory
    }
    for (inode, found) in inodes.sorted(by: { $0.key < $1.key }) {
      let attributes = found.attributes
      if attributes.type == .directory { report.directories += 1 } else { report.files += 1 }
      if inode == .root {
        if attributes.type != .directory || found.names != 0 || attributes.links != 1 || attributes.parent != .root {
          problem("the root directory is malformed")
        }
      } else if found.names != UInt64(attributes.links) {
        problem("inode \(inode) has \(found.names) directory entries but a link count of \(attributes.links)")
      } else if (attributes.links == 0) != found.isOrphan {
        problem("inode \(inode) has \(attributes.links) links, orphan: \(found.isOrphan)")
      }
      if attributes.object != 0 { use(attributes.object, "inode \(inode)") }
      if let shadow = attributes.shadow { use(shadow.object, "the shadow of inode \(inode)") }
    }
    if inodes[.root] == nil { problem("the root directory is missing") }
  }
  private mutating func checkDirectories() {
    for (inode, found) in inodes where inode != .root && found.attributes.type == .directory {
      if found.attributes.parent != found.container { problem("directory \(inode) has the wrong parent") }
      var at = inode
      var steps = 0
      while at != .root, steps <= inodes.count, let next = inodes[at]?.attributes.parent {
        at = next
        steps += 1
      }
      if at != .root { problem("directory \(inode) cannot be reached from the root") }
    }
  }

  // MARK: Data

  private mutating func checkData(_ attributes: FileAttributes, _ pageSize: Int) throws(FileSystemError) {
    guard attributes.object != 0 else { return }
    let object = ObjectID(attributes.object)
    var locator = PageLocator(pageSize: pageSize)
    let read: PageLocator.Read = { [space = tree.space] page, buffer throws(VolumeError) in
      _ = try space.read(page, into: buffer)
    }
    do throws(VolumeError) {
      var next: UInt64 = 0
      while let shadow = attributes.shadow, let run = try locator.run(from: next, in: shadow, read) {
        if run.pages.lowerBound < next { problem("inode \(attributes.inode): the page map is out of order") }
        next = max(next + 1, run.pages.upperBound)
      }
      let whole = (attributes.size + UInt64(pageSize) - 1) / UInt64(pageSize)
      var from = attributes.size / UInt64(pageSize)
      while let range = try tree.space.pagesInUse(of: object, from: from) {
        for index in range where index < whole || index >= attributes.staleEnd {
          let page = try locator.locate(index, in: attributes.layout, read) ?? PageID(object: object, index: index)
          let bytes = try TreeStore.read(tree.space, page).0
          let end = index < whole ? Int(attributes.size - index * UInt64(pageSize)) : 0
          if bytes[end...].contains(where: { $0 != 0 }) {
            problem("inode \(attributes.inode): page \(index) has data beyond the end of the file")
          }
        }
        from = range.upperBound
      }
    } catch { throw FileSystemError(error, operation: "check", inode: attributes.inode) }
  }
}
