import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import Foundation
import Synchronization

/// A cancelable start of a cluster, which is retried while another process has locked the storage.
struct StartAttempt: Sendable {
  /// How long to wait for another user of the storage, such as a statement of `borealis sql`.
  private static let timeout = Duration.seconds(20)

  /// Makes one attempt.
  private let attempt: @Sendable () async throws(ClusterError) -> Deployment
  private let start: ClusterStart
  private let stopping: StopSignal

  init(
    _ start: ClusterStart, _ stopping: StopSignal,
    _ attempt: @escaping @Sendable () async throws(ClusterError) -> Deployment
  ) {
    self.attempt = attempt
    self.start = start
    self.stopping = stopping
  }

  /// Returns the deployment, or nil if a stop was requested before the start had finished.
  ///
  /// Unless the process exits afterwards, a cancelled start is awaited until it has released the storage.
  func run(exitsAfterwards: Bool) async throws -> Deployment? {
    let result = try await withCheckedThrowingContinuation {
      (continuation: CheckedContinuation<Deployment?, any Error>) in
      let once = FirstResult(continuation)
      let starting = Task {
        do { once.resume(.success(try await begin())) } catch {
          // After a cancellation, the task below resumes the continuation instead.
          if !start.isGivenUp { once.resume(.failure(error)) }
        }
      }
      Task {
        await stopping.wait()
        guard !once.isOver else { return }
        let end = Task { await start.giveUp() }
        guard exitsAfterwards else {
          await starting.value
          return once.resume(.success(nil))
        }
        // The cancellation can hang on unavailable storage, so this task normally waits only 500 ms. If instances have
        // begun to start, it waits until they have stopped, so that no database server or mount is left behind.
        try? await Task.sleep(for: .milliseconds(500))
        if start.hasInstances { await end.value }
        once.resume(.success(nil))
      }
    }
    guard let deployment = result, stopping.isRaised else { return result }
    await deployment.stop()
    return nil
  }

  private func begin() async throws -> Deployment {
    let begin = ContinuousClock.now
    while true {
      do throws(ClusterError) { return try await attempt() } catch {
        guard case .storage(let failure) = error, failure.code == .locked, !start.isGivenUp else { throw error }
        // The start is not retried for remote storage, because `attempt` has already waited for that lock. The error of
        // remote storage is recognized by having `advice`, and a `detail` that is not a local path.
        guard failure.advice == nil || FileManager.default.fileExists(atPath: failure.detail) else { throw error }
        // For local storage, `detail` is the path of the locked directory.
        let who = ProcessTable.holder(ofLock: failure.detail + "/lock") ?? "another process"
        guard ContinuousClock.now - begin < Self.timeout else {
          throw ControlError(
            """
            \(who) is using the storage and did not exit within \(Self.timeout.components.seconds) s; stop it, \
            and start the cluster again
            """
          )
        }
        start.enter("waiting for \(who), which is using the storage")
        try? await Task.sleep(for: .milliseconds(50))
      }
    }
  }
}

/// Resumes a continuation with the first result of several.
private final class FirstResult<T: Sendable>: Sendable {
  private let waiting: Mutex<CheckedContinuation<T, any Error>?>
  init(_ continuation: CheckedContinuation<T, any Error>) { waiting = Mutex(continuation) }
  var isOver: Bool { waiting.withLock { $0 == nil } }
  func resume(_ result: Result<T, any Error>) {
    let first = waiting.withLock { waiting in
      defer { waiting = nil }
      return waiting
    }
    first?.resume(with: result)
  }
}
