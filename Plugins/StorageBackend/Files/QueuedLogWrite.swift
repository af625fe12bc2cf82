import BorealisCore
import BorealisStorageBackend
import BorealisSystem
import Synchronization

/// The state of one commit's log write while it passes through a `FlushQueue`.
///
/// Each log reuses one instance, because a node has at most one such write in progress. In this file, a *lane* is the
/// `LogLane` object through which the node is notified of the outcome.
final class QueuedLogWrite: @unchecked Sendable {
  // @unchecked: the mutable state belongs to the thread that sets `isTaken`. From `FlushQueue.put` on, it belongs to
  // the flushing thread, until that thread clears `isTaken`.

  /// What the kernel is to do next.
  enum Request {
    case write(Int32, UnsafeRawBufferPointer, offset: UInt64)
    case flush(Int32)
  }
  private struct PendingWrite {
    let file: DataFile
    let direct: DirectWrites
    let job: StorageJob
    let lane: any LogLane
    let offset: UInt64
    let length: Int
    /// Whether the write is durable only with the next flush of its device.
    var wantsFlush: Bool
    /// For a `.flush` request, the sequence number of the file's latest change, which that flush makes durable.
    var change: UInt64 = 0
  }

  private let buffer: UnsafeMutableRawBufferPointer
  private let use: UseLock
  private let isTaken = Atomic(false)
  private var pending: PendingWrite?
  private(set) var request: Request

  init(_ use: UseLock) {
    self.use = use
    buffer = .allocate(byteCount: DirectWrites.lengthMax, alignment: 4096)
    request = .flush(-1)
  }
  deinit { buffer.deallocate() }

  /// Prepares a job's write, or returns false if another write is in progress.
  ///
  /// The caller must have entered the `UseLock` that keeps the file open. If the result is true, this object leaves
  /// that lock when the write completes.
  func take(
    _ bytes: [UInt8], at offset: UInt64, of job: StorageJob, in file: DataFile, _ direct: DirectWrites,
    for lane: any LogLane
  ) -> Bool {
    if isTaken.exchange(true, ordering: .acquiring) { return false }
    bytes.withUnsafeBytes { buffer.copyMemory(from: $0) }
    direct.evictCache(offset)
    // `direct.unflushed` is a descriptor without O_DSYNC, whose writes rely on the device flush. It is used only if the
    // range can be overwritten without changing the file's metadata, because a device flush would not make such a
    // change durable.
    let unflushed = file.isWritten(offset..<(offset + UInt64(bytes.count))) ? direct.unflushed : nil
    pending = PendingWrite(
      file: file, direct: direct, job: job, lane: lane, offset: offset, length: bytes.count,
      wantsFlush: unflushed != nil)
    request = .write(
      (unflushed ?? direct.descriptor).number, UnsafeRawBufferPointer(rebasing: buffer[..<bytes.count]),
      offset: offset)
    return true
  }

  /// Whether the current request needs a device flush to become durable.
  var wantsFlush: Bool { pending?.wantsFlush ?? false }

  /// The next action after a request has completed.
  enum NextStep {
    /// `request` must be submitted next.
    case again
    /// The write has completed; the caller must flush the device and then call `flushed`.
    case written
    /// The lane has been notified and can continue.
    case finished(any LogLane)
  }

  /// Handles a completion, whose result is a byte count or a negated errno value.
  func didComplete(_ result: Int32) -> NextStep {
    guard var pending else { preconditionFailure("an io_uring completion has no owner") }
    if case .flush = request {
      if result < 0 { return end(pending, pending.file.flushFailed(SystemFailure(number: -result))) }
      pending.file.flushed(pending.change)
      return end(pending, nil)
    }
    guard result == pending.length else {
      let failure = result < 0 ? SystemFailure(number: -result) : nil
      // After a partial, interrupted or unsupported write, the lane repeats the whole job with blocking I/O.
      guard let failure, !failure.isTemporary else { return returnToLane(pending) }
      if pending.direct.refuses(failure) { return returnToLane(pending) }
      return end(pending, pending.file.directWriteFailed(failure))
    }
    pending.direct.note(pending.offset, pending.length)
    // The job's sync must also make earlier writes durable. If any are still in the kernel's page cache, a device flush
    // would miss them, so the file itself is flushed.
    guard let change = pending.file.unflushed else { return pending.wantsFlush ? .written : end(pending, nil) }
    pending.change = change
    pending.wantsFlush = false
    self.pending = pending
    request = .flush(pending.file.descriptor.number)
    return .again
  }

  /// Flushes the device, which makes this write and the other completed direct writes to that device durable.
  func flushDevice() -> SystemFailure? {
    guard let device = pending?.direct.device else {
      preconditionFailure("a device flush was requested, but the device is unknown")
    }
    do throws(SystemFailure) { try device.flushData() } catch { return error }
    return nil
  }
  /// Completes the write with the result of the device flush.
  func flushed(_ failure: SystemFailure?) -> NextStep {
    guard let pending else { preconditionFailure("a device flush completed for a write that has already finished") }
    return end(pending, failure.map { pending.file.flushFailed($0) })
  }

  private func end(_ pending: PendingWrite, _ error: StorageBackendError?) -> NextStep {
    free()
    pending.lane.ended(pending.job, error: error)
    use.leave()
    return .finished(pending.lane)
  }
  private func returnToLane(_ pending: PendingWrite) -> NextStep {
    free()
    pending.lane.returned(pending.job)
    use.leave()
    return .finished(pending.lane)
  }
  /// Makes this object reusable.
  ///
  /// This must precede notifying the lane, which may submit its next job at once.
  private func free() {
    pending = nil
    isTaken.store(false, ordering: .releasing)
  }
}
