#if S3
  import BorealisBackupSink
  import BorealisSystem

  /// Runs one blocking lookup at a time on a thread of its own, and gives its result to all tasks that wait for it.
  final class SharedLookup<Value: Sendable>: Sendable {
    typealias Body = @Sendable () throws(BackupSinkError) -> Value
    typealias Outcome = Guarded<Result<Value, BackupSinkError>?>
    private let latest = Guarded<Outcome?>(nil)

    /// Starts `body`, unless a lookup is in progress.
    @discardableResult
    func start(_ body: @escaping Body) -> Outcome {
      latest.withLock { latest -> Outcome in
        if let running = latest, running.withLock({ $0 == nil }) { return running }
        let outcome = Outcome(nil)
        latest = outcome
        _ = WorkerThread {
          let result = Result(catching: body)
          outcome.withLock { $0 = result }
        }
        return outcome
      }
    }

    /// Waits for the lookup in progress, or else for `body`; a cancelled task stops waiting at once.
    func value(_ body: @escaping Body) async throws(BackupSinkError) -> Value {
      let outcome = start(body)
      while true {
        if let result = outcome.withLock({ $0 }) { return try result.get() }
        do { try await Task.sleep(for: .milliseconds(5)) } catch { throw .cancelled("") }
      }
    }
  }
#endif
