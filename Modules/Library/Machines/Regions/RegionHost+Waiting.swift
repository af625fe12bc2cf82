import Borealis
import BorealisGlobal
import BorealisSystem

// A primary Region that accepts no writes, because it has not reached its secondaries since it started or is behind one
// of them. A failover to that Region itself lets it write in both cases.
extension RegionHost {
  /// Why the primary Region waits and how to end that, or nil if it is unreachable or does not wait.
  ///
  /// The text is sent to clients before they authenticate, so it must contain no secrets.
  package var reasonForWaiting: String? {
    let found: RegionReport? = record?.primary == name ? report : primary?.report
    return found?.isWaiting == true ? found?.trouble : nil
  }
  /// The Regions that were ahead of the primary at its last report.
  func regionsAhead(in record: GlobalRecord) -> [String] {
    let found: RegionReport? = record.primary == name ? report : watch.last(record.primary, of: record)?.report
    return found?.record?.term == record.term ? found?.ahead ?? [] : []
  }

  /// The problem of a primary that has not reached all other Regions since it started.
  func unconfirmedMessage(_ view: Replicator.View) -> String {
    let missing: String = view.secondaries.filter { !$0.value.isChecked }.keys.sorted().joined(separator: ", ")
    let problem: String =
      "Region \(name) has not reached \(missing.isEmpty ? "its secondaries" : missing) since it started, so it may "
      + "have been replaced or may lack commits"
    guard options.waitsForSecondary else { return problem + "; it accepts writes, which are lost in that case" }
    return problem + ", and accepts no writes. To accept them without waiting, \(failoverAdvice(to: name))"
  }
  /// The problem of a primary that has lost commits, or nil if no secondary is known to have any.
  func behindMessage(_ state: RegionState?) -> String? {
    guard let latest = state?.deliveries?.ahead.max(by: { $0.position.lsn < $1.position.lsn }) else { return nil }
    let time: String = latest.position.time > 0 ? " up to \(utc(latest.position.time))" : ""
    return "Region \(name) has returned with older data: \(latest.region) has commits\(time) that it lacks, so it "
      + "accepts no writes. To keep the data of \(latest.region), \(failoverAdvice(to: latest.region)). To keep that "
      + "of \(name), \(failoverAdvice(to: name)). The Region that gives way first saves its data in a snapshot"
  }
  private func failoverAdvice(to region: String) -> String {
    if options.isManaged {
      return "call FailoverGlobalCluster with AllowDataLoss and the cluster in \(region) as target"
    }
    guard options.directory != nil else { return "call `failover(to: \"\(region)\", allowingLoss: true)`" }
    return "run `borealis global failover DIRECTORY \(region) --allow-data-loss`"
  }

  /// Describes what a failover to this Region loses if the primary waits, and returns nil if that changes nothing.
  func describeLossOfWaitingPrimary(_ state: RegionState) -> String? {
    let (old, ahead): (String, [String]) = (state.record.primary, regionsAhead(in: state.record))
    let (names, saved): (String, String) = (ahead.joined(separator: ", "), "and remain only in a snapshot there.")
    if ahead.contains(name) {
      return "Any commits that \(old) has made since it returned with older data leave the database, \(saved)"
    }
    if !ahead.isEmpty { return "The commits of \(names) that \(name) lacks leave the database, \(saved)" }
    guard state.isPrimary, reasonForWaiting != nil else { return nil }
    return "If another Region has become the primary or has later commits, what \(name) commits from now on conflicts "
      + "with that, and one of the two histories remains only in a snapshot."
  }
}
