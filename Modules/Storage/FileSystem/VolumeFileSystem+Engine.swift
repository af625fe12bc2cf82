package import BorealisCore
package import BorealisVolume
import Synchronization

/// What one file gets in a mini-transaction of an engine.
package struct EngineWrite {
  /// The file.
  package let file: OpenFile
  /// Its size afterwards; pages beyond it are given back.
  package let size: UInt64
  /// Adds the pages of the object that holds the file's data; bytes beyond the new size must be zeros.
  package let pages: (ObjectID, inout MiniTransaction) -> Void
  /// The pages of a large commit, which are in the volume already.
  let prepared: PreparedPages?
  /// Makes a write.
  package init(_ file: OpenFile, size: UInt64, pages: @escaping (ObjectID, inout MiniTransaction) -> Void) {
    (self.file, self.size, self.pages, prepared) = (file, size, pages, nil)
  }
  /// Makes the write that shows what `prepare` has written.
  package init(_ file: OpenFile, size: UInt64, prepared: PreparedPages) {
    (self.file, self.size, pages, self.prepared) = (file, size, { _, _ in }, prepared)
  }
}

extension FileAttributes {
  /// The object with the file's data; nil where nothing was ever written.
  package var dataObject: ObjectID? { object == 0 ? nil : ObjectID(object) }
}

// How an engine that works in pages commits: several files at once, page by page.
extension VolumeFileSystem {
  /// Writes pages of several files and sets their sizes, all in one mini-transaction.
  ///
  /// Where one file keeps its size, it touches nothing but data pages. Nobody else may change these files meanwhile.
  /// - Parameter writes: one for each file.
  /// - Returns: the LSN of the mini-transaction. - Throws: as `writeAtomically`.
  package func commit(_ writes: [EngineWrite]) throws(FileSystemError) -> LSN {
    guard let target else { throw FileSystemError(.readOnly, operation: "commit") }
    let isShadowed = writes.contains { $0.prepared == nil && $0.file.live.isUnsettled }
    let lsn = try commit(isShadowed ? try writes.map(redirected) : writes, to: target)
    lastEngineCommit.store(lsn.value, ordering: .relaxed)
    if options.plantedBug == .mapReadTooEarly, let late = lateSlices.withLock({ $0.take() }) {
      _ = try? target.commit(late)
    }
    return lsn
  }
  /// Gives back pages of a settled file that its engine has no use for; they read as zeros.
  ///
  /// - Returns: the LSN of the one mini-transaction; nil where there was nothing to give back, or the lease has ended.
  package func discard(_ pages: [Range<UInt64>], _ lease: EngineLease) throws(FileSystemError) -> LSN? {
    let live = try lease.file.check("discard", self)
    guard let target, pages.contains(where: { !$0.isEmpty }) else { return nil }
    return try commitInside(live, target, "discard") { transaction, object, _ in
      guard lease.isValid, !live.isUnsettled else { return false }
      for page in pages.joined() { transaction.discard(PageID(object: ObjectID(object), index: page)) }
      return true
    }
  }
  /// The same write, with the pages that are in the file's shadow changed there.
  private func redirected(_ write: EngineWrite) throws(FileSystemError) -> EngineWrite {
    let layout = write.file.live.attributes.layout
    guard write.prepared == nil, layout.shadow != nil, let home = layout.object,
      options.plantedBug != .movedHomeOverLaterChange
    else { return write }
    var (atHome, placed) = (MiniTransaction(pageSize: pageSize), MiniTransaction(pageSize: pageSize))
    write.pages(home, &atHome)
    var locator = PageLocator(pageSize: pageSize)
    try inVolume(write.file.live) { () throws(VolumeError) in
      try placed.append(atHome) { page throws(VolumeError) in
        try locator.locate(page.index, in: layout, readPage) ?? page
      }
    }
    return EngineWrite(write.file, size: write.size) { [placed] _, transaction in transaction.append(placed) { $0 } }
  }
  private func commit(_ writes: [EngineWrite], to target: any WritablePageSpace) throws(FileSystemError) -> LSN {
    if let write = writes.first, writes.count == 1, write.prepared == nil {
      let lsn = try commitInside(try write.file.check("commit", self), target, "commit") { transaction, object, size in
        guard write.size == size else { return false }
        write.pages(ObjectID(object), &transaction)
        return true
      }
      if let lsn { return lsn }
    }
    for write in writes {
      _ = try write.file.check("commit", self)
      guard write.size <= VolumeFileSystem.fileSizeMax else {
        throw FileSystemError(.tooLarge, operation: "commit", inode: write.file.inode)
      }
    }
    // The locks of several files are taken in one order.
    let ordered = writes.sorted { $0.file.inode < $1.file.inode }
    return try change("commit") { core throws(FileSystemError) in try core.commit(ordered[...]) }
  }
}

extension FileSystemCore {
  /// Stages the first of `writes` and those behind it, each under the lock of its file, then commits all.
  fileprivate mutating func commit(_ writes: ArraySlice<EngineWrite>) throws(FileSystemError) -> LSN {
    guard let write = writes.first else { return try finish() }
    let live = write.file.live
    return try live.order.withLock { _ throws(FileSystemError) in
      var attributes = live.attributes
      let old = attributes.size
      if let prepared = write.prepared {
        try stage(prepared, &attributes)
      } else {
        try stagePages(of: write, &attributes)
      }
      resize(&attributes, to: write.size, isCut: write.prepared == nil && isCutAtOnce(from: old, to: write.size))
      if case .replacement = write.prepared?.kind { attributes.staleEnd = 0 }
      attributes.modified = time
      attributes.changed = attributes.modified
      retimed.append(attributes.inode)
      try stageLayout(attributes, of: live)
      guard write.size < old || write.prepared != nil else { return try commit(writes.dropFirst()) }
      return try live.cut { () throws(FileSystemError) in try commit(writes.dropFirst()) }
    }
  }
  private func pages(in size: UInt64) -> UInt64 { (size + UInt64(tree.pageSize) - 1) / UInt64(tree.pageSize) }
  /// Whether so few pages are cut off that the commit gives them back itself; more go in steps afterwards.
  private func isCutAtOnce(from old: UInt64, to new: UInt64) -> Bool {
    pages(in: old) <= pages(in: new) + UInt64(options.discardPagesMax)
  }

  private mutating func stagePages(of write: EngineWrite, _ attributes: inout FileAttributes) throws(FileSystemError) {
    if attributes.object == 0, write.size > 0 { attributes.object = newObject() }
    guard attributes.object != 0 else { return }
    let (object, old) = (ObjectID(attributes.object), attributes.size)
    // What a large commit has left beyond the end must not show through.
    for page in pages(in: old)..<max(pages(in: old), min(pages(in: write.size), attributes.staleEnd)) {
      tree.transaction.discard(PageID(object: object, index: page))
    }
    write.pages(object, &tree.transaction)
    guard write.size < old, isCutAtOnce(from: old, to: write.size) else { return }
    try stageCut(attributes.object, from: write.size, to: old, options.discardPagesMax, written: [])
  }
  private mutating func stage(_ prepared: PreparedPages, _ attributes: inout FileAttributes) throws(FileSystemError) {
    if let object = prepared.object { try spare(object) }
    switch prepared.kind {
    case .replacement(let object):
      try doomAfterReaders(attributes.object)
      try doomAfterReaders(attributes.shadow?.object ?? 0)
      (attributes.object, attributes.shadow) = (object, nil)
    case .addition(let shadow): attributes.shadow = shadow
    }
  }
  /// - Parameter isCut: pages beyond the new end were given back.
  private func resize(_ attributes: inout FileAttributes, to size: UInt64, isCut: Bool) {
    let end = pages(in: size)
    if !isCut, attributes.object != 0 { attributes.staleEnd = max(attributes.staleEnd, pages(in: attributes.size)) }
    if attributes.staleEnd <= end { attributes.staleEnd = 0 }
    if let live = attributes.shadow?.live { attributes.shadow?.live = live.clamped(to: 0..<end) }
    attributes.size = size
  }
}
