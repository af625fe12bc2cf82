import Dispatch
import Foundation
import Synchronization

/// A request to stop, which comes from `raise()` or from SIGINT, SIGTERM or SIGHUP.
package final class StopSignal: @unchecked Sendable {
  // @unchecked: `sources` is written once and only keeps the signal sources alive; the mutex protects the rest.
  private let state = Mutex<(raised: Bool, waiting: [CheckedContinuation<Void, Never>])>((false, []))
  private var sources: [any DispatchSourceSignal] = []

  package init(catchingSignals: Bool = true) { if catchingSignals { catchSignals() } }
  func catchSignals() {
    // In a pipeline such as `| tee log`, Ctrl-C also kills `tee`, and SIGPIPE would then kill this process during its
    // graceful stop.
    signal(SIGPIPE, SIG_IGN)
    // If SIGHUP is already ignored, as under `nohup`, it stays ignored.
    let outlasts = unsafeBitCast(signal(SIGHUP, SIG_IGN), to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self)
    sources = ([SIGINT, SIGTERM] + (outlasts ? [] : [SIGHUP])).map { number in
      signal(number, SIG_IGN)
      return DispatchSource.makeSignalSource(signal: number, queue: .global())
    }
    for source in sources {
      source.setEventHandler { [weak self] in self?.raise() }
      source.resume()
    }
  }
  /// Whether a stop has been requested.
  package var isRaised: Bool { state.withLock { $0.raised } }
  package func raise() {
    let waiting = state.withLock { state in
      state.raised = true
      defer { state.waiting = [] }
      return state.waiting
    }
    for continuation in waiting { continuation.resume() }
  }
  package func wait() async {
    await withCheckedContinuation { continuation in
      let isRaised = state.withLock { state in
        if !state.raised { state.waiting.append(continuation) }
        return state.raised
      }
      if isRaised { continuation.resume() }
    }
  }
}
