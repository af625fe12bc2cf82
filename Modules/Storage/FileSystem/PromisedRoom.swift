package import BorealisCore
import Synchronization

/// The room that the files of a mount were granted, and that the storage nodes' disks do not show as taken yet.
///
/// A database server makes a table longer by a page of zeros, which takes no room on a volume, and keeps the page's
/// rows in its buffers until later. And a page that is mostly zeros takes little room as a record, but a whole page
/// once the nodes have folded their logs. Neither can be refused any more, so who decides whether files may grow has to
/// count both. The mount tells this object of each write and of each change of a file's size.
package final class PromisedRoom: Sendable {
  /// The zeros of new pages count for one to two such periods, in seconds.
  ///
  /// The nodes do not say when they have folded a record; readers hold that back for half a minute at most.
  private static let foldingSeconds: UInt64 = 60
  /// Zeros count where so many bytes of them are side by side: records do not leave out shorter runs for much gain.
  private static let run = 16
  /// The zeros of a removed file count on, since the nodes fold its records before they come to its removal.
  ///
  /// Fewer than these do not: small temporary tables come and go by the thousand.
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

  /// Makes an empty account for a volume with pages of that size.
  ///
  /// - Parameter reserved: Returns the space that the volume's compressed pages need when they are changed.
  package init(pageSize: Int, reserved: @escaping @Sendable () -> UInt64 = { 0 }) {
    (self.pageSize, self.reserved) = (UInt64(pageSize), reserved)
  }

  /// The bytes by which files have grown so far; the number never falls.
  package var granted: UInt64 { state.withLock { $0.granted } }

  /// What one copy of the volume will still take, even if no file grows any more.
  package func bytes(now: Instant) -> ByteCount {
    let reserved = reserved()
    return state.withLock { state in
      if now >= state.periodEnd {
        state.periodEnd = now.advanced(byMilliseconds: Self.foldingSeconds * 1000)
        state.zeros = Zeros(recent: 0, older: state.zeros.recent)
        state.files = state.files.compactMapValues { file in
          let aged = File(unwritten: file.unwritten, zeros: Zeros(recent: 0, older: file.zeros.recent))
          return aged.isSettled ? nil : aged
        }
      }
      return ByteCount(UInt64(state.unwritten) * pageSize + state.zeros.recent + state.zeros.older + reserved)
    }
  }

  /// Notes that a file was made longer by these bytes.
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

  /// Notes a write: a page that it fills for the first time now takes room in the nodes' logs, except for its zeros.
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
  /// How many of the bytes are not in runs of zeros.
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

  /// Notes that a file was cut to a size, or, with 0, removed.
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
