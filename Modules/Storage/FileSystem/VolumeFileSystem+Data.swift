public import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// Bytes to be written at an offset, as part of a batch.
public struct FileWrite: Sendable {
  /// The byte offset in the file.
  public var offset: UInt64
  /// The data to write.
  public var bytes: [UInt8]
  /// Creates a write of `bytes` at `offset`.
  public init(at offset: UInt64, _ bytes: [UInt8]) {
    self.offset = offset
    self.bytes = bytes
  }
}

extension VolumeFileSystem {
  // MARK: Reading

  /// Reads from `offset` into `buffer`; bytes that were never written read as zeros.
  ///
  /// It does not wait for concurrent calls of `write`. It may wait or retry during a change that can remove pages, such
  /// as a truncation or `writeAtomically`. Each page is read atomically, so a page that was written as a whole is never
  /// seen torn.
  /// - Returns: The number of bytes read, which is less than requested only at the end of the file.
  /// - Throws: `.badHandle`, `.isDirectory`, `.volume`.
  public func read(
    _ file: OpenFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(FileSystemError) -> Int {
    let live = try file.check("read", self)
    guard space.isStill else { return try readMoving(live.inode, at: offset, into: buffer) }
    while true {
      let (attributes, cuts) = live.state.withLock { ($0.attributes, $0.cuts) }
      guard attributes.type != .directory else {
        throw FileSystemError(.isDirectory, operation: "read", inode: file.inode)
      }
      // `cuts` is incremented before and after each change that can remove pages, so it is odd during such a change.
      // Taking the file's lock waits for the end of that change.
      if cuts % 2 == 1 {
        live.order.withLock { _ in }
        continue
      }
      let count = VolumeFileSystem.available(attributes.size, at: offset, buffer.count)
      let outcome = Result { () throws(FileSystemError) in
        try readPages(of: attributes, at: offset, into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<count]))
      }
      // If pages were removed during the read, retry even after an error: the pages that list the locations of the
      // file's shadow pages may have been freed, and reading a freed list fails as if it were corrupt.
      guard live.state.withLock({ $0.cuts }) == cuts else { continue }
      try outcome.get()
      return count
    }
  }
  /// Reads up to `count` bytes from `offset` on.
  public func read(_ file: OpenFile, at offset: UInt64, count: Int) throws(FileSystemError) -> [UInt8] {
    let size = try attributes(of: file).size
    let most = VolumeFileSystem.available(size, at: offset, max(0, count))
    var failure: FileSystemError?
    let bytes = [UInt8](unsafeUninitializedCapacity: most) { buffer, filled in
      do throws(FileSystemError) {
        filled = try read(file, at: offset, into: UnsafeMutableRawBufferPointer(buffer))
      } catch { failure = error }
    }
    if let failure { throw failure }
    return bytes
  }
  private static func available(_ size: UInt64, at offset: UInt64, _ count: Int) -> Int {
    offset >= size ? 0 : Int(min(UInt64(count), size - offset))
  }
  /// Reads from a reader instance, whose pages change concurrently, and retries if the file shrank or its data moved to
  /// another object during the read.
  private func readMoving(
    _ inode: InodeNumber, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(FileSystemError) -> Int {
    var before = try attributes(of: inode)
    while true {
      guard before.type != .directory else { throw FileSystemError(.isDirectory, operation: "read", inode: inode) }
      let count = VolumeFileSystem.available(before.size, at: offset, buffer.count)
      let outcome = Result { () throws(FileSystemError) in
        try readPages(of: before, at: offset, into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<count]))
      }
      // If the file has shadow pages, an error may only mean that they were freed during the read, as in `read`.
      if case .failure(let error) = outcome, before.shadow == nil { throw error }
      let after = try attributes(of: inode)
      if after.object == before.object, after.shadow?.object == before.shadow?.object, after.size >= before.size {
        try outcome.get()
        return count
      }
      before = after
    }
  }
  /// Reads a byte range from a file's main object and its shadow pages.
  func readPages(
    of file: FileAttributes, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(FileSystemError) {
    expectPages(of: file, at: offset, count: buffer.count)
    let layout = file.layout
    var locator = PageLocator(pageSize: pageSize)
    var done = 0
    do throws(VolumeError) {
      while done < buffer.count {
        let at = offset + UInt64(done)
        let inPage = Int(at % UInt64(pageSize))
        let count = min(pageSize - inPage, buffer.count - done)
        guard
          let page = try locator.locate(
            at / UInt64(pageSize), in: layout, { p, b throws(VolumeError) in try readPage(p, b) })
        else {
          // The file has no object yet, so it consists of zeros.
          buffer.initializeMemory(as: UInt8.self, repeating: 0)
          return
        }
        if count == pageSize {
          _ = try space.read(page, into: UnsafeMutableRawBufferPointer(rebasing: buffer[done..<(done + count)]))
        } else {
          let bytes = try TreeStore.read(space, page).0
          bytes.withUnsafeBytes {
            UnsafeMutableRawBufferPointer(rebasing: buffer[done..<(done + count)])
              .copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[inPage..<(inPage + count)]))
          }
        }
        done += count
      }
    } catch { throw FileSystemError(error, operation: "read", inode: file.inode) }
  }

  // MARK: Writing

  /// Writes `bytes` at `offset`, extending the file if necessary; any hole that this leaves reads as zeros.
  ///
  /// The write is normally one mini-transaction. If it is larger than `FileSystemOptions.writeBytesMax`, it is split at
  /// the file offsets that are multiples of that size, and the parts are committed in order. A write within the file's
  /// size changes only data pages, and one beyond it also changes the inode.
  /// - Returns: The LSN of the last mini-transaction, or nil if `bytes` is empty. Call `sync` to make it durable.
  /// - Throws: `.tooLarge` beyond 16 TiB, `.isDirectory`, `.badHandle`, `.noSpace`, `.volume`. The parts before the one
  ///   that failed remain written.
  @discardableResult
  public func write(
    _ file: OpenFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer
  ) throws(FileSystemError) -> LSN? {
    let live = try file.check("write", self)
    guard let target else { throw FileSystemError(.readOnly, operation: "write", inode: file.inode) }
    guard UInt64(bytes.count) <= VolumeFileSystem.fileSizeMax,
      offset <= VolumeFileSystem.fileSizeMax - UInt64(bytes.count)
    else { throw FileSystemError(.tooLarge, operation: "write", inode: file.inode) }
    guard live.attributes.type == .file else {
      throw FileSystemError(.isDirectory, operation: "write", inode: file.inode)
    }
    try settle(live)
    var lsn: LSN?
    var done = 0
    while done < bytes.count {
      let at = offset + UInt64(done)
      let part = options.writeBytesMax.value
      let rest = UInt64(bytes.count - done)
      // A write of at most `writeBytesMax` is never split, whatever its offset, because it must be atomic.
      let count = Int(UInt64(bytes.count) <= part ? rest : min(part - at % part, rest))
      lsn = try writePart(live, at: at, UnsafeRawBufferPointer(rebasing: bytes[done..<(done + count)]), target)
      done += count
    }
    return lsn
  }
  /// Writes `bytes` at `offset`.
  @discardableResult
  public func write(_ file: OpenFile, at offset: UInt64, _ bytes: [UInt8]) throws(FileSystemError) -> LSN? {
    let result: Result<LSN?, FileSystemError> = bytes.withUnsafeBytes { raw in
      Result { () throws(FileSystemError) in try write(file, at: offset, raw) }
    }
    return try result.get()
  }
  private func writePart(
    _ live: LiveInode, at offset: UInt64, _ bytes: UnsafeRawBufferPointer, _ target: any WritablePageSpace
  ) throws(FileSystemError) -> LSN {
    let end = offset + UInt64(bytes.count)
    let inside = try commitInside(live, target, "write") { transaction, object, size in
      guard end <= size else { return false }
      transaction.write(bytes, to: object, at: offset)
      return true
    }
    if let inside { return inside }
    return try change("write") { core throws(FileSystemError) in
      try live.order.withLock { _ throws(FileSystemError) in
        var attributes = live.attributes
        attributes.size = max(attributes.size, end)
        return try core.writeData(&attributes) { $0.write(bytes, to: $1, at: offset) }
      }
    }
  }
  /// Commits data pages within a file's size, without changing the metadata tree or taking the file system's lock.
  ///
  /// If the volume cannot accept more records yet, the call waits without holding the file's lock, and then calls
  /// `stage` again. Sending the records to storage may be delayed until the next sync.
  /// - Parameter stage: Adds the pages to the mini-transaction, given the file's object and size. It returns false to
  ///   decline, for example if the write would extend the file.
  /// - Returns: The LSN, or nil if `stage` declined or the file has no object.
  func commitInside(
    _ live: LiveInode, _ target: any WritablePageSpace, _ operation: StaticString,
    _ stage: (inout MiniTransaction, UInt64, UInt64) -> Bool
  ) throws(FileSystemError) -> LSN? {
    while true {
      var refused: MiniTransaction?
      do throws(VolumeError) {
        return try live.order.withLock { transaction throws(VolumeError) -> LSN? in
          let (size, object) = live.state.withLock { ($0.attributes.size, $0.attributes.object) }
          guard object != 0, stage(&transaction, object, size) else { return nil }
          // The mini-transaction's buffer is kept for the next write, but only up to 128 KiB, because each open file
          // has such a buffer.
          defer { transaction.removeAll(keepingAtMost: 128 << 10) }
          do throws(VolumeError) {
            let lsn = try target.tryCommit(transaction, isAwaited: false)
            live.touched(options.clock(), at: lsn)
            _ = lastDirect.max(lsn.value, ordering: .relaxed)
            return lsn
          } catch {
            if error.code == .wouldBlock {
              refused = transaction
              transaction = MiniTransaction(pageSize: pageSize)
            }
            throw error
          }
        }
      } catch {
        guard let refused else { throw FileSystemError(error, operation: operation, inode: live.inode) }
        try waitForCapacity(for: refused, on: target, operation)
      }
    }
  }

  /// Writes several ranges and sets the size in one mini-transaction, so that an engine can commit atomically.
  ///
  /// - Parameters:
  ///   - writes: The writes, which are applied in order and may overlap.
  ///   - size: The final size, beyond which pages are freed, or nil for the size that results from the writes.
  /// - Returns: The LSN of the mini-transaction.
  /// - Throws: The errors of `write`, or `.tooLarge` if the change exceeds the limit of a mini-transaction (512 MiB by
  ///   default) or frees more than `FileSystemOptions.discardPagesMax` pages. Nothing is written in that case.
  public func writeAtomically(
    _ file: OpenFile, _ writes: [FileWrite], size: UInt64? = nil
  ) throws(FileSystemError) -> LSN {
    let live = try file.check("writeAtomically", self)
    guard live.attributes.type == .file else {
      throw FileSystemError(.isDirectory, operation: "writeAtomically", inode: file.inode)
    }
    var largest = size ?? 0
    for write in writes {
      let (end, overflow) = write.offset.addingReportingOverflow(UInt64(write.bytes.count))
      largest = max(largest, overflow ? .max : end)
    }
    guard largest <= VolumeFileSystem.fileSizeMax else {
      throw FileSystemError(.tooLarge, operation: "writeAtomically", inode: file.inode)
    }
    try settle(live)
    return try change("writeAtomically") { core throws(FileSystemError) in
      try live.order.withLock { _ throws(FileSystemError) in
        var attributes = live.attributes
        let old = attributes.size
        for write in writes where !write.bytes.isEmpty {
          attributes.size = max(attributes.size, write.offset + UInt64(write.bytes.count))
        }
        let written = attributes.size
        attributes.size = size ?? written
        let end = attributes.size
        return try live.cut { () throws(FileSystemError) in
          try core.writeData(&attributes, needsObject: writes.contains { !$0.bytes.isEmpty }) { transaction, object in
            for write in writes where !write.bytes.isEmpty {
              write.bytes.withUnsafeBytes { transaction.write($0, to: object, at: write.offset) }
            }
          } then: { core, object throws(FileSystemError) in
            guard end < max(old, written), object != 0 else { return }
            try core.stageCut(object, from: end, to: max(old, written), self.options.discardPagesMax, written: writes)
          }
        }
      }
    }
  }
}

extension FileSystemCore {
  /// Commits the data writes of `body` and `then` together with the file's new attributes, in one mini-transaction.
  mutating func writeData(
    _ attributes: inout FileAttributes, needsObject: Bool = true,
    _ body: (inout MiniTransaction, UInt64) -> Void,
    then: (inout FileSystemCore, UInt64) throws(FileSystemError) -> Void = { _, _ in }
  ) throws(FileSystemError) -> LSN {
    if attributes.object == 0, needsObject { attributes.object = newObject() }
    let now = time
    attributes.modified = now
    attributes.changed = now
    retimed.append(attributes.inode)
    body(&tree.transaction, attributes.object)
    try then(&self, attributes.object)
    try stage(attributes)
    return try finish()
  }
}
