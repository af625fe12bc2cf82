import BorealisCore
import BorealisVolume
import Synchronization

/// The changes to one file within an engine's mini-transaction.
package struct EngineWrite {
  package let file: OpenFile
  /// The final size in bytes, beyond which pages are freed.
  package let size: UInt64
  /// Adds the changed pages, given the file's data object; bytes beyond the new size must be zeros.
  package let pages: (ObjectID, inout MiniTransaction) -> Void
  /// The pages of a large commit, which have already been written to the volume.
  let prepared: PreparedPages?
  package init(_ file: OpenFile, size: UInt64, pages: @escaping (ObjectID, inout MiniTransaction) -> Void) {
    (self.file, self.size, self.pages, prepared) = (file, size, pages, nil)
  }
  /// Creates the write that completes a large commit, whose pages `VolumeFileSystem.prepare` has already written.
  package init(_ file: OpenFile, size: UInt64, prepared: PreparedPages) {
    (self.file, self.size, pages, self.prepared) = (file, size, { _, _ in }, prepared)
  }
}

extension FileAttributes {
  /// The object with the file's data, or nil if it has none.
  package var dataObject: ObjectID? { object == 0 ? nil : ObjectID(object) }
}

// The commit interface for an engine in this process, such as SQLite, which changes the pages of several files
// atomically.
extension VolumeFileSystem {
  /// Writes pages of several files and sets their sizes, all in one mini-transaction.
  ///
  /// A commit to a single file whose size stays the same changes no metadata, unless it is a large commit. The caller
  /// must prevent concurrent changes to these files.
  /// - Parameter writes: One entry for each file.
  /// - Returns: The LSN of the mini-transaction.
  /// - Throws: The errors of `writeAtomically`.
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
  /// Frees pages that the engine no longer uses, which then read as zeros.
  ///
  /// `lease` identifies the file, and detects changes that were made to it outside the engine's commits.
  ///
  /// - Returns: The LSN of the mini-transaction, or nil if there was nothing to free, another caller has changed the
  ///   file since `lease` was created, or the file still has shadow pages or stale pages.
  package func discard(_ pages: [Range<UInt64>], _ lease: EngineLease) throws(FileSystemError) -> LSN? {
    let live = try lease.file.check("discard", self)
    guard let target, pages.contains(where: { !$0.isEmpty }) else { return nil }
    return try commitInside(live, target, "discard") { transaction, object, _ in
      guard lease.isValid, !live.isUnsettled else { return false }
      for page in pages.joined() { transaction.discard(PageID(object: ObjectID(object), index: page)) }
      return true
    }
  }
  /// Redirects each change of a page that has a shadow page to that shadow page.
  ///
  /// A change in the file's main object would be overwritten when the shadow pages are merged into the file.
  private func redirected(_ write: EngineWrite) throws(FileSystemError) -> EngineWrite {
    let layout = write.file.live.attributes.layout
    guard write.prepared == nil, layout.shadow != nil, let mainObject = layout.object,
      options.plantedBug != .movedHomeOverLaterChange
    else { return write }
    var (unredirected, placed) = (MiniTransaction(pageSize: pageSize), MiniTransaction(pageSize: pageSize))
    write.pages(mainObject, &unredirected)
    var locator = PageLocator(pageSize: pageSize)
    try inVolume(write.file.live) { () throws(VolumeError) in
      try placed.append(unredirected) { page throws(VolumeError) in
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
    // File locks are always acquired in inode order, which prevents deadlocks.
    let ordered = writes.sorted { $0.file.inode < $1.file.inode }
    return try change("commit") { core throws(FileSystemError) in try core.commit(ordered[...]) }
  }
}

extension FileSystemCore {
  /// Adds the writes to the mini-transaction recursively, so that the locks of all files are held when it is committed.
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
      // A truncation or a large commit can remove pages that are being read, so `cut` makes concurrent reads retry.
      guard write.size < old || write.prepared != nil else { return try commit(writes.dropFirst()) }
      return try live.cut { () throws(FileSystemError) in try commit(writes.dropFirst()) }
    }
  }
  private func pages(in size: UInt64) -> UInt64 { (size + UInt64(tree.pageSize) - 1) / UInt64(tree.pageSize) }
  /// Whether a truncation is small enough for the commit to free its pages; otherwise they become stale pages.
  private func isCutAtOnce(from old: UInt64, to new: UInt64) -> Bool {
    pages(in: old) <= pages(in: new) + UInt64(options.discardPagesMax)
  }

  private mutating func stagePages(of write: EngineWrite, _ attributes: inout FileAttributes) throws(FileSystemError) {
    if attributes.object == 0, write.size > 0 { attributes.object = newObject() }
    guard attributes.object != 0 else { return }
    let (object, old) = (ObjectID(attributes.object), attributes.size)
    // When the file grows over stale pages, they are discarded, so that their old contents do not become visible.
    for page in pages(in: old)..<max(pages(in: old), min(pages(in: write.size), attributes.staleEnd)) {
      tree.transaction.discard(PageID(object: object, index: page))
    }
    write.pages(object, &tree.transaction)
    guard write.size < old, isCutAtOnce(from: old, to: write.size) else { return }
    try stageCut(attributes.object, from: write.size, to: old, options.discardPagesMax, written: [])
  }
  private mutating func stage(_ prepared: PreparedPages, _ attributes: inout FileAttributes) throws(FileSystemError) {
    if let object = prepared.object { try cancelDeletion(object) }
    switch prepared.kind {
    case .replacement(let object):
      try queueDeletionAfterReaders(attributes.object)
      try queueDeletionAfterReaders(attributes.shadow?.object ?? 0)
      (attributes.object, attributes.shadow) = (object, nil)
    case .addition(let shadow): attributes.shadow = shadow
    }
  }
  /// - Parameter isCut: Whether the pages beyond the new end have been freed.
  private func resize(_ attributes: inout FileAttributes, to size: UInt64, isCut: Bool) {
    let end = pages(in: size)
    if !isCut, attributes.object != 0 { attributes.staleEnd = max(attributes.staleEnd, pages(in: attributes.size)) }
    if attributes.staleEnd <= end { attributes.staleEnd = 0 }
    if let live = attributes.shadow?.live { attributes.shadow?.live = live.clamped(to: 0..<end) }
    attributes.size = size
  }
}
