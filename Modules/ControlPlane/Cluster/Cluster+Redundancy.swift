import BorealisClusterModel
import BorealisCore
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisStorageNode
import BorealisSystem
import BorealisVolume
import BorealisWire

/// Tracks for how long each storage node has been behind the other copies, and how much disk space it has.
struct NodeMonitor: Sendable {
  /// The age in milliseconds at which a measurement of the disks is no longer reported.
  private static let diskValidity: UInt64 = 60_000
  /// The largest lag, in log records, from which a node catches up without noticeably delaying commits.
  static let negligibleLag: UInt64 = 1000

  /// For each lagging node, the highest SCL of each group at the time when its lag was first seen, and that time.
  private var lags: [NodeID: (targets: [ProtectionGroupID: LSN], since: Instant)] = [:]
  /// The nodes that have caught up with the other copies since they last became reachable.
  private var caughtUp: Set<NodeID> = []
  fileprivate var disks: (space: [NodeID: DiskSpace], measuredAt: Instant) = ([:], .zero)
  /// The nodes whose storage backends gave no free space in that measurement.
  fileprivate var unmeasurable: [NodeID] = []
  fileprivate var isMeasuringDisks = false
  /// The storage nodes' current alerts, for example that a disk was rolled back to an older copy of itself.
  ///
  /// `postedAlerts` has the alerts that were already posted as events.
  fileprivate(set) var alerts: [StorageAlert] = []
  fileprivate var postedAlerts: Set<StorageAlert> = []

  /// While commits wait and the VDL does not advance: that VDL, the start of the wait, and whether an event was posted.
  fileprivate var stall: (vdl: LSN, since: Instant, isPosted: Bool)?

  /// Records the progress of the nodes.
  ///
  /// Under load, a healthy node is always a few records behind. A lag therefore counts as ended once the node has the
  /// records that it lacked when the lag began, even if it lacks newer ones by then.
  mutating func observe(_ reports: [NodeReport], of groups: [GroupConfiguration], now: Instant) {
    var missing: [NodeID: [ProtectionGroupID: LSN]] = [:]
    var (stillBehind, farBehind) = (Set<NodeID>(), Set<NodeID>())
    for group in groups {
      let copies = reports.filter { group.index(of: $0.place.node) != nil }.compactMap { report in
        report.segments[group.group].map { (node: report.place.node, scl: $0.scl) }
      }
      guard let best = copies.map(\.scl).max() else { continue }
      for copy in copies where copy.scl < best {
        missing[copy.node, default: [:]][group.group] = best
        if best.value - copy.scl.value > Self.negligibleLag { farBehind.insert(copy.node) }
        if let target = lags[copy.node]?.targets[group.group], copy.scl < target { stillBehind.insert(copy.node) }
      }
    }
    let running = groups.isEmpty ? [] : reports.filter { $0.statistics != nil }.map(\.place.node)
    // A running node has caught up once its lag is negligible, or once it has the records that it lacked when its lag
    // began.
    caughtUp = Set(
      running.filter {
        caughtUp.contains($0) || !farBehind.contains($0) || lags[$0] != nil && !stillBehind.contains($0)
      })
    lags = lags.filter { stillBehind.contains($0.key) }
    for (node, targets) in missing where lags[node] == nil { lags[node] = (targets, now) }
  }

  /// Whether a node could acknowledge a new commit promptly, which requires that it has nearly all earlier records.
  func isCurrent(_ node: NodeID, now: Instant) -> Bool {
    caughtUp.contains(node) && (lagMilliseconds(of: node, now: now) ?? 0) <= 3000
  }
  func lagMilliseconds(of node: NodeID, now: Instant) -> UInt64? {
    lags[node].map { now.nanoseconds(since: $0.since) / 1_000_000 }
  }
  func disk(of node: NodeID, now: Instant) -> DiskSpace? {
    now < disks.measuredAt.advanced(byMilliseconds: Self.diskValidity) ? disks.space[node] : nil
  }
  func isUnmeasurable(_ node: NodeID, now: Instant) -> Bool {
    now < disks.measuredAt.advanced(byMilliseconds: Self.diskValidity) && unmeasurable.contains(node)
  }
}

extension Cluster {
  /// Starts a measurement of the local disks without waiting for it, because a failing disk can block it.
  func sampleDisks() {
    guard !nodeMonitor.isMeasuringDisks else { return }
    nodeMonitor.isMeasuringDisks = true
    Task { [fleet] in
      let (space, unmeasurable, alerts) = await onThread {
        (fleet.measureDisks(), fleet.unmeasurableNodes(), fleet.alerts)
      }
      nodeMonitor.alerts = alerts
      for alert in alerts where nodeMonitor.postedAlerts.insert(alert).inserted {
        // The alert may come from a node of a later release, with a name that this release does not define.
        post(ClusterEvent.Name(rawValue: alert.name), alert.message, level: .error)
      }
      nodeMonitor.disks = (space, SystemClock.now)
      nodeMonitor.unmeasurable = unmeasurable
      nodeMonitor.isMeasuringDisks = false
    }
  }

  /// Notes for how long commits have waited without any progress, and posts the beginning and the end of a long wait.
  func noteWaitingCommits() {
    let vdl = volume.flatMap { !$0.isFenced && !$0.hasEnded && $0.statistics.waiters > 0 ? $0.vdl : nil }
    if vdl != nodeMonitor.stall?.vdl {
      if nodeMonitor.stall?.isPosted == true { post(.commitsContinue, "commits no longer wait for a write quorum") }
      nodeMonitor.stall = vdl.map { ($0, SystemClock.now, false) }
    }
    guard commitWaitSeconds != nil, nodeMonitor.stall?.isPosted == false else { return }
    nodeMonitor.stall?.isPosted = true
    post(.commitsWaiting, "commits are waiting for a write quorum; `borealis check` says what to do")
  }
  /// The time for which no commit has become durable although some are waiting; nil if that is less than 5 s.
  private var commitWaitSeconds: UInt64? {
    guard let stall = nodeMonitor.stall, stall.vdl == volume?.vdl else { return nil }
    let seconds = SystemClock.now.nanoseconds(since: stall.since) / 1_000_000_000
    return seconds >= 5 ? seconds : nil
  }

  /// Counts the copies that could store a commit now; nil unless this process has the volume open for writing.
  func redundancy(_ reports: [NodeReport]) -> ClusterStatus.Redundancy? {
    guard let volume, !volume.isFenced, !volume.hasEnded else { return nil }
    let writable = reports.filter { $0.statistics.map { !$0.isFull && !$0.isFailed } ?? false }
    let required = configuration.storage.replication.copies
    var result = ClusterStatus.Redundancy(requiredCopies: required, availableCopies: required, hasWriteQuorum: true)
    let requiredFull = configuration.storage.replication.kinds.count { $0 == .full }
    var wholeFull = requiredFull
    for group in volume.groups {
      let unfinished = Self.unfinishedCopies(in: group, requiredFull: requiredFull, reports)
      let full = group.rule.members.subtracting(unfinished).filter(group.members) { $0.kind == .full }
      wholeFull = min(wholeFull, Self.wholeCopies(among: full, of: group, reports))
      // The health check must not pass while a member lacks pages.
      if !unfinished.isEmpty { result.availableCopies = min(result.availableCopies, required - 1) }
      var (available, verified) = (MemberSet(rawValue: 0), MemberSet(rawValue: 0))
      for report in writable where report.segments[group.group] != nil {
        guard let index = group.index(of: report.place.node) else { continue }
        available.formUnion(MemberSet(member: index))
        // An unverified copy is not counted, but it still acknowledges commits.
        if report.statistics?.scrub?.isUnverified != true { verified.formUnion(MemberSet(member: index)) }
      }
      // A member that is still being hydrated is not in the quorum rule yet.
      result.availableCopies = min(result.availableCopies, verified.intersection(group.rule.members).count)
      if group.members.contains(where: { $0.kind == .tail }) {
        result.availableFullCopies = min(result.availableFullCopies ?? required, verified.intersection(full).count)
      }
      if !group.isCommitQuorum(available) { result.hasWriteQuorum = false }
    }
    (result.requiredFullCopies, result.wholeFullCopies) = (requiredFull, wholeFull)
    result.commitWaitSeconds = commitWaitSeconds
    result.criticalMachines = criticalMachines(reports, volume.groups, now: SystemClock.now)
    return result
  }

  /// Returns the members that serve no pages, however high their SCLs are, because they are still copying them.
  private static func unfinishedCopies(in group: GroupConfiguration, requiredFull: Int, _ reports: [NodeReport])
    -> MemberSet
  {
    let full = group.rule.members.filter(group.members) { $0.kind == .full }
    // If the absent full copies return, a promotion can end before the copying does. A node of an earlier release does
    // not report which groups it copies.
    let wasPromoted = !group.isPromoting && full.count > requiredFull
    return full.filter(group.members) { member in
      guard let copy = reports.first(where: { $0.place.node == member.node })?.statistics?.copy else { return false }
      return copy.incompleteGroups?.contains(group.group.value) ?? wasPromoted
    }.union(group.promotedMembers)
  }

  /// Counts the copies of a group that can serve every page, as far as their nodes know.
  private static func wholeCopies(among full: MemberSet, of group: GroupConfiguration, _ reports: [NodeReport]) -> Int {
    let best = reports.compactMap { $0.segments[group.group]?.scl }.max() ?? .zero
    return reports.count { report in
      guard let index = group.index(of: report.place.node), full.contains(MemberSet(member: index)),
        let statistics = report.statistics, statistics.scrub?.isUnverified != true,
        let segment = report.segments[group.group]
      else { return false }
      // The reports are not simultaneous, so under load a lag alone does not show that a copy is incomplete.
      let keepsUp = statistics.copy == nil && !statistics.isFull && !statistics.isFailed
      return keepsUp || best.value - segment.scl.value <= NodeMonitor.negligibleLag
    }
  }
}
