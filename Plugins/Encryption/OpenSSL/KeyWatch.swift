import BorealisCore
import BorealisKeyProvider
import BorealisSystem

/// Checks regularly that the user's keys would still decrypt the data of a running process after a restart.
///
/// A process keeps its data keys in memory, so it continues while a user's key is unavailable or missing. The process
/// is stopped only if the key provider keeps denying the use of a key, because that is how an operator revokes access
/// to the data.
package final class KeyWatch: Sendable {
  /// The outcome of the checks.
  package struct Report: Sendable {
    /// The time of the last successful check, in nanoseconds since 1970.
    package var checkedAt: UInt64?
    /// The failure of the last check.
    package var problem: KeyProviderError?
    fileprivate var deniedSince: Instant?
  }
  private let keyring: Keyring
  private let graceMilliseconds: UInt64
  private let onChange: @Sendable (KeyProviderError?) -> Void
  private let onRevoked: @Sendable (KeyProviderError) -> Void
  private let state = Guarded<(report: Report, isStopped: Bool)>((Report(), false))
  private let stopping = ThreadSignal()

  /// Starts the checks: every two seconds for a key file, and every minute for a key service.
  ///
  /// While the checks of a key service fail, they run every ten seconds.
  ///
  /// - Parameters:
  ///   - keyring: The keys of the process.
  ///   - graceMilliseconds: How long the key may be denied before `onRevoked` is called.
  ///   - onChange: Receives the failure when the checks begin to fail or the error code changes, and nil when they
  ///     succeed again.
  ///   - onRevoked: Has to stop the process.
  package init(
    _ keyring: Keyring, graceMilliseconds: UInt64 = 600_000, onChange: @escaping @Sendable (KeyProviderError?) -> Void,
    onRevoked: @escaping @Sendable (KeyProviderError) -> Void
  ) {
    (self.keyring, self.graceMilliseconds) = (keyring, graceMilliseconds)
    (self.onChange, self.onRevoked) = (onChange, onRevoked)
    _ = WorkerThread("key check") { [self] in
      while !state.withLock({ $0.isStopped }) {
        let isFailing = check().problem != nil
        stopping.wait(milliseconds: keyring.isLocal ? 2000 : isFailing ? 10_000 : 60_000)
      }
    }
  }
  package func stop() {
    state.withLock { $0.isStopped = true }
    stopping.raise()
  }
  package var report: Report { state.withLock { $0.report } }

  /// Checks the keys now; blocks.
  @discardableResult
  package func check() -> Report {
    var problem: KeyProviderError?
    do { try keyring.check() } catch { problem = error }
    let now = SystemClock.now
    let (old, (new, isStopped)) = state.withLock { [problem] state in
      let old = state.report
      state.report.problem = problem
      if problem == nil { state.report.checkedAt = SystemClock.wallClock }
      state.report.deniedSince = problem?.code == .denied ? old.deniedSince ?? now : nil
      return (old, state)
    }
    guard !isStopped else { return new }
    if old.problem?.code != problem?.code { onChange(problem) }
    if let problem, let since = new.deniedSince, now >= since.advanced(byMilliseconds: graceMilliseconds) {
      stop()
      onRevoked(problem)
    }
    return new
  }
}
