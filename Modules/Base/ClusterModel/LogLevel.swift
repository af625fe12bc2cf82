/// How much an entry of a cluster's log matters.
public enum LogLevel: String, Hashable, Sendable {
  /// As intended.
  case info
  /// A part has failed, and the cluster goes on.
  case warning
  /// The cluster cannot do all its work.
  case error
}
