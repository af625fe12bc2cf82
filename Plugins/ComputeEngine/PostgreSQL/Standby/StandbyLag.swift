import BorealisComputeEngine
import BorealisCore

/// Measures how far a standby is behind its source.
///
/// The lag is the time since the source was first seen beyond the replayed position, so no two clocks are compared.
struct StandbyLag {
  /// The number of positions that are remembered; beyond it, neighbors are merged, which can only overstate the lag.
  private static let samplesMax: Int = 4096

  /// The positions of the source that have not been replayed, and when they were first seen.
  private var samples: [(position: UInt64, at: Instant)] = []
  /// Whether replay has reached any position that has been seen.
  private var hasCaughtUp: Bool = false

  mutating func measure(
    _ position: UInt64, _ local: StandbyReplay, at now: Instant, into result: inout ExternalReplication
  ) {
    // After a failover, the new primary can be behind the positions of the old one.
    if let first = samples.firstIndex(where: { $0.position > position }) {
      samples[first].position = position
      samples.removeSubrange((first + 1)...)
    }
    if samples.last?.position != position { samples.append((position, now)) }
    let reached: Int = samples.prefix { $0.position <= local.replayed }.count
    samples.removeFirst(reached)
    hasCaughtUp = hasCaughtUp || reached > 0
    if samples.count > Self.samplesMax {
      samples = stride(from: 0, to: samples.count, by: 2).map {
        (samples[min($0 + 1, samples.count - 1)].position, samples[$0].at)
      }
    }
    result.lagBytes = position - min(position, local.replayed)
    let waited: Double = samples.first.map { Double(now.nanoseconds(since: $0.at)) / 1e6 } ?? 0
    // It is unknown for how long the standby had been behind before its server started.
    result.lagMilliseconds = hasCaughtUp ? waited : max(waited, local.commitAgeMilliseconds ?? 0)
  }
}
