/// An instance whose shutdown can take long, and which therefore treats a pause differently from a stop.
///
/// A pause shuts down an idle serverless instance until a client connects again. Unlike a stop, a pause can wait for a
/// stalled shutdown for as long as nothing needs the instance.
package protocol PausableEngineInstance: EngineInstance {
  /// Runs a checkpoint while clients can still connect, to shorten the shutdown, and returns whether it finished.
  func preparePause() async -> Bool
  /// Stops the instance gracefully.
  ///
  /// If the shutdown stalls, the server is killed only when `isNeeded` reports that a client or an operation is
  /// waiting.
  func pause(isNeeded: @escaping @Sendable () async -> Bool) async
}

extension EngineInstance {
  /// This instance or an instance that it wraps, whichever is a `PausableEngineInstance`; nil if there is none.
  package var pausable: (any PausableEngineInstance)? { unwrapped(as: (any PausableEngineInstance).self) }
}
