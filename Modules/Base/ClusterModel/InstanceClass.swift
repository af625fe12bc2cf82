public import BorealisCore

/// The fixed size of a provisioned instance, which determines its memory, CPUs, connection limit and cache.
public struct InstanceClass: Hashable, Sendable, CustomStringConvertible {
  /// The name, such as `db.r6g.large`.
  public let name: String
  /// Virtual processors.
  public let processors: Int
  /// Memory of the instance.
  public let memory: ByteCount
  /// Creates a custom class.
  public init(_ name: String, processors: Int, memory: ByteCount) {
    self.name = name
    self.processors = processors
    self.memory = memory
  }
  /// The name.
  public var description: String { name }

  /// The capacity of an instance of this class.
  public var capacity: InstanceCapacity { InstanceCapacity(memory: memory, processors: Double(processors)) }

  /// The class of a name, or nil if there is none.
  public static func named(_ name: String) -> InstanceClass? { all.first { $0.name == name } }
}

extension InstanceClass {
  /// One processor, 256 MiB; for tests and for many clusters on one machine.
  public static let localSmall = InstanceClass("local.small", processors: 1, memory: .mebibytes(256))
  /// Two processors, 1 GiB.
  public static let localMedium = InstanceClass("local.medium", processors: 2, memory: .gibibytes(1))
  /// Four processors, 4 GiB.
  public static let localLarge = InstanceClass("local.large", processors: 4, memory: .gibibytes(4))
  /// Two processors, 4 GiB.
  public static let t4gMedium = InstanceClass("db.t4g.medium", processors: 2, memory: .gibibytes(4))
  /// Two processors, 16 GiB.
  public static let r6gLarge = InstanceClass("db.r6g.large", processors: 2, memory: .gibibytes(16))
  /// Four processors, 32 GiB.
  public static let r6gXLarge = InstanceClass("db.r6g.xlarge", processors: 4, memory: .gibibytes(32))
  /// Eight processors, 64 GiB.
  public static let r6g2XLarge = InstanceClass("db.r6g.2xlarge", processors: 8, memory: .gibibytes(64))

  /// Every class, the smallest of a family first.
  ///
  /// Source: Aurora user guide, "Hardware specifications for DB instance classes"; Borealis adds the `local.*` classes.
  public static let all: [InstanceClass] =
    [localSmall, localMedium, localLarge]
    + family("db.t3", [("medium", 2, 4), ("large", 2, 8)])
    + family("db.t4g", [("medium", 2, 4), ("large", 2, 8)])
    + family("db.r5", sizes + [("12xlarge", 48, 384), ("16xlarge", 64, 512), ("24xlarge", 96, 768)])
    + family("db.r6g", sizes + [("12xlarge", 48, 384), ("16xlarge", 64, 512)])
    + family(
      "db.r6i", sizes + [("12xlarge", 48, 384), ("16xlarge", 64, 512), ("24xlarge", 96, 768), ("32xlarge", 128, 1024)])
    + family("db.r7g", sizes + [("12xlarge", 48, 384), ("16xlarge", 64, 512)])
    + family("db.r7i", sizes + largeSizes) + family("db.r8g", sizes + largeSizes)

  private static let sizes: [(String, Int, UInt64)] = [
    ("large", 2, 16), ("xlarge", 4, 32), ("2xlarge", 8, 64), ("4xlarge", 16, 128), ("8xlarge", 32, 256),
  ]
  private static let largeSizes: [(String, Int, UInt64)] = [
    ("12xlarge", 48, 384), ("16xlarge", 64, 512), ("24xlarge", 96, 768), ("48xlarge", 192, 1536),
  ]
  private static func family(_ name: String, _ sizes: [(String, Int, UInt64)]) -> [InstanceClass] {
    sizes.map { InstanceClass("\(name).\($0.0)", processors: $0.1, memory: .gibibytes($0.2)) }
  }
}

/// The memory and CPU that an instance may use, as set by its class or by a scaler.
public struct InstanceCapacity: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// Memory of the instance.
  public let memory: ByteCount
  /// The number of processors, which can be fractional.
  public let processors: Double

  /// Creates a capacity.
  public init(memory: ByteCount, processors: Double) {
    self.memory = memory
    self.processors = processors
  }
  /// Creates a capacity from Aurora capacity units, rounded down to a multiple of 0.5 between 0 (paused) and 256.
  ///
  /// Source: Aurora user guide, "Using Aurora Serverless v2": one ACU is about 2 GiB of memory with a corresponding
  /// share of CPU. Borealis uses the ratio of the r6g classes, which have one processor for every 8 GiB.
  public init(acu: Double) {
    let halves = UInt64(max(0, min(256, acu)) * 2)
    self.init(memory: .gibibytes(halves), processors: Double(halves) / 8)
  }
  /// The capacity in Aurora capacity units.
  public var acu: Double { Double(memory.value) / Double(ByteCount.gibibytes(2).value) }
  /// The size of the page cache, which is three quarters of the memory, as in Aurora.
  public var cacheBytes: ByteCount { ByteCount(memory.value / 4 * 3) }
  /// The maximum number of concurrent connections.
  ///
  /// Source: Aurora PostgreSQL's default `max_connections`, `LEAST({DBInstanceClassMemory/9531392}, 5000)`. The minimum
  /// of 10 leaves even the smallest instance enough connections for administration.
  public var connectionsMax: Int { max(10, min(5000, Int(clamping: memory.value / 9_531_392))) }
  /// Orders capacities by memory, and then by processors.
  public static func < (lhs: InstanceCapacity, rhs: InstanceCapacity) -> Bool {
    (lhs.memory, lhs.processors) < (rhs.memory, rhs.processors)
  }
  /// A text such as `16 GiB, 2.0 processors`.
  public var description: String { "\(memory), \(processors) processors" }
}

extension ClosedRange<InstanceCapacity> {
  /// The connection limit of an instance that scales within these bounds, which is that of the upper bound.
  ///
  /// Source: Aurora user guide, "Maximum connections for Aurora Serverless v2". The limit is at most 2,000 if the lower
  /// bound is 0.5 ACU or less.
  public var connectionsMax: Int {
    Swift.min(upperBound.connectionsMax, lowerBound.acu <= 0.5 ? 2000 : .max)
  }
  /// The capacity within the bounds that is nearest to `capacity`.
  package func nearest(to capacity: InstanceCapacity) -> InstanceCapacity {
    Swift.min(upperBound, Swift.max(lowerBound, capacity))
  }
}
