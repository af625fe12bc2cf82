/// An instance that reports when it exits or is killed, so that an idle cluster can check its health less often.
package protocol EndReportingEngineInstance: EngineInstance {
  /// Sets the one callback that runs when the instance exits or is killed.
  ///
  /// `body` must not block. An exit before this call is not reported. Set the callback again after each call of
  /// `attach`, which moves the instance to other storage when it is promoted or follows a new writer.
  func whenEnded(_ body: @escaping @Sendable () -> Void)
}
