/// An instance whose server is a child process, so that its exit can be detected without a health check.
package protocol ProcessEngineInstance: EngineInstance {
  /// Whether the server has exited or was killed; never blocks.
  var hasEnded: Bool { get }
}
