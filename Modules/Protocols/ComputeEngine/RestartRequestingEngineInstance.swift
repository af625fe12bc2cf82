/// A reader that can predict that it will have to restart, for example because its overlay is nearly full.
///
/// The cluster can then restart its readers one at a time, before several of them are forced to restart at once.
package protocol RestartRequestingEngineInstance: EngineInstance {
  /// Why the reader should restart soon, or nil if it need not; reading this property does not block.
  var restartReason: String? { get }
}
