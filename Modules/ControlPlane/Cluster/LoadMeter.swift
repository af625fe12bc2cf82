import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisVolume

/// Makes rates of the counters of one instance.
struct LoadMeter: Sendable {
  /// The readings that are kept: those of the last second.
  private static let kept = 5
  /// The readings of one storage and engine, the oldest first.
  private var readings: [(at: Instant, measured: InstanceMeasurement)] = []

  /// The last reading; nil before the first one.
  var last: InstanceMeasurement? { readings.last?.measured }

  /// Takes a reading; gives the I/Os since the one before.
  mutating func add(_ new: InstanceMeasurement, at now: Instant) -> (writes: UInt64, reads: UInt64) {
    // It was taken before the instance got the storage of now, and has come late.
    if let last, new.order < last.order { return (0, 0) }
    if last?.order != new.order { readings = [] }
    let (writes, reads) = (last?.cache.writeIOs ?? 0, last?.cache.readIOs ?? 0)
    readings = readings.suffix(Self.kept - 1) + [(now, new)]
    // An idle cluster is measured less often.
    while readings.count > 2, now.nanoseconds(since: readings[1].at) >= 900_000_000 { readings.removeFirst() }
    return (new.cache.writeIOs - min(writes, new.cache.writeIOs), new.cache.readIOs - min(reads, new.cache.readIOs))
  }
  /// By how much a counter has risen each second, over so many of the last intervals.
  func rate(over intervals: Int = LoadMeter.kept - 1, _ counter: (InstanceMeasurement) -> UInt64) -> Double {
    guard let new = readings.last, let old = readings.suffix(intervals + 1).first, old.at < new.at else { return 0 }
    let rise = Double(counter(new.measured)) - Double(counter(old.measured))
    return max(0, rise) / Double(new.at.nanoseconds(since: old.at)) * 1e9
  }
  /// The processors in use, over so many of the last intervals.
  func processors(over intervals: Int = LoadMeter.kept - 1) -> Double {
    rate(over: intervals, \.engine.processorNanoseconds) / 1e9
  }
}
