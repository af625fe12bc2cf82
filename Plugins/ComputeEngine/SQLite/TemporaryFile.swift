import BorealisSystem
import BorealisVolume
import CBorealisSQLite

/// An unnamed local file in SQLite's temporary directory.
///
/// It is deleted when this object is released or the process ends.
final class TemporaryFile {
  /// The maximum size of one I/O call, because SQLite's default VFS accepts at most the largest page size.
  private static let partBytes = 1 << 16

  private let file: UnsafeMutablePointer<sqlite3_file>
  /// The cipher for the file's contents, or nil if this process runs nothing that is encrypted.
  private let cipher = ProcessKeys.temporaryCipher()

  init() throws(VolumeError) {
    guard let base = sqlite3_vfs_find(nil) else { throw TemporaryFile.error(SQLITE_ERROR) }
    let memory = UnsafeMutableRawPointer.allocate(byteCount: Int(base.pointee.szOsFile), alignment: 16)
    memory.initializeMemory(as: UInt8.self, repeating: 0, count: Int(base.pointee.szOsFile))
    file = memory.bindMemory(to: sqlite3_file.self, capacity: 1)
    let flags =
      SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_EXCLUSIVE | SQLITE_OPEN_DELETEONCLOSE
      | SQLITE_OPEN_TEMP_JOURNAL
    let code = base.pointee.xOpen(base, nil, file, flags, nil)
    guard code == SQLITE_OK else { throw TemporaryFile.error(code) }
  }
  deinit {
    _ = file.pointee.pMethods?.pointee.xClose(file)
    file.deallocate()
  }

  func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(VolumeError) {
    guard let cipher else { return try store(bytes, at: offset) }
    try cipher.write(bytes, at: offset, load: load, store: store)
  }
  /// Fills `buffer` with bytes that were written before.
  func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
    guard let cipher else { return try load(buffer, at: offset) }
    try cipher.read(into: buffer, at: offset, load: load)
  }

  private func store(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(VolumeError) {
    guard let start = bytes.baseAddress else { return }
    for done in stride(from: 0, to: bytes.count, by: TemporaryFile.partBytes) {
      let count = Int32(min(TemporaryFile.partBytes, bytes.count - done))
      let code = file.pointee.pMethods.pointee.xWrite(file, start + done, count, Int64(offset) + Int64(done))
      guard code == SQLITE_OK else { throw TemporaryFile.error(code) }
    }
  }
  private func load(_ buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(VolumeError) {
    guard let start = buffer.baseAddress else { return }
    for done in stride(from: 0, to: buffer.count, by: TemporaryFile.partBytes) {
      let count = Int32(min(TemporaryFile.partBytes, buffer.count - done))
      let code = file.pointee.pMethods.pointee.xRead(file, start + done, count, Int64(offset) + Int64(done))
      // An encrypted write first reads any cipher block that it changes only in part, even beyond the end of the file.
      // SQLite then fills the buffer with zeros and returns `SQLITE_IOERR_SHORT_READ`, which is not a failure here.
      let isZeroFilled = cipher != nil && code == SQLITE_IOERR | 2 << 8
      guard code == SQLITE_OK || isZeroFilled else { throw TemporaryFile.error(code) }
    }
  }

  private static func error(_ code: Int32) -> VolumeError {
    VolumeError(
      code == SQLITE_FULL ? .tooLarge : .unavailable, operation: "write", isFull: code == SQLITE_FULL,
      detail: "could not stage a large transaction in a temporary file on the instance "
        + "(\(String(cString: sqlite3_errstr(code)))); free up space in /var/tmp, or set SQLITE_TMPDIR to "
        + "another directory")
  }
}
