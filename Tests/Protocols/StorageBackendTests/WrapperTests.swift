import BorealisStorageBackend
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

  @Test(arguments: [false, true]) func theQueueIsForwardedOnlyOnRequest(isRequested: Bool) {
    let queue = Queue()
    let wrapper: any StorageBackend = isRequested ? Forwarding(base: queue) : Plain(base: queue)
    let isAccepted = wrapper.begin(StorageJob(id: 1, lane: .log, operations: [.sync(.log)]), for: queue)
    let uses: [Bool] = [wrapper.queuesLogJobs, isAccepted, wrapper.leadership != nil]
    #expect(uses == [isRequested, isRequested, isRequested])
  }
}
