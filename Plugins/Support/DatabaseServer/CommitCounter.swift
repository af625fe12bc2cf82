import BorealisComputeEngine
import BorealisVolume

/// Adds up the commits that a writer's server reports for all its clients, and the time that storage took for them.
///
/// The servers do not time their commits. Each commit is therefore charged the mean time in which the recent writes to
/// the volume reached their quorum.
package struct CommitCounter: Sendable {
  /// The point up to which commits have been counted, or nil before the server's first health check.
  ///
  /// Each health check counts the commits since this point and advances it. The point is an MVCC snapshot for
  /// PostgreSQL, and the sequence number of a GTID for MySQL.
  package private(set) var position: String?
  private var commits: UInt64 = 0
  private var nanoseconds: UInt64 = 0
  /// The number of writes that had reached their quorum, and their total latency, when the mean was last computed.
  private var quorums: (count: UInt64, nanoseconds: UInt64) = (0, 0)
  private var meanNanoseconds: UInt64 = 0

  package init() {}

  /// Forgets the position, because another server has started; the totals continue.
  package mutating func restart() { (position, quorums) = (nil, (0, 0)) }
  /// Adds the commits between two positions, unless another health check has already advanced past `old`.
  package mutating func add(_ count: UInt64, from old: String?, to new: String, _ volume: VolumeWriterStatistics) {
    guard position == old else { return }
    position = new
    if volume.quorums > quorums.count, volume.quorumNanoseconds >= quorums.nanoseconds {
      meanNanoseconds = (volume.quorumNanoseconds - quorums.nanoseconds) / (volume.quorums - quorums.count)
      quorums = (volume.quorums, volume.quorumNanoseconds)
    }
    commits &+= count
    nanoseconds &+= count &* meanNanoseconds
  }
  /// Overwrites the commit figures in `statistics`, which would otherwise cover only this process's own connections.
  package func describe(in statistics: inout EngineStatistics) {
    statistics.commits = commits
    statistics.commitNanoseconds = nanoseconds
  }
}
