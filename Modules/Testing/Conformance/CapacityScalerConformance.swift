public import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore

/// The checks that every `CapacityScaler` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: CapacityScalerConformance.checks)
///     func conforms(check: CapacityScalerConformance.Check) throws { try check.run(MyScaler()) }
public enum CapacityScalerConformance {
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    let body: @Sendable (any CapacityScaler) throws -> Void

    /// Runs the check on copies of an unused scaler.
    ///
    /// - Throws: the reason why `scaler` does not pass.
    public func run(_ scaler: any CapacityScaler) throws(ConformanceFailure) {
      do { try body(scaler) } catch { throw ConformanceFailure(check: name, reason: "\(error)") }
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "1 the same value and arguments give the same answers", body: answersRepeat),
    Check(name: "2 the first size lies within the bounds", body: initialIsWithinBounds),
    Check(name: "2 every answer lies within the bounds, which stay", body: answersAreWithinBounds),
    Check(name: "3 asked twice at one moment it says the same", body: answersAreStable),
    Check(name: "4 a load out of range is taken as it comes", body: outOfRangeLoads),
    Check(name: "5 the settings are valid") { try demandValidSettings($0.problem) },
  ]
}

/// Generates both realistic and invalid cluster loads.
struct LoadGenerator {
  var random: DeterministicGenerator
  private(set) var now = Instant(nanoseconds: 1_000_000_000)
  /// The first Monday of 2024, in seconds since 1970.
  private static let monday: UInt64 = 1_704_067_200
  /// The wall-clock time at which `now` was zero; twelve consecutive seeds cover the months of a year.
  private let origin: UInt64
  init(seed: UInt64) { (random, origin) = (DeterministicGenerator(seed: seed), Self.monday + seed * 30 * 86_400) }

  /// Calls `body` for every quarter of an hour of an overloaded week, and then of an idle week.
  ///
  /// `body` receives the load of the scaled instance, the load of its cluster, the time, and a description of the
  /// situation. The instance has `role`, and the capacity that the previous call of `body` has returned. If it is a
  /// reader, its cluster also has a writer of the largest size.
  static func forTwoWeeks(
    from initial: InstanceCapacity, role: InstanceRole,
    _ body: (InstanceLoad, ClusterLoad, Instant, String) throws -> InstanceCapacity
  ) rethrows {
    let days = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"]
    let writer = InstanceLoad(instance: "i99", role: .writer, capacity: InstanceCapacity(acu: 256))
    let week = 7 * 96
    var capacity = initial
    for step in 0..<2 * week {
      var load = InstanceLoad(instance: "i0", role: role, tier: 0, capacity: capacity)
      if step < week {
        (load.processorShare, load.connections, load.memoryUsed) = (1, 5000, capacity.memory)
        (load.workingSet, load.memoryWanted) = (.gibibytes(768), .gibibytes(1024))
      } else {
        load.idleNanoseconds = UInt64(step - week) * 900_000_000_000
      }
      var cluster = ClusterLoad(instances: role == .writer ? [load] : [writer, load])
      cluster.wallClockSeconds = monday + UInt64(step) * 900
      let time = "\(days[step / 96 % 7]) at \(step % 96 / 4):\(["00", "15", "30", "45"][step % 4]) UTC"
      let state = step < week ? "short of CPU and memory" : "idle"
      let subject = role == .writer ? "a writer" : "a reader beside a writer of 256 ACU"
      let now = Instant(nanoseconds: UInt64(step) * 900_000_000_000)
      capacity = try body(load, cluster, now, "on \(time), for \(subject), \(state) since Monday")
    }
  }

  /// Advances time by up to 90 s, and sometimes by up to a day, so that even the longest delays of a scaler expire.
  mutating func passTime() {
    now = now.advanced(byMilliseconds: random.within(1...(random.chance(1, in: 20) ? 86_400_000 : 90_000)))
  }
  /// Generates a cluster with up to fifteen readers, whose instance `i0` has this capacity, role and promotion tier.
  mutating func cluster(_ capacity: InstanceCapacity, role: InstanceRole, tier: PromotionTier) -> ClusterLoad {
    let quiet = random.chance(1, in: 3)
    var instances = [instance(0, role, tier, capacity, quiet)]
    if role == .reader { instances.insert(instance(99, .writer, 1, InstanceCapacity(acu: 4), quiet), at: 0) }
    for i in 0..<random.index(15) {
      instances.append(instance(i + 1, .reader, PromotionTier(random.index(16)), InstanceCapacity(acu: 2), quiet))
    }
    var load = ClusterLoad(instances: instances)
    load.wallClockSeconds = origin + now.nanoseconds / 1_000_000_000
    if !quiet, instances.count % 4 == 0 { load.history = Self.history(repeating: load) }
    return load
  }
  /// Returns a `LoadHistory` that predicts `load`, because it recorded that load exactly one day earlier.
  private static func history(repeating load: ClusterLoad) -> LoadHistory {
    var (history, load) = (LoadHistory(), load)
    let today = max(86_400, load.wallClockSeconds)
    for time in [today - 86_400, today] {
      load.wallClockSeconds = time
      history.record(load)
    }
    return history
  }
  private mutating func instance(
    _ number: Int, _ role: InstanceRole, _ tier: PromotionTier, _ capacity: InstanceCapacity, _ quiet: Bool
  ) -> InstanceLoad {
    InstanceLoad(
      instance: "i\(number)", role: role, tier: tier, capacity: capacity,
      processorShare: quiet ? 0 : Double(random.below(1200)) / 1000,
      memoryUsed: ByteCount(random.below(capacity.memory.value + 1)), connections: quiet ? 0 : random.index(500),
      idleNanoseconds: quiet ? random.below(3_600_000_000_000) : 0)
  }

  /// Returns out-of-range loads and inconsistent clusters.
  static func strange(_ capacity: InstanceCapacity) -> [(InstanceLoad, ClusterLoad)] {
    let shares: [Double] = [0, -1, 1.5, 1e300, .infinity, -.infinity, .nan]
    let sizes: [InstanceCapacity] = [
      capacity, InstanceCapacity(memory: ByteCount(0), processors: 0),
      InstanceCapacity(memory: ByteCount(.max), processors: .infinity),
      InstanceCapacity(memory: ByteCount(1), processors: .nan),
    ]
    return sizes.flatMap { size in
      shares.flatMap { share in
        [(0, 0), (Int.max, UInt64.max), (Int.min, 1)].flatMap { connections, idle in
          let load = InstanceLoad(
            instance: "strange", role: .reader, tier: 0, capacity: size, processorShare: share,
            memoryUsed: ByteCount(.max), connections: connections, idleNanoseconds: idle)
          var writer = load
          (writer.instance, writer.role) = ("writer", .writer)
          var expected = ClusterLoad(instances: [writer, load])
          expected.history = history(repeating: expected)
          return [[], [load], [writer, load], [writer]].map { (load, ClusterLoad(instances: $0)) } + [(load, expected)]
        }
      }
    }
  }
}

/// Calls a copy of `scaler` repeatedly, feeding each returned capacity into the next load as a cluster would.
@discardableResult
private func answers(
  _ scaler: any CapacityScaler, seed: UInt64,
  _ look: (inout any CapacityScaler, InstanceLoad, ClusterLoad, Instant, InstanceCapacity) throws -> Void = {
    _, _, _, _, _ in
  }
) throws -> [InstanceCapacity] {
  var (scaler, loads, result) = (scaler, LoadGenerator(seed: seed), [InstanceCapacity]())
  let role: InstanceRole = seed % 2 == 0 ? .writer : .reader
  let tier = PromotionTier(Int(seed % 16))
  var capacity = scaler.initial
  for _ in 0..<300 {
    loads.passTime()
    let cluster = loads.cluster(capacity, role: role, tier: tier)
    guard let instance = cluster.instances.first(where: { $0.instance == "i0" }) else { continue }
    capacity = scaler.capacity(for: instance, in: cluster, now: loads.now)
    try look(&scaler, instance, cluster, loads.now, capacity)
    result.append(capacity)
  }
  return result
}

private func answersRepeat(_ scaler: any CapacityScaler) throws {
  let (first, other) = (try answers(scaler, seed: 1), try answers(scaler, seed: 2))
  for _ in 0..<3 {
    try demand(
      try answers(scaler, seed: 1) == first, "the same sequence of calls returned different results the second time")
    try demand(
      try answers(scaler, seed: 2) == other, "the same sequence of calls returned different results the second time")
  }
}

private func initialIsWithinBounds(_ scaler: any CapacityScaler) throws {
  try demand(scaler.bounds.contains(scaler.initial), "starts with \(scaler.initial), outside \(scaler.bounds)")
  try demand(scaler.initial.memory >= .mebibytes(64), "starts with \(scaler.initial), but an instance needs 64 MiB")
}

private func answersAreWithinBounds(_ scaler: any CapacityScaler) throws {
  let bounds = scaler.bounds
  for role in [InstanceRole.writer, .reader] {
    var scaler = scaler
    try LoadGenerator.forTwoWeeks(from: scaler.initial, role: role) { load, cluster, now, situation in
      let answer = scaler.capacity(for: load, in: cluster, now: now)
      try demand(bounds.contains(answer), "returned \(answer), outside \(bounds), \(situation)")
      return answer
    }
  }
  for seed in 0..<16 {
    try answers(scaler, seed: UInt64(seed)) { scaler, load, cluster, _, answer in
      try demand(
        bounds.contains(answer),
        "returned \(answer), outside \(bounds), at \(cluster.wallClockSeconds) seconds since 1970, for \(load)")
      try demand(scaler.bounds == bounds, "the bounds changed from \(bounds) to \(scaler.bounds)")
    }
  }
}

private func answersAreStable(_ scaler: any CapacityScaler) throws {
  for seed in 0..<8 {
    try answers(scaler, seed: UInt64(seed)) { scaler, instance, cluster, now, answer in
      for _ in 0..<3 {
        let again = scaler.capacity(for: instance, in: cluster, now: now)
        try demand(again == answer, "returned \(answer), but \(again) when it was called again with the same arguments")
      }
    }
  }
}

private func outOfRangeLoads(_ scaler: any CapacityScaler) throws {
  let bounds = scaler.bounds
  var (scaler, now) = (scaler, Instant.zero)
  for (load, cluster) in LoadGenerator.strange(scaler.initial) {
    now = now.advanced(byMilliseconds: 30_000)
    let answer = scaler.capacity(for: load, in: cluster, now: now)
    try demand(bounds.contains(answer), "returned \(answer), outside \(bounds), for \(load)")
  }
  let load = InstanceLoad(instance: "i0", role: .writer, capacity: scaler.initial)
  let last = scaler.capacity(for: load, in: ClusterLoad(instances: [load]), now: Instant(nanoseconds: .max))
  try demand(bounds.contains(last), "returned \(last), outside \(bounds), for the latest possible instant")
}

func demandValidSettings(_ problem: (reason: String, remedy: String)?) throws {
  if let problem { throw Finding("a cluster refuses the scaler, because it \(problem.reason); \(problem.remedy)") }
}
