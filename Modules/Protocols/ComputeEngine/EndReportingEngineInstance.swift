/// An instance that reports when it exits or is killed, so that an idle cluster can check its health less often.
package protocol EndReportingEngineInstance: EngineInstance {
  /// Sets the one callback that runs when the instance exits or is killed.
  ///
  /// `body` must not block. An exit before this call is not reported. Set the callback again after each `attach`.
  func whenEnded(_ body: @escaping @Sendable () -> Void)
}
