import BorealisSystem
import BorealisVolume

/// Holds the pages of an overlay in a local file that has no name, so that it disappears with the process.
///
/// The file is never flushed. The kernel keeps the pages in memory for as long as there is room.
package final class SpillFile: Sendable {
  /// An immutable page in the file, whose slot is reused after its last reference is released.
  final class Page: Sendable {
    private let file: SpillFile
    private let offset: Int

    fileprivate init(_ file: SpillFile, offset: Int) { (self.file, self.offset) = (file, offset) }
    deinit { file.places.withLock { $0.free.append(offset) } }

    func read(into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
      let count = pread(file.descriptor, buffer.baseAddress, file.pageSize, off_t(offset))
      guard count == file.pageSize else { throw file.error("read", count < 0 ? errno : EIO) }
      file.cipher?.decrypt(UnsafeMutableRawBufferPointer(rebasing: buffer[..<count]), at: UInt64(offset), stream: 0)
    }
  }
  private let descriptor: Int32
  private let directory: String
  private let pageSize: Int
  private let cipher = ProcessKeys.temporaryCipher()
  private let places = Guarded((free: [Int](), end: 0))

  /// Creates the file on the disk that holds `directory`.
  package init(in directory: String, pageSize: Int) throws(SystemError) {
    let path = "\(directory)/view-\(UInt64.random(in: 0...UInt64.max))"
    let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else {
      throw SystemError(.file, directory, "could not create a file for the reader's pages: \(Files.reason())")
    }
    unlink(path)
    (self.descriptor, self.directory, self.pageSize) = (descriptor, directory, pageSize)
  }
  deinit { close(descriptor) }

  func add(_ bytes: [UInt8]) throws(VolumeError) -> Page {
    let offset = places.withLock { places in
      if let free = places.free.popLast() { return free }
      places.end += pageSize
      return places.end - pageSize
    }
    let page = Page(self, offset: offset)
    var stored = bytes
    if let cipher { stored.withUnsafeMutableBytes { cipher.encrypt($0, at: UInt64(offset), stream: 0) } }
    let count = pwrite(descriptor, stored, pageSize, off_t(offset))
    guard count == pageSize else { throw error("write", count < 0 ? errno : ENOSPC) }
    return page
  }
  private func error(_ operation: StaticString, _ code: Int32) -> VolumeError {
    let isFull = code == ENOSPC || code == EDQUOT
    return VolumeError(
      isFull ? .tooLarge : .unavailable, operation: operation, isFull: isFull,
      detail: "the reader's private pages in \(directory): \(Files.reason(code))")
  }
}
