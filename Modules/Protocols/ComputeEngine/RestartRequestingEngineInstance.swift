/// A reader that can predict that it will have to restart, for example because its overlay is nearly full.
///
/// The cluster can then restart its readers one at a time, instead of losing all of them at once.
package protocol RestartRequestingEngineInstance: EngineInstance {
  /// Why the reader should restart soon, or nil if it need not; it does not block.
  var restartReason: String? { get }
}
