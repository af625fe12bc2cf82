import Dispatch
import Foundation
import Synchronization

/// Waits for Ctrl-C, a termination signal, the end of the terminal, or somebody who asks.
package final class StopSignal: @unchecked Sendable {
  // @unchecked: `sources` is made in `init` and only kept; everything else is behind `state`.
  private let state = Mutex<(raised: Bool, waiting: [CheckedContinuation<Void, Never>])>((false, []))
  private let sources: [any DispatchSourceSignal]

  package init() {
    // `| tee log` hears the same Ctrl-C, and ends first: who writes to it then has work left to do.
    signal(SIGPIPE, SIG_IGN)
    // `nohup` has it ignored, so that it outlasts the terminal.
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
  /// Whether somebody wants the end.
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
