public import BorealisClusterModel
public import BorealisCore

/// Decides the capacity of an instance.
///
/// Each instance has its own copy of the scaler. The cluster starts the instance with `initial`, and then calls
/// `capacity(for:in:now:)` up to four times a second. The call must not block. When the scalers of all instances return
/// 0 ACU, the cluster pauses; until then, an instance whose scaler returns 0 runs with 0.5 ACU. One Aurora capacity
/// unit (ACU) is 2 GiB of memory and a quarter of a CPU.
///
/// Install one with `Writer(MyScaler())` or `Reader(MyScaler())`, test it with `CapacityScalerConformance`, and replay
/// a recorded load through it with `Forecast`.
///
/// ## Contract
///
/// 1. The result depends only on the scaler's value and the arguments. The scaler uses no clock, no randomness and no
///    shared state, so it can be simulated and tested with synthetic loads.
/// 2. `initial` and every result are within `bounds`, and `initial` has at least 64 MiB of memory. A cluster replaces
///    any other result with the nearest bound, and posts the warning `scalerOutOfBounds` once for each instance.
/// 3. Two calls with the same time and the same load return the same result.
/// 4. The scaler never fails. It accepts any load, including values that are out of range, such as a CPU share above 1
///    or a negative number of connections.
/// 5. `problem` is nil if the settings are valid. A configuration is invalid if one of its scalers has a problem.
public protocol CapacityScaler: Sendable {
  /// The minimum and maximum capacity that the scaler ever returns, which must not change.
  var bounds: ClosedRange<InstanceCapacity> { get }
  /// The capacity with which an instance starts, which must have at least 64 MiB of memory.
  var initial: InstanceCapacity { get }
  /// What is wrong with the scaler's settings and how to correct it, or nil (the default) if they are valid.
  ///
  /// The reason follows the name of the setting, as in "has a negative cooldown".
  var problem: (reason: String, remedy: String)? { get }
  /// Returns the capacity that `instance` should have from now on.
  ///
  /// - Parameters:
  ///   - instance: The measured load of the instance.
  ///   - cluster: The load of all instances, the time of day, and the load history.
  ///   - now: The time on a monotonic clock.
  /// - Returns: A capacity within `bounds`.
  mutating func capacity(for instance: InstanceLoad, in cluster: ClusterLoad, now: Instant) -> InstanceCapacity
}

/// Decides the number of readers.
///
/// The cluster calls the scaler once a second. The cluster then adds the missing readers or removes the excess ones,
/// but it removes only readers that it has added for the scaler. Install one with `ReaderScaling(MyScaler())`, and test
/// it with `ReaderScalerConformance`.
///
/// ## Contract
///
/// 1. Rules 1, 3, 4 and 5 of `CapacityScaler` apply.
/// 2. Every result is within `bounds`, which is within 0...15. A cluster replaces any other result with the nearest
///    bound, and posts the warning `scalerOutOfBounds` once.
public protocol ReaderScaler: Sendable {
  /// The minimum and maximum number of readers, which must not change.
  var bounds: ClosedRange<Int> { get }
  /// What is wrong with the scaler's settings and how to correct it, or nil (the default) if they are valid.
  ///
  /// The reason follows the name of the setting, as in "has a negative cooldown".
  var problem: (reason: String, remedy: String)? { get }
  /// Returns the total number of readers that the cluster should have from now on.
  mutating func readers(for cluster: ClusterLoad, now: Instant) -> Int
}

extension CapacityScaler {
  /// Reports that the settings are valid.
  public var problem: (reason: String, remedy: String)? { nil }

  /// Calls the scaler, and returns its result together with the nearest capacity within its bounds.
  package mutating func boundedCapacity(
    for instance: InstanceLoad, in cluster: ClusterLoad, now: Instant
  ) -> (requested: InstanceCapacity, allowed: InstanceCapacity) {
    let bounds = bounds
    let requested = capacity(for: instance, in: cluster, now: now)
    // Capacities are ordered by memory first, so the bounds alone do not exclude an impossible number of CPUs.
    let isPossible = requested.processors.isFinite && requested.processors >= 0
    return (requested, bounds.nearest(to: isPossible ? requested : instance.capacity))
  }
}

extension ReaderScaler {
  /// Reports that the settings are valid.
  public var problem: (reason: String, remedy: String)? { nil }

  /// Calls the scaler, and returns its result together with the nearest number within its bounds.
  package mutating func boundedReaders(for cluster: ClusterLoad, now: Instant) -> (requested: Int, allowed: Int) {
    let bounds = bounds
    let requested = readers(for: cluster, now: now)
    return (requested, min(bounds.upperBound, max(bounds.lowerBound, requested)))
  }
}

/// The load of an instance, as measured since the previous call of its scaler.
public struct InstanceLoad: Hashable, Sendable {
  /// The instance.
  public var instance: InstanceIdentifier
  /// The current role of the instance.
  public var role: InstanceRole
  /// The promotion tier of the instance.
  public var tier: PromotionTier
  /// The current capacity of the instance.
  public var capacity: InstanceCapacity
  /// The CPU utilization from 0 to 1, or above 1 if the instance uses more than its capacity.
  public var processorShare: Double
  /// Memory in use.
  public var memoryUsed: ByteCount
  /// The memory that the engine and the working set need, so that no page is read from storage twice.
  public var memoryWanted = ByteCount(0)
  /// The size of the distinct pages that the instance has read in the last five minutes.
  public var workingSet = ByteCount(0)
  /// The maximum capacity that the instance's scaler can return; nil means that the current capacity is the maximum.
  public var capacityMax: InstanceCapacity?
  /// The number of open connections, excluding idle ones that this process's `ClusterEndpoint` values keep for reuse.
  public var connections: Int
  /// Nanoseconds since the last statement ended; 0 while one runs.
  public var idleNanoseconds: UInt64

  /// Creates a load.
  public init(
    instance: InstanceIdentifier, role: InstanceRole, tier: PromotionTier = .standard, capacity: InstanceCapacity,
    processorShare: Double = 0, memoryUsed: ByteCount = ByteCount(0), connections: Int = 0, idleNanoseconds: UInt64 = 0
  ) {
    self.instance = instance
    self.role = role
    self.tier = tier
    self.capacity = capacity
    self.processorShare = processorShare
    self.memoryUsed = memoryUsed
    self.connections = connections
    self.idleNanoseconds = idleNanoseconds
  }

  /// The number of CPUs in use, from 0 to 4096; setting it sets `processorShare`.
  ///
  /// A paused instance has no CPUs, so the conversion from and to `processorShare` assumes the CPUs of 0.5 ACU for it.
  public var processorsUsed: Double {
    get {
      let used = processorShare * (capacity.processors > 0 ? capacity : .leastRunning).processors
      return used > 0 ? min(4096, used) : 0
    }
    set { processorShare = newValue / (capacity.processors > 0 ? capacity : .leastRunning).processors }
  }
}

/// The measured load of a cluster.
public struct ClusterLoad: Hashable, Sendable {
  /// Its instances, the writer first.
  public var instances: [InstanceLoad]
  /// The time of the measurement in seconds since 1970, for scalers that follow a schedule.
  public var wallClockSeconds: UInt64 = 0
  /// The load that the cluster has recorded so far, from which future load is predicted.
  public var history = LoadHistory()
  /// Creates a load.
  public init(instances: [InstanceLoad]) { self.instances = instances }
  /// The writer's load; nil while there is none.
  public var writer: InstanceLoad? { instances.first { $0.role == .writer } }
  /// The readers' loads.
  public var readers: [InstanceLoad] { instances.filter { $0.role == .reader } }
}

extension InstanceCapacity {
  /// The capacity of an instance whose scaler returns 0 while its cluster is not paused.
  package static let leastRunning = InstanceCapacity(acu: 0.5)
}

/// The combined result of a cluster's scalers, which a running cluster and a `Forecast` compute in the same way.
package struct Sizing: Sendable {
  /// The size of each instance while the cluster runs.
  package let capacities: [InstanceCapacity]
  /// Whether the cluster shall be paused.
  package let isPause: Bool

  package init(answers: [InstanceCapacity]) {
    capacities = answers.map { $0.memory.value == 0 ? .leastRunning : $0 }
    isPause = !answers.isEmpty && answers.allSatisfy { $0.memory.value == 0 }
  }
}
