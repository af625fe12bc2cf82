import BorealisComputeEngine
import BorealisCore

/// Takes the work of comparisons out of a server's measurements, so that no scaler takes it for demand.
struct ComparisonCost: Sendable {
  /// The time for which a page counts towards the working set of the volume, at most.
  private static let workingSetMilliseconds: UInt64 = 360_000

  /// The number of statements that are running, and the time up to which they have been counted.
  private var running: (count: UInt64, until: Instant) = (0, .zero)
  /// The working time since the last measurement.
  private var pendingNanoseconds: UInt64 = 0
  private var measuredNanoseconds: UInt64 = 0
  private var deductedNanoseconds: UInt64 = 0
  private var reads: [(bytes: UInt64, at: Instant)] = []
  private var pooledBytes: UInt64 = 0

  mutating func note(isRunning: Bool, now: Instant) {
    count(until: now)
    running.count = isRunning ? running.count + 1 : max(1, running.count) - 1
  }
  private mutating func count(until now: Instant) {
    pendingNanoseconds += running.count * now.nanoseconds(since: min(now, running.until))
    running.until = now
  }
  mutating func note(readBytes: UInt64, poolBytes: UInt64, now: Instant) {
    pooledBytes = min(poolBytes, pooledBytes + readBytes)
    if readBytes > 0 { reads.append((readBytes, now)) }
  }

  /// Returns a measurement without the comparisons' CPU time, and with the memory that they have filled.
  mutating func deducted(from measured: EngineUsage, now: Instant) -> EngineUsage {
    count(until: now)
    // A statement can take longer than its CPU time, so no more is deducted than the server has used meanwhile.
    let used: UInt64 = measured.processorNanoseconds - min(measured.processorNanoseconds, measuredNanoseconds)
    deductedNanoseconds += min(used, pendingNanoseconds)
    (measuredNanoseconds, pendingNanoseconds) = (measuredNanoseconds + used, 0)
    reads.removeAll { now >= $0.at.advanced(byMilliseconds: Self.workingSetMilliseconds) }
    var usage: EngineUsage = measured
    usage.processorNanoseconds = measuredNanoseconds - deductedNanoseconds
    (usage.backgroundMemoryBytes, usage.backgroundReadBytes) = (pooledBytes, reads.reduce(0) { $0 + $1.bytes })
    return usage
  }
}
