import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// The state that the file system's lock protects: the metadata tree, the in-memory inodes and the number allocators.
///
/// An operation changes the tree's working copy, calls `stage` for changed attributes, and ends with `finish`, which
/// commits one mini-transaction. If it throws earlier, the caller must call `rollback`.
///
/// A write within a file's size, or a change of a directory's entries, updates that inode's timestamps only in memory.
/// These *unwritten timestamps* are committed later, for example by a sync, and the inode stays in `live` until then.
struct FileSystemCore: Sendable {
  /// The usual limit on the number of closed inodes that are kept in memory only because of unwritten timestamps.
  static let closedMax = 128
  /// The maximum number of other inodes whose timestamps are included when those of one inode must be written.
  private static let timestampBatchMax = 64

  var tree: TreeStore
  let target: (any WritablePageSpace)?
  let options: FileSystemOptions
  var live: [InodeNumber: LiveInode] = [:]
  /// The inodes in `live` that have unwritten timestamps.
  let waiting = TimestampQueue()
  /// Inodes in `live` that are not open, oldest first.
  var closedInodes: [InodeNumber] = []
  /// The number of closed inodes above which their timestamps are written.
  ///
  /// When that write would block, the limit is raised above `closedMax` in order to postpone the next attempt.
  private var closedLimit = FileSystemCore.closedMax
  /// An upper bound on the LSN of the last change of every inode that is not in memory.
  ///
  /// A sync of such an inode waits until this LSN is durable.
  var lastEvicted = LSN.zero
  var lastCommit = LSN.zero
  private var nextInode: UInt64
  private var nextObject: UInt64
  private var staged: [FileAttributes] = []
  private var erased: [InodeNumber] = []
  /// The files whose timestamps this operation sets explicitly, even to an earlier time.
  ///
  /// Any other staged inode keeps its in-memory timestamps if they are later than the staged ones.
  var retimed: [InodeNumber] = []
  /// Whether the deletion queue may contain objects to free.
  var hasQueuedDeletions = true
  /// The objects in the deletion queue that must not be freed yet.
  ///
  /// This table exists only in memory, so the objects are freed after a crash. That is safe, because the crash also
  /// ends the large commits and the reads that needed them.
  var held: [UInt64: ObjectHold] = [:]
  /// The objects that `finish` must add to `held` because readers may need them, and those that it must remove.
  private var (replaced, dequeued): ([UInt64], [UInt64]) = ([], [])

  init(_ tree: TreeStore, target: (any WritablePageSpace)?, options: FileSystemOptions) {
    self.tree = tree
    self.target = target
    self.options = options
    nextInode = tree.superblock.inodesReserved
    nextObject = tree.superblock.objectsReserved
  }

  func error(
    _ code: FileSystemError.Code, _ inode: InodeNumber? = nil, _ name: FileName? = nil, _ detail: String = ""
  ) -> FileSystemError {
    FileSystemError(code, operation: tree.operation, inode: inode, path: name?.description, detail: detail)
  }
  var time: Int64 { options.clock() }

  // MARK: Inodes

  mutating func attributes(_ inode: InodeNumber) throws(FileSystemError) -> FileAttributes {
    if let live = live[inode] { return live.attributes }
    guard let found = try stored(inode) else { throw error(.notFound, inode) }
    return found
  }
  private mutating func stored(_ inode: InodeNumber) throws(FileSystemError) -> FileAttributes? {
    guard let value = try tree.value(of: TreeKey.attributes(inode)) else { return nil }
    do throws(DecodeError) { return try InodeRecord.decode(value, inode) } catch {
      throw tree.damaged("inode \(inode): \(error)")
    }
  }
  mutating func directory(_ inode: InodeNumber) throws(FileSystemError) -> FileAttributes {
    let found = try attributes(inode)
    guard found.type == .directory else { throw error(.notDirectory, inode) }
    return found
  }
  /// Allocates an inode number; numbers are reserved in ranges, so that the superblock rarely has to be written.
  mutating func newInode() -> InodeNumber {
    if nextInode >= tree.edited.inodesReserved { tree.edited.inodesReserved = nextInode + Superblock.reservation }
    nextInode += 1
    return InodeNumber(nextInode - 1)
  }
  mutating func newObject() -> UInt64 {
    if nextObject >= tree.edited.objectsReserved { tree.edited.objectsReserved = nextObject + Superblock.reservation }
    nextObject += 1
    return nextObject - 1
  }
  /// Adds the new attributes of an existing inode to the current operation.
  mutating func stage(_ attributes: FileAttributes) throws(FileSystemError) {
    try tree.update(TreeKey.attributes(attributes.inode), InodeRecord.encode(attributes))
    staged.append(attributes)
  }
  /// Adds the attributes of a new inode to the current operation.
  mutating func add(_ attributes: FileAttributes) throws(FileSystemError) {
    try tree.insert(TreeKey.attributes(attributes.inode), InodeRecord.encode(attributes))
    // Staging makes `finish` record the LSN of the creation, for which a sync of the inode must wait.
    staged.append(attributes)
  }
  /// Adds an object to the persistent deletion queue, from which the `Reclaimer` frees it.
  mutating func queueDeletion(_ object: UInt64) throws(FileSystemError) {
    guard object != 0 else { return }
    try tree.insert(TreeKey.deletion(object), [])
    hasQueuedDeletions = true
  }
  /// Queues an object for deletion, but keeps it for readers whose read point precedes this operation.
  mutating func queueDeletionAfterReaders(_ object: UInt64) throws(FileSystemError) {
    try queueDeletion(object)
    if object != 0, options.plantedBug != .reclaimedUnderReader { replaced.append(object) }
  }
  /// Removes an object that is in `held` from the deletion queue.
  mutating func cancelDeletion(_ object: UInt64) throws(FileSystemError) {
    ensure(held[object] != nil, "a large commit would show pages that may have been freed")
    if options.plantedBug != .garbageKept { try tree.remove(TreeKey.deletion(object)) }
    dequeued.append(object)
  }
  /// Removes an inode that has no name and is not open.
  mutating func erase(_ attributes: FileAttributes) throws(FileSystemError) {
    try tree.remove(TreeKey.attributes(attributes.inode))
    try queueDeletion(attributes.object)
    try queueDeletion(attributes.shadow?.object ?? 0)
    erased.append(attributes.inode)
  }
  /// Decrements an inode's link count; at zero, the inode is deleted, or becomes an orphan until its last close.
  mutating func unlinked(_ attributes: FileAttributes) throws(FileSystemError) {
    var attributes = attributes
    attributes.links -= 1
    attributes.changed = time
    guard attributes.links == 0 else { return try stage(attributes) }
    let isOpen = live[attributes.inode]?.state.withLock { $0.opens > 0 } ?? false
    if isOpen, attributes.type != .directory {
      try tree.insert(TreeKey.orphan(attributes.inode), [])
      try stage(attributes)
    } else {
      try erase(attributes)
    }
  }

  // MARK: Entries

  func entryKey(_ directory: InodeNumber, _ name: FileName) -> [UInt8] {
    TreeKey.entry(directory, hash: hash(name), name: name.bytes)
  }
  /// Returns a name's hash in 16...2^63-1, which is also its position (cookie) in a directory listing.
  ///
  /// Lower positions are reserved for entries such as `.` and `..`, and the upper bound lets every position fit in an
  /// `off_t`.
  func hash(_ name: FileName) -> UInt64 { max(options.nameHash(name.bytes) >> 1, 16) }

  mutating func entry(
    _ directory: InodeNumber, _ name: FileName
  ) throws(FileSystemError) -> (inode: InodeNumber, type: FileType)? {
    guard let value = try tree.value(of: entryKey(directory, name)) else { return nil }
    return try decodeEntry(value)
  }
  func decodeEntry(_ value: ArraySlice<UInt8>) throws(FileSystemError) -> (inode: InodeNumber, type: FileType) {
    do throws(DecodeError) { return try InodeRecord.decodeEntry(value) } catch {
      throw tree.damaged("directory entry: \(error)")
    }
  }
  mutating func isEmpty(_ directory: InodeNumber) throws(FileSystemError) -> Bool {
    let prefix = TreeKey.prefix(directory.value, .entry, capacity: TreeKey.prefixSize)
    var found = false
    try tree.scan(from: prefix) { key, _ in
      found = key.starts(with: prefix)
      return false
    }
    return !found
  }
  /// Whether `directory` is `ancestor` or below it.
  mutating func isInside(_ directory: InodeNumber, _ ancestor: InodeNumber) throws(FileSystemError) -> Bool {
    var at = directory
    var steps: UInt64 = 0
    while true {
      if at == ancestor { return true }
      if at == .root { return false }
      at = try self.directory(at).parent
      steps += 1
      guard steps < tree.edited.inodesReserved else { throw tree.damaged("directory cycle at inode \(directory)") }
    }
  }

  // MARK: Ending an operation

  mutating func rollback() {
    tree.rollback()
    // The staged timestamps are still unwritten, so they are queued again for a later operation.
    for attributes in staged { live[attributes.inode]?.listAgain() }
    staged.removeAll(keepingCapacity: true)
    erased.removeAll(keepingCapacity: true)
    retimed.removeAll(keepingCapacity: true)
    (replaced, dequeued) = ([], [])
  }
  /// Commits the operation, updates the in-memory inodes, and sets the in-memory timestamps of `directories`.
  @discardableResult
  mutating func finish(touching directories: [FileAttributes] = []) throws(FileSystemError) -> LSN {
    guard let target else {
      rollback()
      throw error(.readOnly)
    }
    let lsn: LSN
    do throws(FileSystemError) { lsn = try tree.commit(target) } catch {
      rollback()
      throw error
    }
    lastCommit = max(lastCommit, lsn)
    for attributes in staged {
      if let live = live[attributes.inode] {
        noteCut(live.attributes, attributes)
        if retimed.contains(attributes.inode) { live.setTimes(from: attributes) }
        live.applied(attributes, at: lsn)
      } else {
        lastEvicted = max(lastEvicted, lsn)
      }
    }
    staged.removeAll(keepingCapacity: true)
    for inode in erased { evict(inode) }
    erased.removeAll(keepingCapacity: true)
    retimed.removeAll(keepingCapacity: true)
    for object in dequeued { held[object] = nil }
    for object in replaced { held[object] = .beingRead(ReaderGrace(after: lsn, at: time)) }
    (replaced, dequeued) = ([], [])
    let now = directories.isEmpty ? 0 : time
    for directory in directories { ensureLive(directory).touched(now, at: lsn) }
    return lsn
  }

  /// Notifies the page space if a file has shrunk or its data object has been replaced.
  ///
  /// An overlay needs this to keep the removed pages from reappearing when it moves to a newer read point.
  ///
  /// This function is called only for inodes in `live`. That suffices, because only an open file can be truncated, and
  /// every open file is in `live`.
  private func noteCut(_ old: FileAttributes, _ new: FileAttributes) {
    guard old.object != 0, new.object != old.object || new.size < old.size else { return }
    let page = UInt64(tree.pageSize)
    target?.cut(ObjectID(old.object), to: new.object == old.object ? (new.size + page - 1) / page : 0)
  }

  // MARK: Inodes in memory

  /// Returns the in-memory inode, creating it if needed; a closed one stays until its timestamps are written.
  mutating func ensureLive(_ attributes: FileAttributes) -> LiveInode {
    if let found = live[attributes.inode] { return found }
    // Writes through an earlier handle may not be durable yet, and a sync of this inode must wait for them.
    let new = LiveInode(attributes, pageSize: tree.pageSize, last: lastEvicted, waiting: waiting)
    live[attributes.inode] = new
    closedInodes.append(attributes.inode)
    return new
  }
  /// Evicts an inode from memory.
  mutating func evict(_ inode: InodeNumber) {
    guard let gone = live.removeValue(forKey: inode) else { return }
    let (last, isListed) = gone.state.withLock { ($0.last, $0.isListed) }
    lastEvicted = max(lastEvicted, last)
    if isListed { waiting.remove(inode) }
    if let at = closedInodes.firstIndex(of: inode) { closedInodes.remove(at: at) }
  }
  /// Stages an inode's timestamps if they are newer in memory than on the volume, and returns whether they were.
  mutating func stageTimes(_ live: LiveInode) throws(FileSystemError) -> Bool {
    guard let attributes = live.state.withLock({ $0.hasDirtyTimes ? $0.attributes : nil }) else { return false }
    try stage(attributes)
    return true
  }
  /// Like `stageTimes`, but also stages the timestamps of the inodes that have waited longest.
  ///
  /// A PostgreSQL checkpoint syncs thousands of files in sequence, and each sync would otherwise have to commit one
  /// file's timestamps and wait until that commit is durable.
  mutating func stageTimesTogether(_ live: LiveInode) throws(FileSystemError) -> Bool {
    guard try stageTimes(live) else { return false }
    for inode in waiting.take(most: FileSystemCore.timestampBatchMax) {
      guard let other = self.live[inode] else { continue }
      other.state.withLock { $0.isListed = false }
      if other !== live { _ = try stageTimes(other) }
    }
    return true
  }
  /// Writes the timestamps of the closed inodes and evicts them, if too many are in memory.
  ///
  /// If the commit would block, they stay in memory, so that a caller that only reads does not wait for the volume.
  mutating func evictClosedInodes() throws(FileSystemError) {
    guard closedInodes.count > closedLimit else { return }
    do throws(FileSystemError) {
      let all = closedInodes
      for first in stride(from: 0, to: all.count, by: FileSystemCore.closedMax) {
        let some = Array(all[first..<min(first + FileSystemCore.closedMax, all.count)])
        try writeTimes(of: some)
        for inode in some { evict(inode) }
      }
      closedLimit = FileSystemCore.closedMax
    } catch {
      guard error.isBackpressure else { throw error }
      tree.refused = nil
      closedLimit = closedInodes.count + FileSystemCore.closedMax
    }
  }
  /// Commits the unwritten timestamps of `inodes` in one mini-transaction.
  mutating func writeTimes(of inodes: [InodeNumber]) throws(FileSystemError) {
    var isNeeded = false
    for inode in inodes {
      if let live = live[inode], try stageTimes(live) { isNeeded = true }
    }
    if isNeeded { try finish() }
  }
}
