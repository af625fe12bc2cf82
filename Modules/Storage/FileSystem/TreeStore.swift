import BorealisCore
import BorealisVolume

/// The B+ tree with the file system's metadata, stored in object 1 of a page space.
///
/// An operation changes copies of pages. `commit` writes them as one mini-transaction and only then puts them in the
/// cache, and `rollback` discards them. A failed operation therefore has no effect in memory or on the volume.
struct TreeStore: Sendable {
  /// The object that holds the tree.
  static let object = ObjectID(1)

  struct Edited: Sendable {
    var index: UInt64
    var page: TreePage
  }
  struct Observed: Sendable {
    var index: UInt64
    var lsn: LSN
  }
  /// The maximum bytes that `transaction` retains between operations, so that a large operation's memory is freed.
  private static let retainedBytesMax = 4 << 20
  let space: any PageSpace
  /// Whether the space cannot change concurrently; false for a reader, whose pages change with the writer's commits.
  let isStill: Bool
  let pageSize: Int
  var cache: TreePageCache
  /// The committed superblock, which is page 0 and locates the root and the free pages.
  private(set) var superblock: Superblock
  /// The superblock with the changes of the current operation.
  var edited: Superblock
  private(set) var edits: [Edited] = []
  /// The current operation's writes and discards of file data.
  var transaction: MiniTransaction
  /// The last mini-transaction that was rolled back because its commit would have blocked.
  ///
  /// The caller uses it to wait, without holding a lock, until the volume can accept a mini-transaction of that size.
  var refused: MiniTransaction?
  /// The pages read since the last `beginSnapshot`, recorded only if the space can change concurrently.
  private(set) var observed: [Observed] = []
  private(set) var readCount: UInt64 = 0
  /// The name of the current operation, for error messages.
  var operation: StaticString = "mount"

  init(_ space: any PageSpace, superblock: Superblock, cachePages: Int) {
    self.space = space
    isStill = space.isStill
    pageSize = space.pageSize
    cache = TreePageCache(capacity: cachePages)
    self.superblock = superblock
    edited = superblock
    transaction = MiniTransaction(pageSize: space.pageSize)
  }

  // MARK: Pages

  func damaged(_ error: DecodeError, page: UInt64) -> FileSystemError {
    FileSystemError(.corrupt, operation: operation, detail: "tree page \(page): \(error)")
  }
  func damaged(_ what: String) -> FileSystemError { FileSystemError(.corrupt, operation: operation, detail: what) }

  /// Returns a page with the current operation's changes, and checks that it has the expected level.
  mutating func page(_ index: UInt64, level: Int) throws(FileSystemError) -> TreePage {
    let page = try load(index)
    guard page.kind == (level == 0 ? .leaf : .branch), page.level == level else {
      throw damaged("tree page \(index) is not at level \(level)")
    }
    return page
  }
  mutating func load(_ index: UInt64) throws(FileSystemError) -> TreePage {
    for edit in edits where edit.index == index { return edit.page }
    let known = cache.find(index) { [space] in space.reportDamagedCache() }
    if isStill, let known { return known.page }
    guard index > 0, !isStill || index < edited.pageCount else { throw damaged("tree page \(index) does not exist") }
    let (bytes, lsn) = try readBytes(index)
    if !isStill {
      observed.append(Observed(index: index, lsn: lsn))
      if let known, known.lsn == lsn, lsn > .zero { return known.page }
    }
    let page = TreePage(unchecked: bytes)
    do throws(DecodeError) { try page.validate(index: index) } catch { throw damaged(error, page: index) }
    cache.insert(index, page, lsn: lsn)
    return page
  }
  private mutating func readBytes(_ index: UInt64) throws(FileSystemError) -> ([UInt8], LSN) {
    readCount += 1
    do throws(VolumeError) {
      return try TreeStore.read(space, PageID(object: TreeStore.object, index: index))
    } catch { throw FileSystemError(error, operation: operation) }
  }
  /// Reads a page into a new array, and returns it with its LSN.
  static func read(_ space: any PageSpace, _ page: PageID) throws(VolumeError) -> ([UInt8], LSN) {
    var result: Result<LSN, VolumeError> = .success(.zero)
    let bytes = [UInt8](unsafeUninitializedCapacity: space.pageSize) { buffer, count in
      let raw = UnsafeMutableRawBufferPointer(buffer)
      do throws(VolumeError) { result = .success(try space.read(page, into: raw)) } catch {
        raw.initializeMemory(as: UInt8.self, repeating: 0)
        result = .failure(error)
      }
      count = buffer.count
    }
    return (bytes, try result.get())
  }
  /// Records a new version of a page in the current operation.
  mutating func put(_ page: TreePage) {
    let index = page.index
    for i in edits.indices where edits[i].index == index {
      edits[i].page = page
      return
    }
    edits.append(Edited(index: index, page: page))
  }
  /// Changes the current operation's copy of a page in place.
  mutating func edit<T>(_ page: consuming TreePage, _ body: (inout TreePage) -> T) -> T {
    let index = page.index
    for i in edits.indices where edits[i].index == index {
      _ = consume page
      return body(&edits[i].page)
    }
    edits.append(Edited(index: index, page: page))
    return body(&edits[edits.count - 1].page)
  }
  /// Allocates an empty page from the free list, or else at the end of the object.
  mutating func allocate(_ kind: TreePage.Kind, level: Int) throws(FileSystemError) -> TreePage {
    let index: UInt64
    if edited.freeHead != 0 {
      index = edited.freeHead
      let free = try load(index)
      guard free.kind == .free, edited.freeCount > 0, free.nextFree < edited.pageCount,
        (free.nextFree == 0) == (edited.freeCount == 1)
      else { throw damaged("the free page list is corrupt at page \(index)") }
      edited.freeHead = free.nextFree
      edited.freeCount -= 1
    } else {
      index = edited.pageCount
      edited.pageCount += 1
    }
    let page = TreePage(kind, level: level, index: index, pageSize: pageSize)
    put(page)
    return page
  }
  mutating func free(_ index: UInt64) {
    ensure(index > 0, "the superblock of the file system would be freed")
    put(TreePage(freeAt: index, next: edited.freeHead, pageSize: pageSize))
    edited.freeHead = index
    edited.freeCount += 1
  }

  // MARK: Operations

  /// Discards the changes of the current operation.
  mutating func rollback() {
    edits.removeAll(keepingCapacity: true)
    transaction.removeAll(keepingAtMost: TreeStore.retainedBytesMax)
    edited = superblock
  }
  /// Whether the current operation has changed anything.
  var hasChanges: Bool { !edits.isEmpty || !transaction.isEmpty || edited != superblock }

  /// Adds the pages that were changed to the mini-transaction.
  mutating func stageEdits() {
    for edit in edits {
      transaction.write(PageID(object: TreeStore.object, index: edit.index), at: 0, edit.page.bytes)
    }
  }
  /// Commits the current operation as one mini-transaction, or rolls it back on failure.
  ///
  /// It does not wait for durability, and lets the writer defer sending the mini-transaction for a short time, or until
  /// the next sync. Under backpressure, this method throws `.wouldBlock` and leaves the mini-transaction in `refused`.
  mutating func commit(_ target: any WritablePageSpace) throws(FileSystemError) -> LSN {
    ensure(
      edited.pageCount >= superblock.pageCount && edited.inodesReserved >= superblock.inodesReserved
        && edited.objectsReserved >= superblock.objectsReserved,
      "the file system would allocate a page, an inode or an object twice")
    stageEdits()
    if edited != superblock {
      transaction.write(PageID(object: TreeStore.object, index: 0), at: 0, edited.encoded())
    }
    let lsn: LSN
    do throws(VolumeError) { lsn = try target.tryCommit(transaction, isAwaited: false) } catch {
      if error.code == .wouldBlock {
        refused = transaction
        transaction = MiniTransaction(pageSize: pageSize)
      }
      rollback()
      throw FileSystemError(error, operation: operation)
    }
    for edit in edits { cache.insert(edit.index, edit.page, lsn: lsn) }
    superblock = edited
    edits.removeAll(keepingCapacity: true)
    transaction.removeAll(keepingAtMost: TreeStore.retainedBytesMax)
    return lsn
  }

  // MARK: Consistent reads of a space that changes concurrently

  /// Begins an optimistic read by reloading the superblock, if the space can change concurrently.
  mutating func beginSnapshot() throws(FileSystemError) {
    guard !isStill else { return }
    observed.removeAll(keepingCapacity: true)
    let (bytes, lsn) = try readBytes(0)
    observed.append(Observed(index: 0, lsn: lsn))
    superblock = try TreeStore.superblock(bytes, operation)
    edited = superblock
  }
  /// Whether all pages read since `beginSnapshot` are unchanged, which proves that they belong to one state.
  mutating func isSnapshotConsistent() throws(FileSystemError) -> Bool {
    guard !isStill else { return true }
    for page in observed where try readBytes(page.index).1 != page.lsn { return false }
    return true
  }
  /// Decodes the superblock, and throws if it is absent or corrupt.
  static func superblock(_ bytes: [UInt8], _ operation: StaticString) throws(FileSystemError) -> Superblock {
    let result: Result<Superblock?, DecodeError> = bytes.withUnsafeBytes { raw in
      Result { () throws(DecodeError) in try Superblock(raw) }
    }
    switch result {
    case .success(.some(let superblock)): return superblock
    case .success(.none):
      throw FileSystemError(.notFound, operation: operation, detail: "the volume does not contain a file system")
    case .failure(let error): throw FileSystemError(.corrupt, operation: operation, detail: "\(error)")
    }
  }
}
