public import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore

/// Predicts the capacity and the billable usage of a cluster by running scalers over a load trace in simulated time.
///
///     let forecast = Forecast(trace, capacity: .serverless(0.5...16))
///     print(forecast.picture())
///     print(Bill(forecast.usage.month))
///
/// A `LoadTrace` is a series of *moments*, each with the load of all instances from its time until the next moment.
public struct Forecast: Sendable {
  /// The state of the cluster during one moment of the trace.
  public struct Point: Hashable, Sendable, Codable {
    /// The start of the moment, in seconds since 1970.
    public let time: UInt64
    /// The duration of the moment, in seconds.
    public let seconds: UInt64
    /// The total capacity of the instances at the end of the moment, in ACU.
    public let acu: Double
    /// The capacity that would just suffice for the load's CPU and memory needs, in ACU.
    public let demand: Double
    /// The number of readers at the end of the moment.
    public let readers: Int
  }
  /// The longest simulated time between calls of the scalers.
  ///
  /// A moment can last an hour, and is divided into such steps so that the scalers can adjust the capacity during it.
  private static let stepSeconds: UInt64 = 5

  /// A point for each moment of the trace.
  public private(set) var points: [Point] = []
  /// The usage that would be billed.
  public private(set) var usage = Usage()
  /// How often an instance has changed its size.
  public private(set) var changes = 0
  /// The number of seconds in which the load of any instance exceeded its capacity.
  public private(set) var shortSeconds: UInt64 = 0
  /// How often the load rose above the capacity that an instance had, before its scaler could react.
  public private(set) var overloads = 0
  /// How often clients arrived while the cluster was paused, and had to wait for it to resume.
  public private(set) var coldStarts = 0

  private struct Instance: Sendable {
    var scaler: any CapacityScaler
    var capacity: InstanceCapacity
    var usedAt: UInt64
  }
  private let template: any CapacityScaler
  private var readerScaler: (any ReaderScaler)?
  private var readers: Int?
  private var history = LoadHistory()
  private var isOverloaded = false
  private var isPaused = false
  private var instances: [InstanceIdentifier: Instance] = [:]

  /// Runs the scalers over a trace; the computation time is proportional to the period that the trace covers.
  ///
  /// - Parameters:
  ///   - trace: The load. Its I/O rates are used unchanged, although an instance with less capacity would have a
  ///     smaller cache and read more.
  ///   - capacity: The scaler of which each instance gets a copy.
  ///   - readers: The scaler that decides how many readers share the readers' load, or nil to keep the trace's readers.
  public init(_ trace: LoadTrace, capacity: any CapacityScaler, readers: (any ReaderScaler)? = nil) {
    (template, readerScaler, self.readers) = (capacity, readers, readers?.bounds.lowerBound)
    var seconds: UInt64 = 1
    for (i, moment) in trace.moments.enumerated() {
      let next = i + 1 < trace.moments.count ? trace.moments[i + 1].time : .max
      let gap = next - min(next, moment.time)
      // A gap above `gapSecondsMax` means that the cluster was stopped or the trace has ended. The moment before such a
      // gap is assumed to last as long as the previous moment.
      if gap <= LoadTrace.gapSecondsMax { seconds = gap }
      var load = ClusterLoad(instances: [])
      for passed in stride(from: 0, to: seconds, by: Int(Self.stepSeconds)) {
        load = step(moment, after: passed, seconds: min(Self.stepSeconds, seconds - passed))
      }
      points.append(
        Point(
          time: moment.time, seconds: seconds, acu: load.instances.reduce(0) { $0 + $1.capacity.acu },
          demand: load.instances.reduce(0) { $0 + ($1.capacity.acu > 0 ? Self.demand($1) : 0) },
          readers: load.readers.count))
      if gap > LoadTrace.gapSecondsMax { (instances, isPaused) = ([:], false) }
    }
  }

  /// Calls the scalers once, adds the usage of the next `seconds`, and returns the load with the new capacities.
  private mutating func step(_ moment: LoadTrace.Moment, after passed: UInt64, seconds: UInt64) -> ClusterLoad {
    let time = min(moment.time, 10_000_000_000) + passed
    let now = Instant(nanoseconds: time * 1_000_000_000)
    let samples = shared(moment.samples)
    instances = instances.filter { name, _ in samples.contains { $0.instance == name } }
    var load = ClusterLoad(instances: samples.map { self.load(of: $0, at: time, after: passed) })
    load.wallClockSeconds = time
    history.record(load)
    load.history = history
    let wasOverloaded = isOverloaded
    isOverloaded = !isPaused && load.instances.contains(where: Self.isShort)
    if isOverloaded, !wasOverloaded { overloads += 1 }
    let sizing = Sizing(
      answers: load.instances.map {
        instances[$0.instance]?.scaler.boundedCapacity(for: $0, in: load, now: now).allowed ?? $0.capacity
      })
    if !sizing.isPause, let count = readerScaler?.boundedReaders(for: load, now: now).allowed { readers = count }
    if isPaused, !sizing.isPause, load.instances.contains(where: Self.hasClients) { coldStarts += 1 }
    isPaused = sizing.isPause
    var used = Usage()
    for (i, sample) in samples.enumerated() {
      let capacity = sizing.isPause ? InstanceCapacity(acu: 0) : sizing.capacities[i]
      if capacity != load.instances[i].capacity { changes += 1 }
      instances[sample.instance]?.capacity = capacity
      load.instances[i].capacity = capacity
      load.instances[i].processorsUsed = sample.processors
      used.addInstance(template, capacity, seconds: 1)
      used.writeIOs += sample.writeIOs
      used.readIOs += sample.readIOs
    }
    if !sizing.isPause, load.instances.contains(where: Self.isShort) { shortSeconds += seconds }
    (used.seconds, used.pausedSeconds) = (1, sizing.isPause ? 1 : 0)
    used.storageByteSeconds = Double(moment.storage.value)
    used.backupByteSeconds = max(0, Double(moment.backup.value) - Double(moment.storage.value))
    usage.add(used, times: Double(seconds))
    return load
  }

  private mutating func load(of sample: LoadTrace.Sample, at time: UInt64, after passed: UInt64) -> InstanceLoad {
    var instance = instances[sample.instance] ?? Instance(scaler: template, capacity: template.initial, usedAt: time)
    if sample.connections > 0 || sample.idleSeconds == nil && sample.processors >= 0.1 { instance.usedAt = time }
    instances[sample.instance] = instance
    let idle = sample.idleSeconds.map { $0 + Double(passed) } ?? Double(time - min(time, instance.usedAt))
    var load = InstanceLoad(
      instance: sample.instance, role: sample.role, tier: sample.tier, capacity: instance.capacity,
      memoryUsed: min(sample.memoryWanted, instance.capacity.memory), connections: sample.connections,
      idleNanoseconds: idle > 0 ? UInt64(min(idle, 1e10) * 1e9) : 0)
    (load.memoryWanted, load.capacityMax) = (sample.memoryWanted, template.bounds.upperBound)
    load.processorsUsed = sample.processors
    return load
  }

  /// Returns the samples with the writer first, and with the readers' load divided among the simulated readers.
  private func shared(_ samples: [LoadTrace.Sample]) -> [LoadTrace.Sample] {
    let (writers, recorded) = (samples.filter { $0.role == .writer }, samples.filter { $0.role == .reader })
    guard let readers else { return writers + recorded }
    func add(to sample: inout LoadTrace.Sample, among count: Int) {
      sample.processors += recorded.reduce(0) { $0 + $1.processors } / Double(count)
      sample.readIOs += recorded.reduce(0) { $0 + $1.readIOs } / Double(count)
      sample.connections += (recorded.reduce(0) { $0 + $1.connections } + count - 1) / count
      sample.memoryWanted = recorded.reduce(sample.memoryWanted) { max($0, $1.memoryWanted) }
      sample.idleSeconds = ([sample] + recorded).compactMap(\.idleSeconds).min()
    }
    guard readers > 0 else {
      guard var writer = writers.first else { return [] }
      add(to: &writer, among: 1)
      return [writer]
    }
    return writers
      + (1...readers).map { number in
        var reader = LoadTrace.Sample("auto-\(number)", .reader, processors: 0)
        reader.tier = 15
        add(to: &reader, among: readers)
        return reader
      }
  }

  private static func demand(_ load: InstanceLoad) -> Double {
    let capacity = load.capacity
    return capacity.acu
      * max(load.processorsUsed / capacity.processors, Double(load.memoryWanted.value) / Double(capacity.memory.value))
  }
  private static func hasClients(_ load: InstanceLoad) -> Bool {
    load.connections > 0 || load.idleNanoseconds < stepSeconds * 1_000_000_000
  }
  private static func isShort(_ load: InstanceLoad) -> Bool { demand(load) > load.capacity.acu }
}
