/// An instance that reports its own end, so that an idle cluster can check its health less often.
package protocol EndReportingEngineInstance: EngineInstance {
  /// Calls `body` when the instance ends on its current storage, in place of the function that was given before.
  ///
  /// `body` must not block. An end before this call is not reported.
  func whenEnded(_ body: @escaping @Sendable () -> Void)
}
