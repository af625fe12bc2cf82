public import BorealisClusterModel
import BorealisSystem

/// A line of an instance's own log, where its engine is a server.
public struct ServerLogEntry: Sendable {
  /// When the cluster got it, in nanoseconds since 1970.
  public let time: UInt64
  /// The instance.
  public let instance: InstanceIdentifier
  /// How much it matters.
  public let level: LogLevel
  /// The line, as the server wrote it.
  public let line: String

  init(_ instance: InstanceIdentifier, _ level: LogLevel, _ line: String) {
    time = SystemClock.wallClock
    self.instance = instance
    self.level = level
    self.line = line
  }
}
