import BorealisVolume
import CBorealisSQLite

/// A connection's SQLite rollback journal or statement journal, which spills from memory to a temporary file.
///
/// The journal serves only ROLLBACK and savepoints. Crash recovery does not need it, because commits reach the volume
/// atomically.
///
/// A process that must encrypt its temporary files also uses this type for sorts and temporary tables, because SQLite's
/// own temporary files cannot be encrypted.
final class JournalFile {
  /// Bytes of memory that a journal may take.
  ///
  /// The rollback journals of a connection share 4 MiB. A statement journal has a fixed limit of 512 KiB instead,
  /// because SQLite does not say to which connection the journal belongs. That limit is small because a connection can
  /// have a statement journal for its main database and for each of up to ten attached databases.
  private var memoryMax: Int { scope.map { (4 << 20) / max(1, $0.handles.count) } ?? 512 << 10 }

  /// The part of the journal that is in memory, which begins at the offset `spilled`.
  private var tail: [UInt8] = []
  /// Bytes that are in `file`.
  private var spilled: UInt64 = 0
  private var file: TemporaryFile?
  /// The state of the journal's connection, in which errors are recorded, or nil if the connection is unknown.
  private let scope: ConnectionScope?

  /// Creates a journal with an initial capacity of `bytes`, which should suffice for a small transaction.
  init(scope: ConnectionScope?, expecting bytes: Int) {
    self.scope = scope
    tail.reserveCapacity(bytes)
  }

  private var size: UInt64 { spilled + UInt64(tail.count) }

  private func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(VolumeError) {
    let before = offset < spilled ? Int(min(UInt64(bytes.count), spilled - offset)) : 0
    if before > 0 { try file?.write(at: offset, UnsafeRawBufferPointer(rebasing: bytes[..<before])) }
    guard before < bytes.count else { return }
    let (at, rest) = (Int(offset + UInt64(before) - spilled), UnsafeRawBufferPointer(rebasing: bytes[before...]))
    if at > tail.count { tail.append(contentsOf: repeatElement(0, count: at - tail.count)) }
    if at == tail.count {
      tail.append(contentsOf: rest)
    } else {
      tail.replaceSubrange(at..<min(tail.count, at + rest.count), with: rest)
    }
    guard tail.count >= memoryMax else { return }
    if file == nil { file = try TemporaryFile() }
    try tail.withUnsafeBufferPointer { all throws(VolumeError) in
      try file?.write(at: spilled, UnsafeRawBufferPointer(all))
    }
    spilled = size
    tail.removeAll(keepingCapacity: true)
  }
  /// Fills `buffer`, with zeros beyond the end, and returns false for a short read.
  private func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> Bool {
    let count = offset < size ? Int(min(UInt64(buffer.count), size - offset)) : 0
    let before = offset < spilled ? Int(min(UInt64(count), spilled - offset)) : 0
    try file?.read(at: offset, into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<before]))
    if before < count {
      let at = Int(offset + UInt64(before) - spilled)
      tail.withUnsafeBytes { all in
        UnsafeMutableRawBufferPointer(rebasing: buffer[before..<count])
          .copyMemory(from: UnsafeRawBufferPointer(rebasing: all[at..<(at + count - before)]))
      }
    }
    UnsafeMutableRawBufferPointer(rebasing: buffer[count...]).initializeMemory(as: UInt8.self, repeating: 0)
    return count == buffer.count
  }
  private func truncate(to end: UInt64) {
    guard end < size else { return }
    tail.removeLast(Int(min(UInt64(tail.count), size - end)))
    spilled = min(spilled, end)
  }

  // MARK: SQLite callbacks

  /// Binds `file` to this journal, and retains the journal until SQLite closes it.
  func open(as file: UnsafeMutablePointer<sqlite3_file>) {
    file.withMemoryRebound(to: borealis_sqlite_file.self, capacity: 1) { file in
      file.pointee.object = Unmanaged.passRetained(self).toOpaque()
      file.pointee.base.pMethods = UnsafePointer(JournalFile.methods)
    }
  }
  private static func object(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Unmanaged<JournalFile>? {
    file?.withMemoryRebound(to: borealis_sqlite_file.self, capacity: 1) { $0.pointee.object.map { .fromOpaque($0) } }
  }
  private static func perform(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ operation: SQLiteErrorCode.Operation,
    _ body: (JournalFile) throws -> Int32
  ) -> Int32 {
    guard let journal = object(file)?.takeUnretainedValue() else { return SQLITE_MISUSE }
    do { return try body(journal) } catch {
      journal.scope?.lastError = error
      let code = SQLiteErrorCode.code(for: error, operation)
      borealis_sqlite_log(code, "\(error)")
      return code
    }
  }

  // The method table, which is immutable after initialization.
  nonisolated(unsafe) private static let methods: UnsafeMutablePointer<sqlite3_io_methods> = {
    let table = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
    table.initialize(to: sqlite3_io_methods())
    table.pointee.iVersion = 1
    table.pointee.xClose = { file in
      JournalFile.object(file)?.release()
      return SQLITE_OK
    }
    table.pointee.xRead = { file, buffer, count, offset in
      JournalFile.perform(file, .read) { journal in
        let target = UnsafeMutableRawBufferPointer(start: buffer, count: Int(count))
        return try journal.read(at: UInt64(offset), into: target) ? SQLITE_OK : SQLITE_IOERR | 2 << 8
      }
    }
    table.pointee.xWrite = { file, bytes, count, offset in
      JournalFile.perform(file, .write) { journal in
        try journal.write(at: UInt64(offset), UnsafeRawBufferPointer(start: bytes, count: Int(count)))
        return SQLITE_OK
      }
    }
    table.pointee.xTruncate = { file, size in
      JournalFile.object(file)?.takeUnretainedValue().truncate(to: UInt64(max(0, size)))
      return SQLITE_OK
    }
    table.pointee.xFileSize = { file, size in
      size?.pointee = Int64(JournalFile.object(file)?.takeUnretainedValue().size ?? 0)
      return SQLITE_OK
    }
    table.pointee.xSync = { _, _ in SQLITE_OK }
    table.pointee.xLock = { _, _ in SQLITE_OK }
    table.pointee.xUnlock = { _, _ in SQLITE_OK }
    table.pointee.xCheckReservedLock = { _, result in
      result?.pointee = 0
      return SQLITE_OK
    }
    table.pointee.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
    table.pointee.xSectorSize = { _ in 512 }
    table.pointee.xDeviceCharacteristics = { _ in SQLITE_IOCAP_SAFE_APPEND | SQLITE_IOCAP_SEQUENTIAL }
    return table
  }()
}
