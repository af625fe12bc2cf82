import BorealisCore
import Synchronization

/// Tracks disk space that was granted to the files of a mount, but that the storage nodes have not consumed yet.
///
/// A database server extends a table with a page of zeros, which uses no space on a volume, and keeps the page's rows
/// in its buffers until later. Also, a page that is mostly zeros is small as a log record, but occupies a whole page
/// after coalescing. In both cases the disk space is consumed after the file has grown, when it is too late to report a
/// full disk. So the decision whether files may grow must account for both. The mount reports every write and every
/// change of a file's size to this object.
package final class PromisedSpace: Sendable {
  /// The length of an accounting period in seconds.
  ///
  /// The zeros that remain in a page after its first nonzero write count as promised space in that period and the next.
  /// The page is then assumed to be coalesced and included in the measured disk usage. The nodes do not report when
  /// they coalesce a page, but a reader's read point normally delays coalescing by at most 30 seconds.
  private static let coalescingSeconds: UInt64 = 60
  /// The minimum length in bytes of a run of zeros that is counted, because omitting a shorter run hardly shrinks a log
  /// record.
  private static let run = 16
  /// The threshold, in bytes, from which a file's zeros still count as promised space after the file is removed.
  ///
  /// The nodes coalesce a file's records before they process its removal, so the removed file still needs the space
  /// briefly. The zeros of a file below the threshold stop counting at once, because thousands of short-lived temporary
  /// tables would otherwise make the disk appear full.
  private static let fewZeros: UInt64 = 1 << 20

  /// Bytes of zeros in the pages that were first written in the current period, and in the one before.
  private struct Zeros: Sendable {
    var (recent, older): (UInt64, UInt64) = (0, 0)
  }
  private struct File: Sendable {
    var unwritten = PageSet()
    var zeros = Zeros()
    var isSettled: Bool { unwritten.isEmpty && zeros.recent == 0 && zeros.older == 0 }
  }
  private struct State: Sendable {
    var files: [InodeNumber: File] = [:]
    /// The sums over all files.
    var (unwritten, zeros) = (0, Zeros())
    var granted: UInt64 = 0
    var periodEnd = Instant.zero
  }
  private let pageSize: UInt64
  private let reserved: @Sendable () -> UInt64
  private let state = Mutex(State())

  /// Creates an empty account for a volume with the given page size.
  ///
  /// - Parameter reserved: Returns the space that a node saves by compressing pages. It counts as promised, because a
  ///   compressed page may take its full size again when it is changed.
  package init(pageSize: Int, reserved: @escaping @Sendable () -> UInt64 = { 0 }) {
    (self.pageSize, self.reserved) = (UInt64(pageSize), reserved)
  }

  /// The total number of bytes by which files have grown, which never decreases.
  package var granted: UInt64 { state.withLock { $0.granted } }

  /// Returns the additional space that one copy of the volume will need even if no file grows any further.
  package func bytes(now: Instant) -> ByteCount {
    let reserved = reserved()
    return state.withLock { state in
      if now >= state.periodEnd {
        state.periodEnd = now.advanced(byMilliseconds: Self.coalescingSeconds * 1000)
        state.zeros = Zeros(recent: 0, older: state.zeros.recent)
        state.files = state.files.compactMapValues { file in
          let aged = File(unwritten: file.unwritten, zeros: Zeros(recent: 0, older: file.zeros.recent))
          return aged.isSettled ? nil : aged
        }
      }
      return ByteCount(UInt64(state.unwritten) * pageSize + state.zeros.recent + state.zeros.older + reserved)
    }
  }

  /// Records that a file was extended by a range of bytes.
  package func grew(_ inode: InodeNumber, by range: Range<UInt64>) {
    let pages = pages(upTo: range.lowerBound)..<pages(upTo: range.upperBound)
    state.withLock { state in
      state.granted &+= range.upperBound - range.lowerBound
      for page in pages { state.unwritten += Self.insert(page, into: &state.files[inode, default: File()]) }
    }
  }
  private static func insert(_ page: UInt64, into file: inout File) -> Int {
    guard !file.unwritten.contains(page) else { return 0 }
    file.unwritten.insert(page)
    return 1
  }

  /// Records a write; after a page's first nonzero write, only its zero bytes still count as space to be consumed.
  package func wrote(_ inode: InodeNumber, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) {
    state.withLock { state in
      guard let file = state.files.index(forKey: inode) else { return }
      var done = 0
      while done < bytes.count {
        let (page, within) = (offset + UInt64(done)).quotientAndRemainder(dividingBy: pageSize)
        let part = UnsafeRawBufferPointer(rebasing: bytes[done...].prefix(Int(pageSize - within)))
        done += part.count
        guard state.files.values[file].unwritten.contains(page) else { continue }
        let filled = Self.filled(part)
        guard filled > 0 else { continue }
        state.files.values[file].unwritten.remove(page)
        state.files.values[file].zeros.recent += pageSize - filled
        state.unwritten -= 1
        state.zeros.recent += pageSize - filled
      }
    }
  }
  /// Returns the number of bytes that are not in runs of zeros.
  private static func filled(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
    let whole = bytes.count - bytes.count % run
    var count = bytes[whole...].count { $0 != 0 }
    for at in stride(from: 0, to: whole, by: run) {
      let low = bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self)
      let high = bytes.loadUnaligned(fromByteOffset: at + 8, as: UInt64.self)
      if low | high != 0 { count += run }
    }
    return UInt64(count)
  }

  /// Records that a file was truncated to `size`, or removed if `size` is 0.
  package func cut(_ inode: InodeNumber, to size: UInt64) {
    state.withLock { state in
      guard var file = state.files.removeValue(forKey: inode) else { return }
      state.unwritten -= file.unwritten.count
      guard size > 0 else {
        guard file.zeros.recent + file.zeros.older < Self.fewZeros else { return }
        state.zeros.recent -= file.zeros.recent
        state.zeros.older -= file.zeros.older
        return
      }
      file.unwritten.removeAll(from: pages(upTo: size))
      state.unwritten += file.unwritten.count
      state.files[inode] = file
    }
  }
  private func pages(upTo size: UInt64) -> UInt64 { (size + pageSize - 1) / pageSize }
}
