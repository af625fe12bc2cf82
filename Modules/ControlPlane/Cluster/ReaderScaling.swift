public import BorealisCapacityScaler

/// Adds and removes readers automatically, as a `ReaderScaler` decides.
///
///     ReaderScaling(.predictive(1...8, target: .cpu(0.6)))
///
/// The scaler returns the total number of readers, including the configured ones. The cluster adds the missing readers
/// in promotion tier 15, and names them `NAME-auto-1` and so on, where `NAME` is derived from the cluster's identifier.
/// It removes only readers that it has added in this way.
public struct ReaderScaling: ClusterPart {
  /// The scaler that decides the number of readers.
  public var scaler: any ReaderScaler
  /// The scaler that decides the capacity of the added readers, or nil to use the writer's.
  public var capacity: (any CapacityScaler)?
  /// The number of CPUs of this machine that must be idle for each reader that is added.
  ///
  /// All instances share the machine, so a new reader helps only if some CPU capacity is idle. The machine must also
  /// have enough free memory for the new reader. A value of 0 disables both checks.
  public var processorsFree = 0.5

  /// Describes the scaling.
  public init(_ scaler: any ReaderScaler, capacity: (any CapacityScaler)? = nil) {
    (self.scaler, self.capacity) = (scaler, capacity)
  }
  /// Sets the reader scaling of the cluster.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.set(\.readerScaling, to: self, by: self)
  }
}
