import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisSystem
import BorealisVolume

// The writer of a volume that inherits pages. All of these block.
extension VolumeWriterHost {
  /// What the volume inherits now; nil where all pages are its own.
  package var heir: InheritedPageReader? { heirs.active() }
  /// Identifies the restore, clone or backtrack from which the volume has inherited pages since it was opened.
  package var inheritanceGeneration: UInt64? { heirs.any?.inheritance.generation }
  private func readHead(_ page: PageID, _ buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try readRaw(page, at: nil, into: buffer)
  }
  /// Looks what the volume inherits; called once, when it is opened.
  func findHeir() throws(VolumeError) {
    guard rawPagesInUse(of: Inheritance.firstReserved, from: 0) != nil else { return }
    heirs.set(try InheritedPageReader.find(on: access, readHead))
  }

  /// Makes the volume show `origin` from now on, whatever it has; durable on return.
  ///
  /// It is one mini-transaction: after a crash the volume shows all of the origin, or is as it was. Nobody else may use
  /// the volume before this returns.
  package func inherit(_ origin: [UInt8]) throws(VolumeError) {
    let inheritance = Inheritance(generation: .random(in: 1...UInt64.max), origin: origin, pageSize: pageSize)
    guard let open = access.openInherited, inheritance.header.count <= pageSize else {
      throw VolumeError(.invalidArgument, operation: "inherit", detail: "the address of the backup is too long")
    }
    let pages = try open(origin)
    var transaction = MiniTransaction(pageSize: pageSize)
    transaction.write(Inheritance.headerPage, at: 0, inheritance.header)
    heirs.set(nil)
    let lsn = try commit(transaction)
    try waitUntilStored(lsn)
    heirs.set(InheritedPageReader(inheritance, pages: pages, since: lsn))
  }

  /// `tryCommit` that makes the pages the volume's own.
  ///
  /// It waits for inherited pages that are changed in part.
  func tryCommit(_ transaction: borrowing MiniTransaction, isAwaited: Bool, as heir: InheritedPageReader)
    throws(VolumeError) -> LSN
  {
    try heir.turn.withLock { _ throws(VolumeError) in
      guard heir.isActive(), let owning = try heir.inheritance.owning(transaction, readHead, inherited: heir.pages.page)
      else {
        return try tryCommitRaw(transaction, isAwaited: isAwaited)
      }
      return try tryCommitRaw(owning, isAwaited: isAwaited)
    }
  }
  /// `discard` that leaves no inherited page to be seen.
  func discard(_ object: ObjectID, as heir: InheritedPageReader) throws(VolumeError) -> LSN? {
    // The nodes' pages go first, or a crash would leave those of before a backtrack to be seen.
    _ = try discardRaw(object)
    let lsn = try commitInTurn(of: heir) { transaction throws(VolumeError) in
      try heir.inheritance.ownAll(of: object, into: &transaction, readHead)
    }
    // Pages may have been copied in between.
    return try discardRaw(object) ?? lsn
  }
  private func commitInTurn(of heir: InheritedPageReader, _ fill: (inout MiniTransaction) throws(VolumeError) -> Void)
    throws(VolumeError) -> LSN
  {
    while true {
      do throws(VolumeError) {
        return try heir.turn.withLock { _ throws(VolumeError) in
          var transaction = MiniTransaction(pageSize: pageSize)
          try fill(&transaction)
          return try tryCommitRaw(transaction, isAwaited: true)
        }
      } catch {
        guard error.code == .wouldBlock else { throw error }
      }
      try waitForRoom()
    }
  }

  // MARK: Copying

  /// The page with which copying goes on.
  package func copyCursor(of heir: InheritedPageReader) throws(VolumeError) -> PageID {
    try heir.inheritance.cursor(readHead)
  }
  /// Whether the inherited pages are being copied.
  package func hasBegunCopy(as heir: InheritedPageReader) throws(VolumeError) -> Bool {
    try heir.inheritance.hasCursor(readHead)
  }
  /// Records that the inherited pages are to be copied, without moving a copy in progress; durable on return.
  package func beginCopy(as heir: InheritedPageReader) throws(VolumeError) {
    let lsn = try commitInTurn(of: heir) { transaction throws(VolumeError) in
      try heir.inheritance.copy([], goingOnAt: heir.inheritance.cursor(readHead), into: &transaction, readHead)
    }
    try waitUntilStored(lsn)
  }
  /// Gives the nodes inherited pages (nil: an absent one), but none that the volume has changed meanwhile.
  ///
  /// No bit is set: nobody sees a difference before `endInheriting`.
  package func copy(_ pages: [(page: PageID, bytes: [UInt8]?)], goingOnAt next: PageID, as heir: InheritedPageReader)
    throws(VolumeError) -> LSN
  {
    try commitInTurn(of: heir) { transaction throws(VolumeError) in
      try heir.inheritance.copy(pages, goingOnAt: next, into: &transaction, readHead)
    }
  }
  /// Ends the inheritance, after every page that differs was copied; durable on return.
  package func endInheriting(_ heir: InheritedPageReader) throws(VolumeError) {
    let lsn = try commitInTurn(of: heir) { heir.inheritance.end(into: &$0) }
    heir.end(at: lsn)
    try waitUntilStored(lsn)
    for object in objects where object > Inheritance.firstReserved && object < MirrorMark.page.object {
      _ = try discardRaw(object)
    }
  }
}
