import Borealis
import BorealisTCP

/// Gives a `StorageFleet`, the set of a volume's storage nodes, access to nodes that run on other machines.
///
/// All state comes from the reports that `link` has received from the storage machines.
struct LinkedNodes: RemoteNodes, ProcessReporting {
  let link: NodeLink
  private(set) var access: VolumeAccess

  init(_ link: NodeLink, _ roster: Roster, _ store: any MetadataStore) {
    self.link = link
    let settings = roster.settings
    access = VolumeAccess(
      volume: roster.volumeID, topology: roster.topology, transport: link.rpc.transport, metadataStore: store,
      limits: .init(pageSize: settings.pageSize, logBytes: settings.logLimit, stagedBytes: settings.stagedLimit))
    access.hasRemoteNodes = true
    access.changingTopology = { link.topology }
    access.zonesAreMachines = { link.roster.map { $0.members.count == $0.zones } ?? false }
    access.machines = { link.machines }
    access.whyDown = { link.whyDown($0) }
    access.lostNodes = { link.roster?.lostNodes ?? [] }
    access.freeBytes = { link.diskSpace?.free.value }
  }

  var diskSpace: (total: ByteCount, free: ByteCount)? { link.diskSpace }
  var alerts: [StorageAlert] { link.recentReports().values.flatMap { $0.state.alerts ?? [] } }
  var isOpen: Bool { !link.rpc.isClosed }
  func close() { link.rpc.close() }
  func failure(of node: NodeID) -> StorageBackendError? {
    link.whyDown(node).map { StorageBackendError(.cannotOpen, operation: "open", file: nil, detail: $0) }
  }
  func setRunning(_ isRunning: Bool, _ node: NodeID) throws(StorageBackendError) {
    guard let roster = link.roster, let address = link.address(ofMachine: roster.machine(of: node), in: roster) else {
      throw StorageBackendError(
        MachinesError(.network, "the machine of \(node) has not been reachable since this process started"))
    }
    do { try link.ask(address, .run(node: node.value, isRunning: isRunning)) } catch {
      throw StorageBackendError(error)
    }
  }
  func exclude(_ lost: [NodeID]) throws(VolumeError) {
    guard link.exclude(lost) else {
      throw VolumeError(
        .unavailable, operation: "open",
        detail: "no storage machine has recorded which nodes are lost",
        advice: "keep the lost nodes stopped, and repeat the command when the other machines run this release")
    }
  }
  func scrub(_ node: NodeID, starts: Bool) throws(StorageBackendError) -> ScrubReport? {
    guard let roster = link.roster, let address = link.address(ofMachine: roster.machine(of: node), in: roster) else {
      return nil
    }
    if let running = link.nodes()[node]?.running, running.scrub?.isUnverified == nil {
      throw StorageBackendError(
        MachinesError(.invalidArgument, "\(address) runs a release that cannot scrub on request; upgrade that machine"))
    }
    do { return try link.reply(of: address, to: .scrub(node: node.value, starts: starts)).scrub } catch {
      throw StorageBackendError(error)
    }
  }

  var processSummary: (formatLevel: Int, processes: [ProcessStatus], problems: [String]) {
    let nodes = link.processes
    let all = nodes + [KnownProcess("this process", "", peer: link.rpc.peer, link.rpc.processReport)]
    return (link.rpc.transport.formatLevel, nodes.map(\.status), all.flatMap { $0.problems(among: all) })
  }

  var reports: [NodeReport] {
    guard let roster = link.roster else { return [] }
    let nodes = link.nodes()
    let states = link.recentReports().values.map(\.state).filter { $0.membership?.roster.volume == roster.volume }
    return roster.topology.map { place in
      let (machine, running) = (roster.machines[roster.machine(of: place.node)], nodes[place.node]?.running)
      var segments: [ProtectionGroupID: SegmentStatus] = [:]
      for segment in running?.segments ?? [] {
        segments[ProtectionGroupID(segment.group)] = SegmentStatus(
          scl: LSN(segment.scl), gcPoint: .zero, knownVDL: .zero, minReadPoint: .zero, truncationEpoch: .zero,
          usedBytes: segment.usedBytes)
      }
      let statistics = running.map { running in
        var statistics = StorageNodeStatistics()
        (statistics.isFull, statistics.pageBytes) = (running.isFull, running.pageBytes)
        (statistics.damageFound, statistics.damageRepaired) = (running.damageFound, running.damageRepaired)
        (statistics.messagesMalformed, statistics.scrub) = (running.messagesMalformed ?? 0, running.scrub)
        statistics.copy = running.copy
        (statistics.diskBytes, statistics.uncoalescedBytes) = (running.diskBytes, running.uncoalescedBytes)
        (statistics.indexBytes, statistics.memoryLimitBytes) = (running.indexBytes, running.memoryLimitBytes)
        (statistics.flushes, statistics.flushNanoseconds) = (running.flushes ?? 0, running.flushNanoseconds ?? 0)
        return statistics
      }
      let state = states.first { $0.nodes.contains { $0.number == place.node.value } }
      var report = NodeReport(
        place: place, statistics: statistics, segments: segments, machine: (machine.address, machine.zone),
        disk: state?.freeBytes.map { ($0, state?.totalBytes, state?.sectorBytes) })
      report.isUnmeasurable = state?.isUnmeasurable == true
      return report
    }
  }
}

extension NodeLink {
  /// Tells the reachable machines that these nodes are lost, and returns whether one of them has stored that; blocks.
  func exclude(_ lost: [NodeID]) -> Bool {
    guard var roster else { return false }
    roster.add(lost: lost.map(\.value))
    var isStored = false
    for (address, report) in recentReports() where report.state.membership?.roster.volume == roster.volume {
      // One machine suffices, because the machines merge their rosters. One of an earlier release drops the list.
      let stored = (try? ask(address, .learn(roster)))?.membership?.roster.lostNodes
      if let stored, lost.allSatisfy(stored.contains) { isStored = true }
    }
    if isStored { adopt(roster) }
    return isStored
  }

  /// Returns why a node is unreachable or has failed, or nil if it is running or was stopped on request.
  fileprivate func whyDown(_ node: NodeID) -> String? {
    if let report = nodes()[node] { return report.trouble }
    guard let roster else { return nil }
    let machine = roster.machine(of: node)
    guard let address = address(ofMachine: machine, in: roster) else {
      return "\(roster.machines[machine].address): the machine does not respond"
    }
    guard let state = recentReports()[address]?.state else { return unreachableReason(of: address) }
    let what =
      state.membership == nil ? "restarted with an empty directory and has lost its data" : "has a different disk"
    return "\(address) \(what): mount its disk, or run `borealis machine replace` there"
  }
}
