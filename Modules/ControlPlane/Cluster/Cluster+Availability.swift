import BorealisCore
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// The state of this process's writer at one moment.
package struct WriterProgress: Hashable, Sendable {
  package var epoch: UInt64
  package var vdl: UInt64
  /// Whether a write quorum of storage nodes runs, which is assumed until a paused cluster has reopened its volume.
  package var isReady: Bool
  /// Whether any commit waits for the storage nodes.
  package var hasWaitingCommits: Bool
  /// Whether the cluster is pausing, paused or resuming.
  ///
  /// Pausing closes the volume and opens it again, which raises the volume epoch, so a new `epoch` in this state does
  /// not indicate a failover.
  package var isPaused = false

  package init(epoch: UInt64, vdl: UInt64, isReady: Bool, hasWaitingCommits: Bool) {
    (self.epoch, self.vdl, self.isReady, self.hasWaitingCommits) = (epoch, vdl, isReady, hasWaitingCommits)
  }
}

// Whether the cluster can commit now, and whether it could after the loss of a machine.
extension Cluster {
  /// The state of the writer; nil unless this process runs one that is available or paused.
  package var writerProgress: WriterProgress? {
    if isDormant {
      var progress = WriterProgress(
        epoch: lastEpoch, vdl: 0, isReady: volume?.hasWriteQuorum ?? true, hasWaitingCommits: false)
      progress.isPaused = true
      return progress
    }
    guard hasWriter, let volume, !volume.isFenced, !volume.hasEnded else { return nil }
    return WriterProgress(
      epoch: UInt64(volume.epoch.value), vdl: volume.vdl.value, isReady: volume.hasWriteQuorum,
      hasWaitingCommits: volume.statistics.waiters > 0)
  }

  /// Returns each machine whose loss would leave some protection group without a quorum; nil if all nodes are local.
  ///
  /// Each group needs a quorum both for commits and for recovery. If a group already lacks one, all machines are
  /// returned.
  func criticalMachines(_ reports: [NodeReport], _ groups: [GroupConfiguration], now: Instant) -> [String]? {
    var usable: [NodeID: (machine: String, report: NodeReport)] = [:]
    var all: Set<String> = []
    for report in reports {
      guard let machine = report.machine.map({ FleetStatus.machine(at: $0.address) }) else { continue }
      all.insert(machine)
      guard let statistics = report.statistics, !statistics.isFull, !statistics.isFailed,
        statistics.scrub?.isUnverified != true, nodeMonitor.isCurrent(report.place.node, now: now)
      else { continue }
      usable[report.place.node] = (machine, report)
    }
    guard !all.isEmpty else { return nil }
    var critical: Set<String> = []
    for group in groups {
      var copies: [String: MemberSet] = [:]
      for (index, member) in group.members.enumerated() {
        guard let (machine, report) = usable[member.node], report.segments[group.group] != nil else { continue }
        copies[machine, default: []].formUnion(MemberSet(member: index))
      }
      func suffices(_ set: MemberSet) -> Bool { group.isCommitQuorum(set) && group.isOpeningQuorum(set) }
      let available = copies.values.reduce(MemberSet(rawValue: 0)) { $0.union($1) }
      guard suffices(available) else { return all.sorted() }
      for (machine, own) in copies where !suffices(available.subtracting(own)) { critical.insert(machine) }
    }
    return critical.sorted()
  }
}
