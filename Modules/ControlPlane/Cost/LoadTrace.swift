public import BorealisClusterModel
public import BorealisCore

/// The recorded or expected load of a cluster over time, on which scalers can be evaluated.
public struct LoadTrace: Hashable, Sendable {
  /// The load of one instance, from the time of its `Moment` until the next one.
  public struct Sample: Hashable, Sendable {
    /// The instance.
    public var instance: InstanceIdentifier
    /// The instance's role.
    public var role: InstanceRole
    /// Its promotion tier.
    public var tier = PromotionTier.standard
    /// Processors in use, 0 or more.
    public var processors: Double
    /// The memory that the instance needs for its engine and its working set.
    public var memoryWanted: ByteCount
    /// Open connections.
    public var connections: Int
    /// The seconds since the instance last had a client.
    ///
    /// If it is nil, the time since the instance last had connections or used at least a tenth of a processor applies.
    public var idleSeconds: Double?
    /// The billable writes per second.
    public var writeIOs = 0.0
    /// The billable reads per second.
    public var readIOs = 0.0

    /// Creates a sample.
    public init(
      _ instance: InstanceIdentifier = "writer", _ role: InstanceRole = .writer, processors: Double,
      memoryWanted: ByteCount = ByteCount(0), connections: Int = 0
    ) {
      (self.instance, self.role, self.processors) = (instance, role, processors)
      (self.memoryWanted, self.connections) = (memoryWanted, connections)
    }
  }
  /// The load of all instances at one time.
  public struct Moment: Hashable, Sendable {
    /// Seconds since 1970.
    public var time: UInt64
    /// One sample for each instance.
    public var samples: [Sample]
    /// The size of one copy of the volume's pages.
    public var storage: ByteCount
    /// The size of the backup, or 0 if its retention period is one day, for which Aurora charges nothing.
    public var backup: ByteCount

    /// Creates a moment.
    public init(time: UInt64, _ samples: [Sample], storage: ByteCount = ByteCount(0), backup: ByteCount = ByteCount(0))
    {
      (self.time, self.samples, self.storage, self.backup) = (time, samples, storage, backup)
    }
  }
  /// The maximum duration of a moment, in seconds; a longer gap means that the cluster was stopped.
  public static let gapSecondsMax: UInt64 = 3600

  /// The moments in chronological order; each lasts until the next, and the last one as long as its predecessor.
  public var moments: [Moment]

  /// Creates a trace.
  public init(_ moments: [Moment]) { self.moments = moments }
}
