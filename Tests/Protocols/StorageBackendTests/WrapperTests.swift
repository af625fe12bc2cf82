import BorealisFileStorageBackend
import BorealisStorageBackend
import BorealisTestSupport
import Testing

/// A storage node calls a wrapper's `write` and `sync` for exactly those jobs that the wrapper does not queue.
@Suite struct WrapperTests {
  private final class Queue: WrappingStorageBackend, FlushLeadership, LogLane {
    let base: any StorageBackend = InMemoryStorageBackend()
    let queuesLogJobs = true
    var leadership: (any FlushLeadership)? { self }
    func begin(_ job: StorageJob, for lane: any LogLane) -> Bool { true }
    func take() -> Bool { false }
    func lead() {}
    func ended(_ job: StorageJob, error: StorageBackendError?) {}
    func returned(_ job: StorageJob) {}
    func goOn() {}
  }
  private struct Plain: WrappingStorageBackend {
    let base: any StorageBackend
  }
  private struct Forwarding: WrappingStorageBackend {
    let base: any StorageBackend
    var queuesLogJobs: Bool { base.queuesLogJobs }
  }

  /// Empty storage whose device has ones everywhere, and which always repairs three blocks.
  private struct Device: WrappingStorageBackend {
    let base: any StorageBackend = InMemoryStorageBackend()
    func readFromDevice(
      _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
    ) throws(StorageBackendError) { buffer.initializeMemory(as: UInt8.self, repeating: 1) }
    func repairOwnData() throws(StorageBackendError) -> Int { 3 }
  }

  @Test func theCallsOfAScrubPassThroughWrappers() throws {
    let (plain, faulty) = (Plain(base: Device()), FaultyStorageBackend(Device()))
    let wrappers: [any StorageBackend] = [plain, faulty]
    #expect(try wrappers.map { try $0.repairOwnData() } == [3, 3])
    // A `WrappingStorageBackend` may transform the bytes, so a scrub must not bypass its `read`.
    #expect(try wrappers.map { try $0.uncached.bytes(.log, at: 0, count: 1) } == [[0], [1]])
  }

  @Test func theDiskSpaceOfWrappedFilesIsMeasured() throws {
    let directory = try TemporaryDirectory()
    let files = try FileStorageBackend(directory: directory.path)
    defer { files.close() }
    #expect(Plain(base: FaultyStorageBackend(files)).localFiles?.allocatedBytes != nil)
    #expect(Plain(base: InMemoryStorageBackend()).localFiles == nil)
    withExtendedLifetime(directory) {}
  }

  @Test(arguments: [false, true]) func theQueueIsForwardedOnlyOnRequest(isRequested: Bool) {
    let queue = Queue()
    let wrapper: any StorageBackend = isRequested ? Forwarding(base: queue) : Plain(base: queue)
    let isAccepted = wrapper.begin(StorageJob(id: 1, lane: .log, operations: [.sync(.log)]), for: queue)
    let uses: [Bool] = [wrapper.queuesLogJobs, isAccepted, wrapper.leadership != nil]
    #expect(uses == [isRequested, isRequested, isRequested])
  }
}
