package import BorealisCore
import BorealisVolume
import Synchronization

/// What a transaction that is too large for one mini-transaction has made of a file.
package struct LargeChange {
  /// The file's size afterwards.
  package var size: UInt64
  /// The pages that differ from what the file has now.
  ///
  /// Others beyond its present end are zeros.
  package var changed: PageSet
  /// Gives any page of the file as it is to be afterwards.
  package var read: (UInt64, UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void
  /// Hears how many bytes of how many were sent, every few MiB.
  package var progress: (UInt64, UInt64) -> Void = { _, _ in }
  /// Hears the LSN of each step by which the shadow of an earlier commit is moved home first.
  package var stepped: (LSN) throws(FileSystemError) -> Void = { _ in }

  package init(
    size: UInt64, changed: PageSet,
    read: @escaping (UInt64, UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void
  ) { (self.size, self.changed, self.read) = (size, changed, read) }
}

/// Pages that are in the volume and that nobody sees yet: for `commit`, or else for `abandon`.
package struct PreparedPages: Sendable {
  enum Kind: Sendable {
    /// An object with all pages of the file, which takes the place of the present one.
    case replacement(UInt64)
    /// Changed pages are in a shadow, where there are any; new ones are at home, beyond the file's end.
    case addition(ShadowPages?)
  }
  let kind: Kind

  /// The object that stands in the list of doomed ones until the commit.
  var object: UInt64? {
    switch kind {
    case .replacement(let object): object
    case .addition(let shadow): shadow?.object
    }
  }
}

/// Deliberate faults of large commits, switched on one at a time to prove that the simulator sees them.
package enum LargeCommitBug: String, CaseIterable, Sendable {
  /// The commit is in the log before the last pages that its map names.
  case mapReadTooEarly
  /// A later commit changes a page at home, and the shadow's page is moved over it.
  case movedHomeOverLaterChange
  /// The new object is not listed as garbage.
  case garbageKept
  /// Pages beyond the end of the file are not listed as garbage.
  case staleTailKept
  /// What a commit has replaced is given back without a look at the readers.
  case reclaimedUnderReader
}

// Commits of any size (Documentation/Guides/SQLite.md, "Large transactions").
//
// 1. One mini-transaction lists as garbage all that is going to be written: a new object, and pages beyond the file's
//    end. So whatever a crash leaves is given back.
// 2. The pages follow in slices, to places where nobody looks.
// 3. `commit` changes the inode and takes the garbage off the list, in one mini-transaction.
// 4. `settleStep` moves pages home and gives back what is left over.
//
// Nobody else may change the file from the first step to the third.
extension VolumeFileSystem {
  /// Takes the first two steps; blocks for as long as it takes to write the pages.
  ///
  /// Where half of the file or more has changed, all of it is written anew: that is less than to write the changed
  /// pages twice.
  /// - Throws: `.noSpace` before the disks are full, `.tooLarge`, `.volume`. The file is as it was then.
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
    // A file has one shadow at a time.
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
  /// Has prepared pages given back that are not going to be committed; those beyond the file's end go by `settleStep`.
  package func abandon(_ prepared: PreparedPages) {
    guard let object = prepared.object else { return }
    core.withLock { core in
      core.held[object] = nil
      core.hasDoomed = true
    }
    reclaimer.wake()
  }

  /// Pages that hold so many bytes.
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

  /// Lists what is going to be written as garbage; gives the new object, or 0.
  private func begin(_ live: LiveInode, needsObject: Bool, staleEnd: UInt64) throws(FileSystemError) -> UInt64 {
    guard needsObject || staleEnd > 0 else { return 0 }
    return try change("commit") { core throws(FileSystemError) in
      try live.order.withLock { _ throws(FileSystemError) in
        let object = needsObject ? core.newObject() : 0
        if options.plantedBug != .garbageKept { try core.doom(object) }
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
    var home = ObjectID(old.object)
    switch prepared.kind {
    case .replacement(let object):
      home = ObjectID(object)
      for page in 0..<common {
        try change.read(page, buffer)
        // Holes stay holes.
        guard change.changed.contains(page) || buffer.contains(where: { $0 != 0 }) else { continue }
        try slices.write(PageID(object: home, index: page), UnsafeRawBufferPointer(buffer))
      }
    case .addition(let shadow):
      if let shadow { try send(shadow, change, buffer, &slices) }
      // What an earlier commit has left there must not show through.
      for page in common..<max(common, min(end, old.staleEnd)) where !change.changed.contains(page) {
        try slices.discard(PageID(object: home, index: page))
      }
    }
    for page in change.changed.runs(in: common..<end, ofAtMost: ShadowPages.Run.countMax).joined() {
      try change.read(page, buffer)
      try slices.write(PageID(object: home, index: page), UnsafeRawBufferPointer(buffer))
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
