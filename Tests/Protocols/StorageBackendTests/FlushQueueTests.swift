import BorealisTestSupport
import BorealisCore
import BorealisStorageBackend
import BorealisSystem
import Synchronization
import Testing

@testable import BorealisFileStorageBackend

/// Counts what it hears of its jobs.
final class CountingLane: LogLane {
  let errors = Mutex<[StorageBackendError?]>([])
  let returns = Mutex(0)
  func ended(_ job: StorageJob, error: StorageBackendError?) { errors.withLock { $0.append(error) } }
  func returned(_ job: StorageJob) { returns.withLock { $0 += 1 } }
  func goOn() {}
  var heard: Int { errors.withLock { $0.count } + returns.withLock { $0 } }
  func wait(for count: Int) async throws {
    for _ in 0..<120_000 where heard < count { try await Task.sleep(for: .milliseconds(1)) }
    #expect(heard == count)
  }
}

private func isOver(_ nextStep: QueuedLogWrite.NextStep) -> Bool {
  if case .finished = nextStep { true } else { false }
}

func flush(_ id: Int, at offset: Int, _ bytes: [UInt8]) -> StorageJob {
  StorageJob(id: UInt64(id), lane: .log, operations: [.write(.log, at: UInt64(offset), bytes), .sync(.log)])
}

/// Writes to logs through one thread of the process, and how they fail.
@Suite struct FlushQueueTests {
  @Test(
    "twelve logs at once: nothing is mixed up",
    .enabled(if: FlushQueue.of(device: 0) != nil, "this system allows no io_uring: nodes write on their own threads"))
  func manyLogsAtOnce() async throws {
    let place = try TemporaryDirectory()
    let backends = try (0..<12).map { try FileStorageBackend(directory: "\(place.path)/\($0)") }
    let lanes = backends.map { _ in CountingLane() }
    func bytes(_ k: Int, _ round: Int) -> [UInt8] {
      [UInt8](repeating: UInt8(1 + (round * 12 + k) % 250), count: 512 * (1 + (round + k) % 9))
    }
    for backend in backends { try backend.reserve(.log, upTo: .mebibytes(1)) }
    for round in 0..<60 {
      for k in 0..<12 {
        // The index of a full chunk, which the flush has to cover too.
        if round % 7 == k % 7 { try backends[k].put(.log, at: UInt64(600_000 + round * 100), bytes(k, round)) }
        #expect(backends[k].begin(flush(round, at: round * 8192, bytes(k, round)), for: lanes[k]))
      }
      for lane in lanes { try await lane.wait(for: round + 1) }
    }
    for k in 0..<12 {
      #expect(lanes[k].errors.withLock { $0.allSatisfy { $0 == nil } })
      for round in 0..<60 {
        let expected = bytes(k, round)
        #expect(try backends[k].bytes(.log, at: UInt64(round * 8192), count: expected.count) == expected)
      }
      backends[k].close()
    }
  }

  @Test(
    "who leads writes for itself, with the flushes that single files ask for; others are served meanwhile",
    .enabled(if: FlushQueue.of(device: 0) != nil, "this system allows no io_uring: nodes write on their own threads"))
  func leading() async throws {
    let place = try TemporaryDirectory()
    let backends = try (0..<7).map { try FileStorageBackend(directory: "\(place.path)/\($0)") }
    let lanes = backends.map { _ in CountingLane() }
    for backend in backends { try backend.reserve(.log, upTo: .mebibytes(1)) }
    let leadership = try #require(backends[0].leadership)
    #expect(backends.allSatisfy { $0.leadership === leadership })
    @Sendable func bytes(_ k: Int, _ round: Int) -> [UInt8] {
      [UInt8](repeating: UInt8(1 + (round * 7 + k) % 250), count: 512)
    }
    // On one thread, as a client's: the suspension that polls must not be between `take` and `lead`.
    func round(_ round: Int) throws -> Bool {
      guard leadership.take() else { return false }
      #expect(!leadership.take(), "there is a leader")
      // The index of a full chunk, which the flush has to cover too: the device's does not.
      if round % 3 == 0 { try backends[round % 6].put(.log, at: UInt64(600_000 + round * 100), bytes(0, round)) }
      for k in 0..<6 { #expect(backends[k].begin(flush(round, at: round * 512, bytes(k, round)), for: lanes[k])) }
      #expect(lanes[..<6].allSatisfy { $0.heard == round }, "nobody but the leader writes them")
      let other = WorkerThread { [backend = backends[6], lane = lanes[6]] in
        _ = backend.begin(flush(round, at: round * 512, bytes(6, round)), for: lane)
      }
      other.join()
      leadership.lead()
      #expect(lanes[..<6].allSatisfy { $0.heard == round + 1 }, "all is over when it returns")
      return true
    }
    for number in 0..<12 {
      while try !round(number) { try await Task.sleep(for: .milliseconds(1)) }
      try await lanes[6].wait(for: number + 1)
    }
    for (backend, lane) in zip(backends, lanes) {
      #expect(lane.errors.withLock { $0.allSatisfy { $0 == nil } } && lane.returns.withLock { $0 } == 0)
      backend.close()
    }
  }
  /// Begins the next job as soon as it may, some times.
  private final class BusyLane: LogLane {
    let backend: FileStorageBackend
    let begun = Atomic(0)
    let ended = Atomic(0)
    /// Jobs that were begun on the thread that made this.
    let begunHere = Atomic(0)
    private let thread = UInt(pthread_self())
    init(_ backend: FileStorageBackend) { self.backend = backend }
    func ended(_ job: StorageJob, error: StorageBackendError?) { ended.add(1, ordering: .relaxed) }
    func returned(_ job: StorageJob) { ended.add(1, ordering: .relaxed) }
    func goOn() {
      let number = begun.add(1, ordering: .relaxed).newValue
      guard number <= 50 else { return }
      if UInt(pthread_self()) == thread { begunHere.add(1, ordering: .relaxed) }
      _ = backend.begin(flush(number, at: number * 512, [UInt8](repeating: 1, count: 512)), for: self)
    }
  }
  @Test(
    "who leads waits for its own writes, not for what others go on to begin",
    .enabled(if: FlushQueue.of(device: 0) != nil, "this system allows no io_uring: nodes write on their own threads"))
  func leadingWhileOthersGoOn() async throws {
    let place = try TemporaryDirectory()
    // Space that was never written, as after kill -9 while a log grew: each write carries its own flush.
    let log = open("\(place.path)/log", O_RDWR | O_CREAT, 0o600)
    #expect(log >= 0 && ftruncate(log, 1 << 20) == 0)
    close(log)
    let backend = try FileStorageBackend(directory: place.path)
    let leadership = try #require(backend.leadership)
    while !leadership.take() { usleep(1000) }
    let lane = BusyLane(backend)
    lane.goOn()
    leadership.lead()
    #expect(lane.begunHere.load(ordering: .relaxed) <= 2)
    for _ in 0..<600_000 where lane.ended.load(ordering: .relaxed) < 50 { usleep(1000) }
    #expect(lane.ended.load(ordering: .relaxed) == 50)
    backend.close()
  }

  @Test(
    "a leader that has begun nothing leads nobody, and the next one can",
    .enabled(if: FlushQueue.of(device: 0) != nil, "this system allows no io_uring: nodes write on their own threads"))
  func leadingNobody() async throws {
    let queue = try #require(FlushQueue.of(device: 0))
    for _ in 0..<3 {
      while !queue.take() { try await Task.sleep(for: .milliseconds(1)) }
      queue.lead()
    }
  }

  @Test("what a queue cannot write is not taken")
  func declined() throws {
    let place = try TemporaryDirectory()
    let backend = try FileStorageBackend(directory: place.path)
    try backend.reserve(.log, upTo: .mebibytes(1))
    let lane = CountingLane()
    let sector = [UInt8](repeating: 1, count: 512)
    #expect(!backend.begin(flush(1, at: 100, sector), for: lane), "not at a sector")
    #expect(!backend.begin(flush(2, at: 0, Array(sector.dropLast())), for: lane), "no whole sector")
    #expect(!backend.begin(flush(3, at: 0, []), for: lane), "nothing")
    #expect(!backend.begin(flush(4, at: 1 << 20, sector), for: lane), "beyond what is reserved")
    #expect(!backend.begin(flush(5, at: 0, [UInt8](repeating: 1, count: 128 << 10)), for: lane), "long")
    let other = StorageJob(id: 6, lane: .log, operations: [.sync(.log)])
    #expect(!backend.begin(other, for: lane), "not a flush of the log")
    let blocking = try FileStorageBackend(
      directory: place.path + "/b", options: FileStorageOptions(logWrites: .blocking))
    #expect(!blocking.queuesLogJobs)
    #expect(lane.heard == 0)
  }

  /// Direct writes to a file that stands for any that flushes the device.
  private func directWrites(to path: String) -> DirectWrites? {
    DirectWrites(path, device: try? Descriptor.open(path, flags: O_RDONLY))
  }

  // How requests end that no device here ends so.

  private func logWrite(_ place: TemporaryDirectory) throws -> (DataFile, QueuedLogWrite, CountingLane, UseLock) {
    let path = "\(place.path)/log"
    let descriptor = try Descriptor.open(path, flags: O_RDWR | O_CREAT, mode: 0o600)
    let direct = try #require(directWrites(to: path))
    let file = try DataFile(.log, descriptor, flush: .device, direct: direct)
    try file.reserve(upTo: 1 << 20)
    try file.sync()
    let (use, lane) = (UseLock(), CountingLane())
    let logWrite = QueuedLogWrite(use)
    #expect(use.enter())
    let bytes = [UInt8](repeating: 7, count: 1024)
    #expect(logWrite.take(bytes, at: 0, of: flush(1, at: 0, bytes), in: file, direct, for: lane))
    #expect(!logWrite.take(bytes, at: 0, of: flush(2, at: 0, bytes), in: file, direct, for: lane), "one at a time")
    return (file, logWrite, lane, use)
  }

  @Test("a write that failed on the device is a failed flush: the file refuses changes from then on")
  func failedWrite() throws {
    let (file, logWrite, lane, use) = try logWrite(TemporaryDirectory())
    #expect(isOver(logWrite.didComplete(-EIO)))
    #expect(lane.errors.withLock { $0.map { $0?.code } } == [.inputOutput])
    #expect(throws: StorageBackendError.self) { try file.sync() }
    #expect(file.directWrites(at: 0, 512) == nil, "the queue must not go on with it")
    use.end {}
  }
  @Test("a write over written blocks is durable with its device's flush; a failed one ends changes of the file")
  func flushOfTheDevice() throws {
    for fails in [false, true] {
      let (file, logWrite, lane, _) = try logWrite(TemporaryDirectory())
      guard logWrite.wantsFlush else { continue }
      guard case .written = logWrite.didComplete(1024) else {
        Issue.record("durable without a flush")
        return
      }
      #expect(lane.heard == 0, "nothing is said before the flush")
      #expect(logWrite.flushDevice() == nil)
      #expect(isOver(logWrite.flushed(fails ? SystemFailure(number: EIO) : nil)))
      #expect(lane.errors.withLock { $0.map { $0?.code } } == [fails ? .inputOutput : nil])
      #expect((file.directWrites(at: 0, 512) == nil) == fails)
    }
  }
  @Test("blocks that were allocated and only read count as not written")
  func allocatedBlocks() throws {
    let place = try TemporaryDirectory()
    let path = "\(place.path)/log"
    let descriptor = try Descriptor.open(path, flags: O_RDWR | O_CREAT, mode: 0o600)
    #expect(try descriptor.preallocate(from: 0, to: 1 << 20))
    let room = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 4096)
    defer { room.deallocate() }
    try descriptor.read(at: 0, into: room)
    let file = try DataFile(.log, descriptor, flush: .device, direct: directWrites(to: path))
    #expect(!file.isWritten(0..<4096))
    file.close()
  }
  @Test("what changes more than bytes is flushed with its file")
  func writtenBlocks() throws {
    let place = try TemporaryDirectory()
    let path = "\(place.path)/log"
    func open() throws -> DataFile {
      let descriptor = try Descriptor.open(path, flags: O_RDWR | O_CREAT, mode: 0o600)
      return try DataFile(.log, descriptor, flush: .device, direct: directWrites(to: path))
    }
    let file = try open()
    guard directWrites(to: path)?.unflushed != nil else {
      #expect(!file.isWritten(0..<1), "this file system does not tell of direct writes")
      return
    }
    #expect(!file.isWritten(0..<512))
    try file.reserve(upTo: 1 << 20)
    #expect(file.isWritten(0..<(1 << 20)) && !file.isWritten(0..<(1 << 20 + 1)))
    // A hole, and what is behind it.
    try [UInt8](repeating: 1, count: 4096).withUnsafeBytes { bytes throws in try file.write(at: 2 << 20, bytes) }
    #expect(file.isWritten(0..<(1 << 20)) && !file.isWritten(0..<(2 << 20 + 4096)))
    try file.reserve(upTo: 3 << 20)
    #expect(!file.isWritten(0..<(3 << 20)) && file.isWritten((2 << 20 + 4096)..<(3 << 20)))
    try file.sync()
    file.close()
    let again = try open()
    #expect(again.isWritten(0..<(1 << 20)) && !again.isWritten(0..<(1 << 20 + 4096)), "seen in the file itself")
    #expect(again.isWritten((2 << 20)..<(3 << 20)) && !again.isWritten((2 << 20 - 512)..<(3 << 20)))
    try again.release(from: 64 << 10, length: 64 << 10)
    #expect(again.isWritten(0..<(64 << 10)) && !again.isWritten(0..<(64 << 10 + 1)))
    try again.truncate(to: 4096)
    try again.truncate(to: 1 << 20)
    #expect(again.isWritten(0..<4096) && !again.isWritten(0..<8192))
    again.close()
  }
  @Test("a full device loses nothing: the same write may be tried again")
  func fullDevice() throws {
    let (file, logWrite, lane, _) = try logWrite(TemporaryDirectory())
    #expect(isOver(logWrite.didComplete(-ENOSPC)))
    #expect(lane.errors.withLock { $0.map { $0?.code } } == [.noSpace])
    try file.sync()
    #expect(file.directWrites(at: 0, 512) != nil)
  }
  @Test(
    "what was written in part, or was interrupted, goes to a thread that may block",
    arguments: [512, 0, -EINTR, -EAGAIN])
  func inPart(result: Int32) throws {
    let (file, logWrite, lane, _) = try logWrite(TemporaryDirectory())
    #expect(isOver(logWrite.didComplete(result)))
    #expect(lane.returns.withLock { $0 } == 1)
    #expect(file.directWrites(at: 0, 512) != nil)
  }
  @Test("a device that asks for larger sectors is not asked again")
  func largerSectors() throws {
    let (file, logWrite, lane, _) = try logWrite(TemporaryDirectory())
    #expect(isOver(logWrite.didComplete(-EINVAL)))
    #expect(lane.returns.withLock { $0 } == 1)
    #expect(file.directWrites(at: 0, 512) == nil)
    try file.sync()
  }
  @Test("unflushed changes of others are flushed behind the write; where that fails the file refuses changes")
  func flushBehind() throws {
    for fails in [false, true] {
      let (file, logWrite, lane, _) = try logWrite(TemporaryDirectory())
      try [UInt8](repeating: 9, count: 100).withUnsafeBytes { bytes throws in try file.write(at: 4096, bytes) }
      #expect(!isOver(logWrite.didComplete(1024)), "a flush has to follow")
      guard case .flush = logWrite.request else { throw CancellationError() }
      #expect(lane.heard == 0)
      #expect(isOver(logWrite.didComplete(fails ? -EIO : 0)))
      #expect(lane.errors.withLock { $0.map { $0?.code } } == [fails ? .inputOutput : nil])
      #expect((file.unflushed == nil) == !fails)
      #expect(file.directWrites(at: 0, 512) == nil ? fails : !fails)
    }
  }
}
