import BorealisCore
import BorealisStorageBackend
import BorealisSystem
import CBorealisFlushRing

/// An io_uring instance and the log writes that are in progress on it.
///
/// The owner must ensure that only one thread uses it at a time.
final class FlushRing: @unchecked Sendable {
  /// The size of the submission queue.
  ///
  /// Additional requests are submitted in further batches.
  private static let entries: UInt32 = 128
  /// The tag (io_uring's `user_data`) of the read that `arm` queues.
  ///
  /// A log write is tagged with the memory address of its `QueuedLogWrite`, which is never 0.
  private static let wakeupTag: UInt64 = 0

  private let ring: OpaquePointer
  private let wakeupCount = UnsafeMutablePointer<UInt64>.allocate(capacity: 1)
  private var isWakeupArmed = false
  /// The number of incomplete write and flush requests.
  private(set) var count = 0
  /// The number of incomplete writes that will need a device flush.
  private(set) var writing = 0
  /// The completed writes that become durable with the next flush of the device's write cache.
  private var written: [QueuedLogWrite] = []

  /// Creates a ring, or returns nil if io_uring is unavailable.
  ///
  /// - Parameter isShared: Whether threads other than the creating one will use it, one at a time.
  init?(isShared: Bool) {
    var made: OpaquePointer?
    guard borealis_flush_ring_make(FlushRing.entries, isShared ? 1 : 0, &made) == 0, let made else { return nil }
    ring = made
  }
  deinit {
    borealis_flush_ring_free(ring)
    wakeupCount.deallocate()
  }

  /// Queues the writes, and submits them to the kernel in pairs; an unpaired last write is submitted by `take`.
  func begin(_ logWrites: [QueuedLogWrite]) {
    for (i, logWrite) in logWrites.enumerated() {
      if logWrite.wantsFlush { writing += 1 }
      submit(logWrite)
      // Pairs reach the disk sooner, because the kernel holds back a larger batch until it has prepared all of it.
      if i % 2 == 1 { enter(least: 0) }
    }
  }
  /// Queues a read of the descriptor `wakeup`, so that another thread can end a wait in `take` by writing to it.
  func arm(_ wakeup: Int32) {
    if isWakeupArmed { return }
    queue { borealis_flush_ring_read(ring, wakeup, wakeupCount, 8, FlushRing.wakeupTag) }
    isWakeupArmed = true
  }

  /// Waits for `least` completions, and processes all that are available.
  func take(least: Int) {
    enter(least: UInt32(least))
    var (tag, result) = (UInt64(0), Int32(0))
    while borealis_flush_ring_take(ring, &tag, &result) == 1 {
      if tag == FlushRing.wakeupTag {
        isWakeupArmed = false
        continue
      }
      let logWrite = logWrite(tag)
      count -= 1
      if logWrite.wantsFlush { writing -= 1 }
      switch logWrite.didComplete(result) {
      case .again: submit(logWrite)
      case .written: written.append(logWrite)
      case .finished(let lane): lane.goOn()
      }
    }
  }

  /// Flushes the device for the writes in `written`, and calls `then` before notifying their storage nodes.
  ///
  /// The call does nothing while another write that needs a device flush is incomplete. New writes cannot postpone the
  /// flush indefinitely, because a node begins no further write until its previous write has been flushed.
  func flush(then: () -> Void = {}) {
    guard writing == 0, let first = written.first else { return }
    let failure = first.flushDevice()
    var logWrites: [QueuedLogWrite] = []
    swap(&logWrites, &written)
    then()
    let lanes = logWrites.map { $0.flushed(failure) }
    for case .finished(let lane) in lanes { lane.goOn() }
  }

  /// Queues the next request of a log write, and retains the write until it completes.
  private func submit(_ logWrite: QueuedLogWrite) {
    count += 1
    let tag = UInt64(UInt(bitPattern: Unmanaged.passRetained(logWrite).toOpaque()))
    queue {
      switch logWrite.request {
      case .write(let descriptor, let bytes, let offset):
        borealis_flush_ring_write(ring, descriptor, bytes.baseAddress, UInt32(bytes.count), offset, tag)
      case .flush(let descriptor): borealis_flush_ring_data_sync(ring, descriptor, tag)
      }
    }
  }
  /// Returns the log write of a completed request, and consumes the request's reference to it.
  private func logWrite(_ tag: UInt64) -> QueuedLogWrite {
    guard let pointer = UnsafeMutableRawPointer(bitPattern: UInt(tag)) else {
      preconditionFailure("an io_uring completion has no owner")
    }
    return Unmanaged<QueuedLogWrite>.fromOpaque(pointer).takeRetainedValue()
  }

  private func queue(_ request: () -> Int32) {
    while request() != 0 { enter(least: 0) }
  }
  private func enter(least: UInt32) {
    let code = borealis_flush_ring_enter(ring, least)
    // After an error other than those below, the results of the pending writes cannot be obtained. The process crashes,
    // because the commits that wait for those writes would otherwise hang.
    precondition(
      code == 0 || code == EINTR || code == EAGAIN || code == EBUSY,
      "io_uring_enter failed: \(String(cString: strerror(code)))")
  }
}
