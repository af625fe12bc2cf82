public import BorealisCapacityScaler
public import BorealisClusterModel

/// The billable resources that a cluster has used, independent of its storage tier.
public struct Usage: Hashable, Sendable, Codable {
  /// The use of instances of one class.
  public struct Provisioned: Hashable, Sendable, Codable {
    /// The total time for which instances of the class existed, in seconds.
    public var seconds = 0.0
    /// The size of the class in ACU, which is billed if the class has no price of its own.
    public var acu = 0.0
  }
  /// Seconds for which the cluster was measured, paused or not.
  public var seconds = 0.0
  /// The part of that time for which it was paused.
  public var pausedSeconds = 0.0
  /// The ACU-seconds of serverless instances.
  public var acuSeconds = 0.0
  /// Provisioned instances by the name of their class.
  public var provisioned: [String: Provisioned] = [:]
  /// The size of one copy of the pages, integrated over time.
  public var storageByteSeconds = 0.0
  /// The billed part of the backup, which is the amount by which it is larger than the volume, integrated over time.
  ///
  /// Nothing is counted while the retention period is one day, because such a backup is not billed.
  public var backupByteSeconds = 0.0
  /// The log writes in units of 4 KiB, rounded up for each batch and counting one copy.
  public var writeIOs = 0.0
  /// Pages that instances have read from storage.
  public var readIOs = 0.0

  /// Creates a usage of zero.
  public init() {}

  /// Adds the usage of an instance that had `capacity` for `seconds`.
  public mutating func addInstance(_ scaler: any CapacityScaler, _ capacity: InstanceCapacity, seconds: Double) {
    guard let size = (scaler as? ProvisionedScaler)?.instanceClass else { return acuSeconds += capacity.acu * seconds }
    provisioned[size.name, default: Provisioned(acu: size.capacity.acu)].seconds += seconds
  }
  /// Adds `other` multiplied by `factor`; a factor of -1 subtracts an earlier reading.
  public mutating func add(_ other: Usage, times factor: Double = 1) {
    let sums: [WritableKeyPath<Usage, Double>] = [
      \.seconds, \.pausedSeconds, \.acuSeconds, \.storageByteSeconds, \.backupByteSeconds, \.writeIOs, \.readIOs,
    ]
    for sum in sums { self[keyPath: sum] += other[keyPath: sum] * factor }
    for (name, use) in other.provisioned {
      provisioned[name, default: Provisioned(acu: use.acu)].seconds += use.seconds * factor
    }
  }
  /// Whether less than a day was measured, so that start-up work and the time of day would distort an extrapolation.
  ///
  /// The threshold is ten minutes below a day, so that a day with a restart of the cluster still counts.
  package var isTooShortToExtrapolate: Bool { seconds > 0 && seconds < 86_400 - 600 }
  /// The usage extrapolated to a month of 730 hours.
  public var month: Usage {
    var month = Usage()
    if seconds > 0 { month.add(self, times: PriceBook.secondsOfMonth / seconds) }
    return month
  }
}
