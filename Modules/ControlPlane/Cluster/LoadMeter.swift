import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisVolume

/// Derives rates from the counters of one instance.
struct LoadMeter: Sendable {
  /// The maximum number of readings, which covers one second at the usual interval of 250 ms.
  private static let kept = 5
  /// The readings since the engine was last attached to storage, oldest first.
  private var readings: [(at: Instant, measured: InstanceMeasurement)] = []

  /// The last reading; nil before the first one.
  var last: InstanceMeasurement? { readings.last?.measured }

  /// Adds a reading, and returns the I/Os since the previous one.
  mutating func add(_ new: InstanceMeasurement, at now: Instant) -> (writes: UInt64, reads: UInt64) {
    // `order` increases, and the counters restart, whenever the engine is attached to storage. A reading with a lower
    // `order` belongs to an earlier attachment and has arrived late, so it is ignored.
    if let last, new.order < last.order { return (0, 0) }
    if last?.order != new.order { readings = [] }
    let (writes, reads) = (last?.cache.writeIOs ?? 0, last?.cache.readIOs ?? 0)
    readings = readings.suffix(Self.kept - 1) + [(now, new)]
    // An idle cluster is measured less often, so drop old readings to keep the covered time near one second.
    while readings.count > 2, now.nanoseconds(since: readings[1].at) >= 900_000_000 { readings.removeFirst() }
    return (new.cache.writeIOs - min(writes, new.cache.writeIOs), new.cache.readIOs - min(reads, new.cache.readIOs))
  }
  /// Returns a counter's increase per second over the last `intervals` measuring intervals.
  func rate(over intervals: Int = LoadMeter.kept - 1, _ counter: (InstanceMeasurement) -> UInt64) -> Double {
    guard let new = readings.last, let old = readings.suffix(intervals + 1).first, old.at < new.at else { return 0 }
    let rise = Double(counter(new.measured)) - Double(counter(old.measured))
    return max(0, rise) / Double(new.at.nanoseconds(since: old.at)) * 1e9
  }
  /// Returns the mean number of processors in use over the last `intervals` measuring intervals.
  func processors(over intervals: Int = LoadMeter.kept - 1) -> Double {
    rate(over: intervals, \.engine.processorNanoseconds) / 1e9
  }
}
