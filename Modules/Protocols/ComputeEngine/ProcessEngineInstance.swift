/// An instance whose server is a process, so that its end shows before the next health check.
package protocol ProcessEngineInstance: EngineInstance {
  /// Whether the server has exited or was killed; never blocks.
  var hasEnded: Bool { get }
}
