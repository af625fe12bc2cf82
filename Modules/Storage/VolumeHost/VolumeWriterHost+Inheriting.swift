import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisSystem
import BorealisVolume

// The write path of a cloned, restored or backtracked volume, which inherits pages from a backup. A page of the volume,
// the *inheritance header*, names the backup. The volume *owns* each page that it has changed since the inheritance
// began, and sets the page's ownership bit in the same mini-transaction as the change. A background task may copy the
// other pages to the storage nodes, after which the inheritance ends. All methods block.
extension VolumeWriterHost {
  /// The reader of the inherited pages, or nil if the volume no longer depends on a backup.
  package var inheritedReader: InheritedPageReader? { inheritedSlot.active() }
  /// The random ID of the latest inheritance, even if that inheritance has ended since the volume was opened.
  package var inheritanceGeneration: UInt64? { inheritedSlot.any?.inheritance.generation }
  private func readHead(_ page: PageID, _ buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try driver.read(page, at: nil, into: buffer)
  }
  /// Loads the inheritance header, if there is one; called once when the volume is opened.
  func loadInheritance() throws(VolumeError) {
    guard rawPagesInUse(of: Inheritance.firstReserved, from: 0) != nil else { return }
    do throws(VolumeError) { _ = try Inheritance.whole(Inheritance.headerPage, size: pageSize, readHead) } catch {
      guard error.code == .damaged, access.restorePage?(Inheritance.headerPage, self) == true else { throw error }
    }
    inheritedSlot.set(try InheritedPageReader.find(on: access, readHead))
  }

  /// Replaces the volume's contents with the backup state `origin`, and waits until the change is durable.
  ///
  /// The change is one mini-transaction, so it is atomic across a crash. No other caller may use the volume until this
  /// call returns.
  package func inherit(_ origin: [UInt8]) throws(VolumeError) {
    let inheritance = Inheritance(generation: .random(in: 1...UInt64.max), origin: origin, pageSize: pageSize)
    guard let open = access.openInherited, inheritance.header.count <= pageSize else {
      throw VolumeError(.invalidArgument, operation: "inherit", detail: "the address of the backup is too long")
    }
    let pages = try open(origin)
    var transaction = MiniTransaction(pageSize: pageSize)
    transaction.write(Rewind.page, at: 0, Rewind(inheriting: origin).encoded)
    transaction.write(Inheritance.headerPage, at: 0, inheritance.header)
    inheritedSlot.set(nil)
    try waitUntilStored(try commit(transaction))
    // Reads take any other LSN of the header page for the end of the inheritance.
    let since: LSN = try Inheritance.whole(Inheritance.headerPage, size: pageSize, readHead).lsn
    inheritedSlot.set(InheritedPageReader(inheritance, pages: pages, since: since))
  }

  /// Commits like `tryCommit`, and also marks the changed pages as owned by the volume.
  ///
  /// It blocks to fetch each inherited page that is only partly overwritten.
  func tryCommit(_ transaction: borrowing MiniTransaction, isAwaited: Bool, as base: InheritedPageReader)
    throws(VolumeError) -> LSN
  {
    try base.commitLock.withLock { _ throws(VolumeError) in
      guard base.isActive(), let owning = try base.owning(transaction, readHead) else {
        return try driver.tryCommit(transaction, isAwaited: isAwaited)
      }
      return try driver.tryCommit(owning, isAwaited: isAwaited)
    }
  }
  /// Discards all pages of an object, including the inherited ones.
  func discard(_ object: ObjectID, as base: InheritedPageReader) throws(VolumeError) -> LSN? {
    // Discard the stored pages before marking the object's pages as owned. Owned pages are read from the nodes, and
    // after a backtrack the nodes still hold the pages from before it. In the opposite order, a crash between the two
    // steps would make those outdated pages visible.
    _ = try discardRaw(object)
    let lsn = try commitLocked(of: base) { transaction throws(VolumeError) in
      try base.inheritance.ownAll(of: object, into: &transaction, readHead)
    }
    // Discard again, because the background copy may have written pages of the object between the two steps above.
    return try discardRaw(object) ?? lsn
  }
  private func commitLocked(
    of base: InheritedPageReader, isLast: Bool = false, _ fill: (inout MiniTransaction) throws(VolumeError) -> Void
  ) throws(VolumeError) -> LSN {
    try driver.backPressure.retry { () throws(VolumeError) in
      try base.commitLock.withLock { _ throws(VolumeError) in
        var transaction = MiniTransaction(pageSize: pageSize)
        try fill(&transaction)
        let lsn: LSN = try driver.tryCommit(transaction, isAwaited: true)
        // The next holder of the lock must see the end, because the ownership bits are discarded without the lock.
        if isLast { base.end(at: lsn) }
        return lsn
      }
    }
  }

  // MARK: Copying

  /// Returns the page at which copying resumes.
  package func copyCursor(of base: InheritedPageReader) throws(VolumeError) -> PageID {
    try base.inheritance.cursor(readHead)
  }
  /// Whether the inherited pages are being copied.
  package func hasBegunCopy(as base: InheritedPageReader) throws(VolumeError) -> Bool {
    try base.inheritance.hasCursor(readHead)
  }
  /// Durably records that the inherited pages are to be copied; a copy that is in progress keeps its position.
  package func beginCopy(as base: InheritedPageReader) throws(VolumeError) {
    let lsn = try commitLocked(of: base) { transaction throws(VolumeError) in
      try base.inheritance.copy([], resumingAt: base.inheritance.cursor(readHead), into: &transaction, readHead)
    }
    try waitUntilStored(lsn)
  }
  /// Writes inherited pages to the storage nodes, except those that the volume has changed in the meantime.
  ///
  /// A page whose `bytes` is nil is absent from the backup. No ownership bit is set, so reads do not use the copies
  /// until `endInheriting`.
  package func copy(_ pages: [(page: PageID, bytes: [UInt8]?)], resumingAt next: PageID, as base: InheritedPageReader)
    throws(VolumeError) -> LSN
  {
    try commitLocked(of: base) { transaction throws(VolumeError) in
      try base.inheritance.copy(pages, resumingAt: next, into: &transaction, readHead)
    }
  }
  /// Durably ends the inheritance, which requires that the storage nodes now hold the contents of every inherited page.
  package func endInheriting(_ base: InheritedPageReader) throws(VolumeError) {
    let lsn = try commitLocked(of: base, isLast: true) { base.inheritance.end(into: &$0) }
    try waitUntilStored(lsn)
    // This range of objects holds the ownership bits, which are no longer needed.
    for object in objects where object > Inheritance.firstReserved && object < MirrorMark.page.object {
      _ = try discardRaw(object)
    }
  }
}
