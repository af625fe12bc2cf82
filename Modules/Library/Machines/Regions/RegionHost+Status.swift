public import Borealis
import BorealisGlobal
import BorealisSystem

// The status of the global database, and the choice of a new primary.
extension RegionHost {
  /// The global database as this Region sees it.
  ///
  /// The information about another Region is normally at most 100 ms plus the network latency old. A Region that has
  /// not reported for 3 seconds is shown as `silent`.
  public var status: GlobalStatus {
    let own = report
    var status = GlobalStatus(identifier: cluster.identifier, region: name)
    status.formatLevel = cluster.openedVolume?.metadata.formatLevel ?? rpc.transport.formatLevel
    let processes =
      [KnownProcess("region", name, peer: rpc.peer, own.process)]
      + watch.present.map { KnownProcess("region", $0.report.name, peer: $0.peer, $0.report.process) }
    func describe(_ region: inout GlobalStatus.Region, by report: RegionReport) {
      let process = KnownProcess("region", report.name, peer: rpc.peer, report.process)
      (region.release, region.highestFormatLevel) = (process.status.release, process.status.highestFormatLevel)
      let problems = [report.trouble].compactMap(\.self) + process.problems(among: processes)
      region.trouble = problems.isEmpty ? nil : problems.joined(separator: "; ")
    }
    guard let record = own.record else {
      status.regions = [GlobalStatus.Region(name: name, address: own.address, state: .copying)]
      describe(&status.regions[0], by: own)
      return status
    }
    let primary = report(of: record.primary, record).flatMap { $0.record?.term == record.term ? $0 : nil }
    (status.primary, status.generation) = (record.primary, record.term.generation)
    status.recoveryPointMilliseconds = record.recoveryPoint.map { $0 / 1_000_000 }
    status.areCommitsWaiting = primary?.areCommitsWaiting == true
    let members =
      record.members.filter { $0.name == record.primary } + record.members.filter { $0.name != record.primary }
    status.regions = members.map { member in
      var region = GlobalStatus.Region(name: member.name, address: member.address, state: .silent)
      let seen = primary?.secondaries[member.name]
      (region.lagMilliseconds, region.bytesSent) = (seen?.lagMilliseconds, seen?.bytesSent ?? 0)
      guard let other = report(of: member.name, record) else { return region }
      describe(&region, by: other)
      region.lsn = other.position == nil ? nil : other.vdl
      region.state =
        if member.name == record.primary {
          other.writer?.isAvailable == true ? .writing : other.isWaiting == true ? .waiting : .changing
        } else if other.position == nil {
          .copying
        } else if seen?.isConnected != true {
          .waiting
        } else if seen?.isComparing == true || other.position?.term != record.term {
          .comparing
        } else { .following }
      return region
    }
    return status
  }
  private func report(of member: String, _ record: GlobalRecord) -> RegionReport? {
    member == name ? report : watch.member(member, of: record)?.report
  }

  /// Returns the reachable secondaries that have completed their initial copy, the most up-to-date one first.
  private func candidates(_ record: GlobalRecord) -> [(name: String, position: GlobalPosition)] {
    let all = record.members.filter { $0.name != record.primary }.compactMap { member in
      report(of: member.name, record)?.position.map { (name: member.name, position: $0) }
    }
    return all.sorted {
      ($0.position.term, $0.position.lsn, $0.name == name ? 1 : 0) > (
        $1.position.term, $1.position.lsn, $1.name == name ? 1 : 0
      )
    }
  }
  /// Returns the requested Region, or else the most up-to-date secondary.
  func successor(_ wanted: String?, _ record: GlobalRecord) throws(ManagementError) -> String {
    if let wanted { return wanted }
    let (all, ahead) = (candidates(record), regionsAhead(in: record))
    guard let best = all.first(where: { ahead.contains($0.name) }) ?? all.first else {
      let advice: String = reasonForWaiting.map { ". \($0)" } ?? "; see `borealis global status`"
      throw ManagementError(.refused, "no reachable secondary has finished its initial copy" + advice)
    }
    return best.name
  }

  /// Describes for the operator which commits a failover to this Region would lose.
  func describeLoss(_ state: RegionState) throws(ManagementError) -> String {
    let (record, old) = (state.record, state.record.primary)
    guard let position = state.position else {
      throw ManagementError(.refused, "\(name) has not finished its initial copy")
    }
    if let loss = describeLossOfWaitingPrimary(state) { return loss }
    guard !state.isPrimary else { throw ManagementError(.refused, "\(name) is already the primary") }
    var sentences = [
      "A failover loses what \(old) committed after \(position.time > 0 ? utc(position.time) : "\(name) was copied")."
    ]
    if watch.member(old, of: record) != nil, reasonForWaiting == nil {
      sentences.append("\(old) is still reachable, so a switchover would lose nothing.")
    } else if let last = watch.last(old, of: record), last.report.record?.term == position.term {
      let seconds = SystemClock.now.nanoseconds(since: last.at) / 1_000_000_000
      let lacks = last.report.vdl > position.lsn ? "commits that \(name) lacks" : "no further commits"
      sentences.append("At its last report, \(seconds) s ago, \(old) had \(lacks).")
    }
    let all = candidates(record)
    let silent = record.members.map(\.name).filter { other in other != old && report(of: other, record) == nil }
    if let best = all.first, (best.position.term, best.position.lsn) > (position.term, position.lsn) {
      sentences.append("\(best.name) is more up to date.")
    } else if !silent.isEmpty {
      sentences.append("\(silent.joined(separator: ", ")) may be more up to date, but cannot be reached.")
    } else if let bound = record.recoveryPoint, position.term == record.term,
      record.members.contains(where: { $0.name == name && $0.isCounted })
    {
      sentences.append("The recovery point limits the loss to \(bound / 1_000_000) ms of acknowledged commits.")
    }
    return sentences.joined(separator: " ")
  }
}
