import BorealisSystem
import BorealisVolume
import CBorealisSystem

/// Holds the pages of an overlay in an unlinked local file, which disappears with the process.
///
/// The file is never synced, because its contents need not survive the process. The kernel caches its pages for as long
/// as it has enough memory.
package final class SpillFile: Sendable {
  /// An immutable page in the file, whose slot is reused after its last reference is released.
  final class Page: Sendable {
    private let file: SpillFile
    private let offset: Int

    fileprivate init(_ file: SpillFile, offset: Int) { (self.file, self.offset) = (file, offset) }
    deinit { file.release(offset) }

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
  private let places = Guarded(Places())
  /// The size up to which the file may grow without regard to the reserve of `availableSpace`.
  private let grantedBytes: UInt64

  /// The unit in which the file grows and shrinks, called an extent here; it is divided into slots of one page.
  private static let extentBytes = 4 << 20
  private struct Places: Sendable {
    /// The free offsets of each extent.
    var free: [[Int]] = []
    /// The extents that have free slots, and those whose disk space has been released by punching a hole.
    var (partial, holes) = ([Int](), [Int]())
    var usedBytes: UInt64 = 0
  }

  /// Creates the file on the disk that holds `directory`.
  package init(in directory: String, pageSize: Int, grantedBytes: UInt64 = .max) throws(SystemError) {
    self.grantedBytes = grantedBytes
    let path = "\(directory)/view-\(UInt64.random(in: 0...UInt64.max))"
    let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else {
      throw SystemError(.file, directory, "could not create a file for the reader's pages: \(Files.reason())")
    }
    unlink(path)
    (self.descriptor, self.directory, self.pageSize) = (descriptor, directory, pageSize)
  }
  deinit { close(descriptor) }

  /// The total size of the pages that are in use.
  package var usedBytes: UInt64 { places.withLock { $0.usedBytes } }
  /// The space that the file may still use, and the reserve that it leaves for storage nodes on the same disk.
  package var availableSpace: (bytes: UInt64, reserve: UInt64) {
    var disk = statvfs()
    guard fstatvfs(descriptor, &disk) == 0 else { return (0, 0) }
    let (free, total) = (UInt64(disk.f_bavail) * UInt64(disk.f_frsize), UInt64(disk.f_blocks) * UInt64(disk.f_frsize))
    let reserve = min(total / 5, 8 << 30)
    return (free - min(free, reserve), reserve)
  }

  private func allocate() -> Int? {
    places.withLock { places in
      if places.partial.isEmpty {
        guard places.usedBytes < grantedBytes || availableSpace.bytes >= Self.extentBytes else { return nil }
        let extent = places.holes.popLast() ?? places.free.count
        if extent == places.free.count { places.free.append([]) }
        let start = extent * Self.extentBytes
        places.free[extent] = stride(from: start, to: start + Self.extentBytes, by: pageSize).reversed()
        places.partial.append(extent)
      }
      let extent = places.partial[places.partial.count - 1]
      let offset = places.free[extent].removeLast()
      if places.free[extent].isEmpty { places.partial.removeLast() }
      places.usedBytes += UInt64(pageSize)
      return offset
    }
  }
  private func release(_ offset: Int) {
    let extent = offset / Self.extentBytes
    let isEmpty = places.withLock { places in
      places.usedBytes -= UInt64(pageSize)
      if places.free[extent].isEmpty { places.partial.insert(extent, at: 0) }
      places.free[extent].append(offset)
      // Keep the extent that is being filled even if it is empty. Otherwise an overlay that repeatedly adds and
      // releases a single page would punch a hole at every release.
      guard places.free[extent].count == Self.extentBytes / pageSize, places.partial.last != extent else {
        return false
      }
      places.partial.removeAll { $0 == extent }
      places.free[extent] = []
      return true
    }
    guard isEmpty else { return }
    // If this fails, the extent keeps its disk space. It can still be reused, because a slot is written before it is
    // read.
    _ = borealis_punch_hole(descriptor, Int64(extent * Self.extentBytes), Int64(Self.extentBytes))
    places.withLock { $0.holes.append(extent) }
  }

  func add(_ bytes: [UInt8]) throws(VolumeError) -> Page {
    guard let offset = allocate() else { throw error("write", ENOSPC) }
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
