/// A reader that knows in advance that it will have to restart, so that the cluster can let readers take turns.
package protocol RestartRequestingEngineInstance: EngineInstance {
  /// Why the reader should restart soon, or nil if it need not; it does not block.
  var restartReason: String? { get }
}
