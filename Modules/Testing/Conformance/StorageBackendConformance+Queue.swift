import BorealisCore
import BorealisStorageBackend
import Synchronization

extension StorageBackendConformance {
  /// Checks item 10 of the contract of `StorageBackend`: asynchronous jobs of the log lane.
  ///
  /// A backend may decline to queue any job, which the caller then performs synchronously. A backend that declines all
  /// jobs passes these checks.
  static let queue: [Check] = [
    Check(name: "10 queued jobs end as performed ones do", needs: [], body: queuedJobs),
    Check(name: "10 closing waits for queued jobs", needs: [], body: closingWithQueuedJobs),
  ]
}

/// Records the job results that a backend reports.
private final class TrialLane: LogLane {
  struct Ended: Sendable {
    var id: UInt64
    var error: StorageBackendError?
    /// Whether the backend accepted the job but then handed it back, so that the caller must perform it.
    var isReturned: Bool
  }
  private let all = Mutex<[Ended]>([])
  /// The number of calls of `goOn`.
  let continuations = Atomic(0)
  var results: [Ended] { all.withLock { $0 } }

  func ended(_ job: StorageJob, error: StorageBackendError?) {
    all.withLock { $0.append(Ended(id: job.id, error: error, isReturned: false)) }
  }
  func goOn() { continuations.add(1, ordering: .relaxed) }
  func returned(_ job: StorageJob) { all.withLock { $0.append(Ended(id: job.id, error: nil, isReturned: true)) } }

  /// Polls until the backend, which uses its own threads, reports the job.
  func await(_ id: UInt64) throws -> Ended {
    for _ in 0..<120_000 {
      if let found = results.first(where: { $0.id == id }) { return found }
      pause(milliseconds: 1)
    }
    throw StorageTrial.Violation("job \(id) was not reported within two minutes")
  }
}

/// Writes and syncs `bytes`, through the queue if possible, and returns whether the queue performed the job.
private func write(
  _ backend: any StorageBackend, _ lane: TrialLane, id: UInt64, at offset: UInt64, _ bytes: [UInt8]
) throws -> Bool {
  let job = StorageJob(id: id, lane: .log, operations: [.write(.log, at: offset, bytes), .sync(.log)])
  if backend.begin(job, for: lane) {
    let ended = try lane.await(id)
    if let error = ended.error { throw error }
    if !ended.isReturned { return true }
  }
  if let error = backend.perform(job) { throw error }
  return false
}

private func queuedJobs(_ trial: StorageTrial) throws {
  let backend = try trial.place.open()
  try backend.reserve(.log, upTo: ByteCount(256 << 10))
  try backend.sync(.log)
  let lane = TrialLane()
  var generator = DeterministicGenerator(seed: 60)
  var model = [UInt8](repeating: 0, count: 300 << 10)
  var queued: [UInt64] = []
  for id in UInt64(1)...200 {
    // Most writes are whole sectors, as in the log. Some are unaligned or beyond the preallocated space, and the
    // backend may decline to queue those.
    let count = generator.chance(7, in: 8) ? (1 + generator.index(40)) * 512 : 1 + generator.index(9000)
    let offset = generator.index((model.count - count) / 512) * 512
    let bytes = generator.bytes(count)
    // The queue must also work when the same file has unsynced writes that bypassed it, so add some.
    if generator.chance(1, in: 4) {
      try backend.put(.log, at: UInt64(model.count) + id * 512, [UInt8(truncatingIfNeeded: id)])
    }
    if try write(backend, lane, id: id, at: UInt64(offset), bytes) { queued.append(id) }
    model.replaceSubrange(offset..<(offset + count), with: bytes)
    try trial.expect(backend, .log, at: UInt64(offset), is: bytes, "what job \(id) wrote")
  }
  try trial.expect(backend, .log, at: 0, is: model, "after all jobs")
  for id in queued {
    try trial.expect(lane.results.count { $0.id == id } == 1, "job \(id) was reported more than once")
  }
  // The calls for the latest jobs may still be on their way.
  let missing = lane.results.count - lane.continuations.load(ordering: .relaxed)
  try trial.expect(missing <= 50, "goOn was not called after \(missing) jobs, so a storage node would stop writing")
  if trial.place.abilities.contains(.losePower) {
    let again = try trial.place.losePower(seed: 61)
    try trial.expect(again, .log, at: 0, is: model, "after loss of power")
  }
}

private func closingWithQueuedJobs(_ trial: StorageTrial) throws {
  for round in UInt64(1)...20 {
    let backend = try trial.place.open()
    try backend.reserve(.log, upTo: ByteCount(64 << 10))
    let lane = TrialLane()
    let bytes = [UInt8](repeating: UInt8(round), count: 4096)
    let job = StorageJob(id: round, lane: .log, operations: [.write(.log, at: 4096, bytes), .sync(.log)])
    let isTaken = backend.begin(job, for: lane)
    backend.close()
    try trial.expect(
      lane.results.count == (isTaken ? 1 : 0),
      "round \(round): \(lane.results.count) jobs were reported when close returned")
    if isTaken, let ended = lane.results.first, !ended.isReturned, ended.error == nil {
      let again = try trial.place.open()
      try trial.expect(again, .log, at: 4096, is: bytes, "round \(round), opened again")
      again.close()
    }
    let late = StorageJob(id: round + 1000, lane: .log, operations: job.operations)
    try trial.expect(!backend.begin(late, for: lane), "a closed backend took a job")
  }
}
