/// The severity of an entry in a cluster's log.
public enum LogLevel: String, Hashable, Sendable {
  /// The cluster is operating normally.
  case info
  /// A component has failed, but the cluster keeps working.
  case warning
  /// The cluster cannot do all its work.
  case error
}
