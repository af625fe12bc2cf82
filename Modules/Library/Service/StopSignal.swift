import Dispatch
import Foundation
import Synchronization

/// A request to stop, which can also come from Ctrl-C, a termination signal or the end of the terminal.
package final class StopSignal: @unchecked Sendable {
  // @unchecked: `sources` is set once and only kept; everything else is behind `state`.
  private let state = Mutex<(raised: Bool, waiting: [CheckedContinuation<Void, Never>])>((false, []))
  private var sources: [any DispatchSourceSignal] = []

  package init(catchingSignals: Bool = true) { if catchingSignals { catchSignals() } }
  func catchSignals() {
    // In `| tee log`, Ctrl-C ends the reader of the output before this process has finished.
    signal(SIGPIPE, SIG_IGN)
    // Under `nohup`, the process has to outlast its terminal.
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
