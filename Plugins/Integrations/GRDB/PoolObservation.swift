#if GRDB
  import GRDB
  import Synchronization

  /// A `ValueObservation` on a pool's writing connection that can be started again.
  ///
  /// GRDB reports an error to the application only when a fetch fails, and it fetches only at the start and after a
  /// commit. When the database becomes unreadable, starting again is therefore the only way to deliver the error.
  final class PoolObservation: Sendable {
    private struct State: Sendable {
      var running: AnyDatabaseCancellable?
      /// Whether the latest start has delivered neither a value nor an error yet.
      var isStarting = true
      var hasEnded = false
    }
    /// Delivers the first value of a later start like a change, because `.immediate` works only on the main thread.
    private struct Later<Base: ValueObservationScheduler>: ValueObservationScheduler {
      let base: Base
      func immediateInitialValue() -> Bool { false }
      func schedule(_ action: @escaping @Sendable () -> Void) { base.schedule(action) }
    }
    private let state = Mutex(State())
    private let add: @Sendable (PoolObservation, _ isFirst: Bool) -> AnyDatabaseCancellable

    init<Reducer: ValueReducer, Scheduler: ValueObservationScheduler>(
      _ observation: ValueObservation<Reducer>, on queue: DatabaseQueue, scheduling scheduler: Scheduler,
      onChange: @escaping @Sendable (Reducer.Value) -> Void
    ) {
      add = { owner, isFirst in
        let watched = observation.handleEvents(didFail: { [weak owner] _ in
          owner?.state.withLock { $0.hasEnded = true }
        })
        let deliver: @Sendable (Reducer.Value) -> Void = { [weak owner] value in
          owner?.state.withLock { $0.isStarting = false }
          onChange(value)
        }
        if isFirst { return queue._add(observation: watched, scheduling: scheduler, onChange: deliver) }
        return queue._add(observation: watched, scheduling: Later(base: scheduler), onChange: deliver)
      }
      keep(add(self, true))
    }

    /// Whether the observation has failed or was cancelled.
    var hasEnded: Bool { state.withLock { $0.hasEnded } }

    /// Makes the observation fetch again, after which it either continues or ends with the error of that fetch.
    func restart() {
      let old: AnyDatabaseCancellable? = state.withLock { state in
        guard !state.isStarting, !state.hasEnded else { return nil }
        state.isStarting = true
        return state.running.take()
      }
      guard let old else { return }
      old.cancel()
      keep(add(self, false))
    }
    func cancel() {
      let old: AnyDatabaseCancellable? = state.withLock { state in
        state.hasEnded = true
        return state.running.take()
      }
      old?.cancel()
    }
    private func keep(_ started: AnyDatabaseCancellable) {
      let isKept: Bool = state.withLock { state in
        if !state.hasEnded { state.running = started }
        return !state.hasEnded
      }
      if !isKept { started.cancel() }
    }
  }
#endif
