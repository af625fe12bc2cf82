extension ClusterConfiguration {
  /// One message for each part that has no effect or was replaced, which names the part and says what to do.
  ///
  /// Warnings do not prevent a start, which reports them as events and on standard error.
  public var warnings: [String] { recordedWarnings }
}
