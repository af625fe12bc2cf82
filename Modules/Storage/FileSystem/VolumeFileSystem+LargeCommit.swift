import BorealisCore
import BorealisVolume
import Synchronization

/// The changes to one file by a transaction that is too large for one mini-transaction.
package struct LargeChange {
  /// The file's final size in bytes.
  package var size: UInt64
  /// The pages that differ from the file's current contents.
  ///
  /// A page beyond the file's current end that is not in this set consists of zeros.
  package var changed: PageSet
  /// Reads the final contents of any page of the file.
  package var read: (UInt64, UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void
  /// Called every few MiB with the number of bytes sent and the total.
  package var progress: (UInt64, UInt64) -> Void = { _, _ in }
  /// Called with the LSN of each step that merges an earlier commit's shadow pages before this commit begins.
  package var stepped: (LSN) throws(FileSystemError) -> Void = { _ in }

  package init(
    size: UInt64, changed: PageSet,
    read: @escaping (UInt64, UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void
  ) { (self.size, self.changed, self.read) = (size, changed, read) }
}

/// Pages that are written to the volume but not visible yet, which must be passed to `commit` or `abandon`.
package struct PreparedPages: Sendable {
  enum Kind: Sendable {
    /// An object with all pages of the file, which replaces the current one.
    case replacement(UInt64)
    /// Pages that are added to the file without replacing its *main object*, which holds its current contents.
    ///
    /// The new versions of existing pages, if any, are in a separate *shadow object*. Pages that extend the file are in
    /// the main object, beyond the file's current end.
    case addition(ShadowPages?)
  }
  let kind: Kind

  /// The new object, which stays in the deletion queue until the commit, so that a crash before then does not leak it.
  var object: UInt64? {
    switch kind {
    case .replacement(let object): object
    case .addition(let shadow): shadow?.object
    }
  }
}

/// Deliberate defects of large commits, with which tests prove that the simulator's checkers work.
package enum LargeCommitBug: String, CaseIterable, Sendable {
  /// The commit is logged before the last of its pages.
  case mapReadTooEarly
  /// A later commit changes a page in the main object, and merging the shadow overwrites it.
  case movedHomeOverLaterChange
  /// The new object is not added to the deletion queue.
  case garbageKept
  /// Pages beyond the end of the file are not recorded as stale pages.
  case staleTailKept
  /// Replaced objects are freed without waiting for readers.
  case reclaimedUnderReader
}

// Atomic commits of any size, by shadow paging (Plugins/ComputeEngine/SQLite.md).
//
// 1. One mini-transaction marks as garbage everything that will be written: a new object, and pages beyond the file's
//    end. Anything that a crash leaves behind is therefore freed.
// 2. The pages are written in many small mini-transactions (slices), to locations that are not visible to reads.
// 3. `commit` changes the inode and removes the garbage marks, in one mini-transaction.
// 4. `settleStep` merges the shadow pages into the file's main object and frees what is left over.
//
// The caller must prevent other changes to the file from step 1 through step 3.
extension VolumeFileSystem {
  /// Performs steps 1 and 2, and blocks while the pages are written.
  ///
  /// If at least half of the file has changed, the whole file is rewritten, which costs no more than writing the
  /// changed pages twice, first as shadow pages and again in step 4. A file that has no main object yet is also written
  /// completely.
  /// - Throws: `.noSpace` before the disks are full, `.tooLarge`, `.volume`. The file's contents are then unchanged.
  package func prepare(_ file: OpenFile, _ change: LargeChange) throws(FileSystemError) -> PreparedPages {
    let live = try file.check("commit", self)
    guard let target else { throw FileSystemError(.readOnly, operation: "commit") }
    guard change.size <= VolumeFileSystem.fileSizeMax else {
      throw FileSystemError(.tooLarge, operation: "commit", inode: file.inode)
    }
    let end = pages(in: change.size)
    let common = min(pages(in: live.attributes.size), end)
    let (inPlace, runs) = VolumeFileSystem.measure(change.changed, in: 0..<common)
    let added = VolumeFileSystem.measure(change.changed, in: common..<end).pages
    let replaces = live.attributes.object == 0 || common - inPlace <= inPlace
    let total = ((replaces ? common : inPlace) + added) * UInt64(pageSize)
    var slices = try inVolume(live) { () throws(VolumeError) in
      try SliceWriter(self, target, total: total, progress: change.progress)
    }
    // An inode can refer to only one shadow object, so finish merging that of an earlier commit.
    while !replaces, live.attributes.shadow != nil, let lsn = try settleStep(live) { try change.stepped(lsn) }
    let object = try begin(live, needsObject: replaces || inPlace > 0, staleEnd: replaces || added == 0 ? 0 : end)
    let count = ShadowPages.mapPages(runs: runs, pageSize: pageSize) + inPlace
    let shadow = ShadowPages(object: object, runs: runs, pageCount: count, live: 0..<common)
    let prepared = PreparedPages(kind: replaces ? .replacement(object) : .addition(inPlace > 0 ? shadow : nil))
    do throws(FileSystemError) {
      try inVolume(live) { () throws(VolumeError) in try send(prepared, change, live.attributes, &slices) }
    } catch {
      abandon(prepared)
      throw error
    }
    return prepared
  }
  /// Allows a prepared object that will not be committed to be freed in the background.
  ///
  /// Prepared pages beyond the file's end are freed by `settleStep`.
  package func abandon(_ prepared: PreparedPages) {
    guard let object = prepared.object else { return }
    core.withLock { core in
      core.held[object] = nil
      core.hasQueuedDeletions = true
    }
    reclaimer.wake()
  }

  /// Returns the number of pages needed for `size` bytes.
  func pages(in size: UInt64) -> UInt64 { (size + UInt64(pageSize) - 1) / UInt64(pageSize) }
  func inVolume<T>(_ live: LiveInode, _ body: () throws(VolumeError) -> T) throws(FileSystemError) -> T {
    do throws(VolumeError) { return try body() } catch {
      throw FileSystemError(error, operation: "commit", inode: live.inode)
    }
  }
  private static func measure(_ set: PageSet, in range: Range<UInt64>) -> (pages: UInt64, runs: UInt64) {
    var (pages, runs) = (UInt64(0), UInt64(0))
    for run in set.runs(in: range, ofAtMost: ShadowPages.Run.countMax) {
      pages += UInt64(run.count)
      runs += 1
    }
    return (pages, runs)
  }

  /// Performs step 1, and returns the new object, or 0 if none is needed.
  ///
  /// `staleEnd` is the exclusive end of the pages that will be written to the main object beyond the file's end, or 0
  /// if there are none.
  private func begin(_ live: LiveInode, needsObject: Bool, staleEnd: UInt64) throws(FileSystemError) -> UInt64 {
    guard needsObject || staleEnd > 0 else { return 0 }
    return try change("commit") { core throws(FileSystemError) in
      try live.order.withLock { _ throws(FileSystemError) in
        let object = needsObject ? core.newObject() : 0
        if options.plantedBug != .garbageKept { try core.queueDeletion(object) }
        var attributes = live.attributes
        if options.plantedBug != .staleTailKept { attributes.staleEnd = max(attributes.staleEnd, staleEnd) }
        try core.stageLayout(attributes, of: live)
        try core.finish()
        if needsObject { core.held[object] = .beingWritten }
        return object
      }
    }
  }

  private func send(
    _ prepared: PreparedPages, _ change: LargeChange, _ old: FileAttributes, _ slices: inout SliceWriter
  ) throws(VolumeError) {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { buffer.deallocate() }
    let end = pages(in: change.size)
    let common = min(pages(in: old.size), end)
    var mainObject = ObjectID(old.object)
    switch prepared.kind {
    case .replacement(let object):
      mainObject = ObjectID(object)
      for page in 0..<common {
        try change.read(page, buffer)
        // Unchanged pages of zeros are skipped to preserve holes.
        guard change.changed.contains(page) || buffer.contains(where: { $0 != 0 }) else { continue }
        try slices.write(PageID(object: mainObject, index: page), UnsafeRawBufferPointer(buffer))
      }
    case .addition(let shadow):
      if let shadow { try send(shadow, change, buffer, &slices) }
      // Stale pages that an earlier commit left beyond the old end must not become visible.
      for page in common..<max(common, min(end, old.staleEnd)) where !change.changed.contains(page) {
        try slices.discard(PageID(object: mainObject, index: page))
      }
    }
    for page in change.changed.runs(in: common..<end, ofAtMost: ShadowPages.Run.countMax).joined() {
      try change.read(page, buffer)
      try slices.write(PageID(object: mainObject, index: page), UnsafeRawBufferPointer(buffer))
    }
    guard options.plantedBug == .mapReadTooEarly else { return try slices.send() }
    lateSlices.withLock { $0 = slices.unsent }
  }
  private func send(
    _ shadow: ShadowPages, _ change: LargeChange, _ buffer: UnsafeMutableRawBufferPointer, _ slices: inout SliceWriter
  ) throws(VolumeError) {
    let runs = change.changed.runs(in: shadow.live, ofAtMost: ShadowPages.Run.countMax)
    var next = PageID(object: ObjectID(shadow.object), index: 0)
    var position = ShadowPages.mapPages(runs: shadow.runs, pageSize: pageSize)
    var map: [UInt8] = []
    for pages in runs {
      ShadowPages.Run(pages: pages, position: position).encode(into: &map)
      position += UInt64(pages.count)
      guard map.count == pageSize || position == shadow.pageCount else { continue }
      buffer.initializeMemory(as: UInt8.self, repeating: 0)
      buffer.copyBytes(from: map)
      map.removeAll(keepingCapacity: true)
      try slices.write(next, UnsafeRawBufferPointer(buffer))
      next = PageID(object: next.object, index: next.index + 1)
    }
    for page in runs.joined() {
      try change.read(page, buffer)
      try slices.write(next, UnsafeRawBufferPointer(buffer))
      next = PageID(object: next.object, index: next.index + 1)
    }
    ensure(next.index == shadow.pageCount, "the pages of a large commit do not match its map")
  }
}
