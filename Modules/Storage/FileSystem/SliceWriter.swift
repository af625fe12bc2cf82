import BorealisCore
import BorealisVolume
import Synchronization

/// Sends the pages of a large commit in bounded mini-transactions (slices), between which other commits can proceed.
///
/// A commit is durable only when all earlier log records are durable. Slices in flight therefore delay concurrent
/// commits. While other transactions are committing, only one small slice is in flight at a time. Otherwise, several
/// large slices are in flight.
struct SliceWriter {
  private static let (bytesAlone, slicesAlone) = (1 << 20, 4)
  private static let bytesShared = 128 << 10
  /// The number of slices that stay small after a concurrent commit was seen.
  private static let slicesShared = 256
  /// The disk space that must stay free, so that the nodes can still coalesce and free pages.
  ///
  /// This *reserve* is capped at four times the size of the commit, so that smaller commits still succeed on a disk
  /// with little free space.
  private static let reserveMax: UInt64 = 256 << 20
  /// The number of bytes that are written between two checks of the free disk space.
  private static let checkIntervalBytes: UInt64 = 2 << 20

  private let files: VolumeFileSystem
  private let target: any WritablePageSpace
  private let total: UInt64
  private let progress: (_ done: UInt64, _ total: UInt64) -> Void
  /// The slice that is being filled.
  private(set) var unsent: MiniTransaction
  private var inFlight: [LSN] = []
  private var (done, checkedAt) = (UInt64(0), UInt64(0))
  private var othersLast: UInt64
  private var sharedLeft = 0

  /// Prepares to write pages with a combined size of `total` bytes.
  ///
  /// Each storage node holds at most one copy of a page, so `total` is compared with the free space per node.
  ///
  /// - Throws: `.tooLarge` with `isFull` if that space is less than `total` plus the reserve (see `reserveMax`).
  init(
    _ files: VolumeFileSystem, _ target: any WritablePageSpace, total: UInt64,
    progress: @escaping (UInt64, UInt64) -> Void
  ) throws(VolumeError) {
    (self.files, self.target, self.total, self.progress) = (files, target, total, progress)
    unsent = MiniTransaction(pageSize: files.pageSize)
    othersLast = files.lastEngineCommit.load(ordering: .relaxed)
    // The first slices are small, because it is not yet known whether there are concurrent commits.
    sharedLeft = 16
    try checkFreeSpace(for: total)
  }

  mutating func write(_ page: PageID, _ bytes: UnsafeRawBufferPointer) throws(VolumeError) {
    unsent.write(page, at: 0, bytes)
    try sendIfFull()
  }
  mutating func discard(_ page: PageID) throws(VolumeError) {
    unsent.discard(page)
    try sendIfFull()
  }
  private mutating func sendIfFull() throws(VolumeError) {
    let bytes = min(sharedLeft > 0 ? Self.bytesShared : Self.bytesAlone, Int(files.options.writeBytesMax.value))
    if unsent.count * files.pageSize >= bytes { try send() }
  }

  /// Sends the current slice, and waits until the number of slices in flight is below the limit.
  mutating func send() throws(VolumeError) {
    guard !unsent.isEmpty else { return }
    inFlight.append(try target.commit(unsent))
    done += UInt64(unsent.byteCount)
    unsent.removeAll()
    let last = files.lastEngineCommit.load(ordering: .relaxed)
    sharedLeft = last != othersLast ? Self.slicesShared : max(0, sharedLeft - 1)
    othersLast = last
    while inFlight.count >= (sharedLeft > 0 ? 1 : Self.slicesAlone) {
      try target.waitUntilDurable(inFlight.removeFirst())
    }
    guard done - checkedAt >= Self.checkIntervalBytes else { return }
    checkedAt = done
    progress(min(done, total), total)
    try checkFreeSpace(for: 0)
  }

  /// Throws before the disks are full, because full disks would block all commits, including those that free pages.
  private func checkFreeSpace(for bytes: UInt64) throws(VolumeError) {
    guard let free = (target as? any SharedPageSpace)?.freeBytes,
      free < bytes + min(Self.reserveMax, 4 * total)
    else { return }
    throw VolumeError(
      .tooLarge, operation: "commit", isFull: true,
      detail: "the transaction writes \(ByteCount(total)) to each copy, but after \(ByteCount(done)) the storage "
        + "nodes have only \(ByteCount(free)) of free space; nothing was committed. Free up disk space, or split "
        + "the transaction")
  }
}
