public import BorealisClusterModel
public import BorealisCore

/// The load of a cluster over time, as it was recorded or is expected: what a scaler is tried on.
public struct LoadTrace: Hashable, Sendable {
  /// The load of one instance, from a moment to the next.
  public struct Sample: Hashable, Sendable {
    /// The instance.
    public var instance: InstanceIdentifier
    /// What it does.
    public var role: InstanceRole
    /// Its promotion tier.
    public var tier = PromotionTier.standard
    /// Processors in use, 0 or more.
    public var processors: Double
    /// The memory that it wants.
    public var memoryWanted: ByteCount
    /// Open connections.
    public var connections: Int
    /// Seconds since its last client; nil: it has one whenever it has connections or uses a tenth of a processor.
    public var idleSeconds: Double?
    /// Writes that are billed, each second.
    public var writeIOs = 0.0
    /// Reads that are billed, each second.
    public var readIOs = 0.0

    /// Makes a sample.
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
    /// The instances.
    public var samples: [Sample]
    /// One copy of the volume's pages.
    public var storage: ByteCount
    /// The size of the backup, or 0 if the backup is free because its retention period is one day.
    public var backup: ByteCount

    /// Makes a moment.
    public init(time: UInt64, _ samples: [Sample], storage: ByteCount = ByteCount(0), backup: ByteCount = ByteCount(0))
    {
      (self.time, self.samples, self.storage, self.backup) = (time, samples, storage, backup)
    }
  }
  /// The longest that a moment lasts, in seconds: in a longer gap the cluster did not run.
  public static let gapSecondsMax: UInt64 = 3600

  /// The moments, by their time; each lasts until the next one, and the last one as long as the one before.
  public var moments: [Moment]

  /// Makes a trace.
  public init(_ moments: [Moment]) { self.moments = moments }
}
