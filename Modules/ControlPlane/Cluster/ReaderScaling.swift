public import BorealisCapacityScaler

/// Readers that come and go with the load.
///
/// The scaler's number counts all readers. The cluster adds those that are missing as `NAME-auto-1` and so on, with
/// tier 15, and removes only those.
public struct ReaderScaling: ClusterPart {
  /// Decides how many readers there are.
  public var scaler: any ReaderScaler
  /// Decides how big those are that the cluster adds; nil: what decides that for the writer.
  public var capacity: (any CapacityScaler)?
  /// The processors of this machine that have to be free for a reader to be added; 0: the machine is not looked at.
  ///
  /// Instances share one machine, and a reader brings it no processors. Its memory has to be free as well.
  public var processorsFree = 0.5

  /// Describes the scaling.
  public init(_ scaler: any ReaderScaler, capacity: (any CapacityScaler)? = nil) {
    (self.scaler, self.capacity) = (scaler, capacity)
  }
  /// Is how the cluster scales its readers.
  public func add(to configuration: inout ClusterConfiguration) { configuration.readerScaling = self }
}
