public import BorealisClusterModel
import BorealisSystem

/// A line from the log of an instance's database server.
public struct ServerLogEntry: Sendable {
  /// The time at which the cluster received the line, in nanoseconds since 1970.
  public let time: UInt64
  /// The instance.
  public let instance: InstanceIdentifier
  /// The severity of the line.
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
