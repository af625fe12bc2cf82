/// An instance whose shutdown can take long, and which therefore treats a pause differently from a stop.
package protocol PausableEngineInstance: EngineInstance {
  /// Writes what the shutdown would have to write while clients can still connect, and returns whether that finished.
  func preparePause() async -> Bool
  /// Stops the instance gracefully, and kills one that makes no progress only once `isNeeded` returns true.
  func pause(isNeeded: @escaping @Sendable () async -> Bool) async
}

extension EngineInstance {
  /// This instance, or the one that it wraps, if that distinguishes a pause from a stop.
  package var pausable: (any PausableEngineInstance)? {
    self as? any PausableEngineInstance ?? (self as? any WrappingEngineInstance)?.base.pausable
  }
}
