public import Borealis
import BorealisGlobal
import BorealisSystem

// What a Region knows of its global database.
extension RegionHost {
  /// The global database as this Region sees it; what it says of others is a tenth of a second and a line old.
  public var status: GlobalStatus {
    let own = report
    var status = GlobalStatus(identifier: cluster.identifier, region: name)
    guard let record = own.record else {
      status.regions = [GlobalStatus.Region(name: name, address: own.address, state: .copying)]
      status.regions[0].trouble = own.trouble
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
      (region.trouble, region.lsn) = (other.trouble, other.position == nil ? nil : other.vdl)
      region.state =
        if member.name == record.primary {
          other.writer?.isAvailable == true ? .writing : .changing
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

  /// The secondaries that are heard and have had all pages, the most advanced one first.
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
  /// The Region that is wanted, or else the most advanced one.
  func successor(_ wanted: String?, _ record: GlobalRecord) throws(ManagementError) -> String {
    if let wanted { return wanted }
    guard let best = candidates(record).first else {
      throw ManagementError(.refused, "no secondary is heard that has all pages; `global status` shows how they are")
    }
    return best.name
  }

  /// What a failover to this Region loses, for people.
  func describeLoss(_ state: RegionState) throws(ManagementError) -> String {
    let (record, old) = (state.record, state.record.primary)
    guard !state.isPrimary else { throw ManagementError(.refused, "\(name) is the primary already") }
    guard let position = state.position else { throw ManagementError(.refused, "\(name) does not have all pages yet") }
    var sentences = [
      "Lost is what \(old) has committed after \(position.time > 0 ? utc(position.time) : "\(name) was copied")."
    ]
    if watch.member(old, of: record) != nil {
      sentences.append("\(old) is still heard: a switchover would lose nothing.")
    } else if let last = watch.last(old, of: record), last.report.record?.term == position.term {
      let seconds = SystemClock.now.nanoseconds(since: last.at) / 1_000_000_000
      let lacks = last.report.vdl > position.lsn ? "commits that \(name) lacks" : "nothing more"
      sentences.append("When it was last heard, \(seconds) s ago, it had \(lacks).")
    }
    let all = candidates(record)
    let silent = record.members.map(\.name).filter { other in other != old && report(of: other, record) == nil }
    if let best = all.first, (best.position.term, best.position.lsn) > (position.term, position.lsn) {
      sentences.append("\(best.name) has more of it.")
    } else if !silent.isEmpty {
      sentences.append("\(silent.joined(separator: ", ")) may have more of it, and cannot be asked.")
    } else if let bound = record.recoveryPoint, position.term == record.term,
      record.members.contains(where: { $0.name == name && $0.isCounted })
    {
      sentences.append("By the recovery point that is the acknowledged commits of \(bound / 1_000_000) ms at most.")
    }
    return sentences.joined(separator: " ")
  }
}
