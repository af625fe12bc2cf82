import Borealis

/// Finds the machines whose wall clocks are ahead of this machine's, from the times in their reports.
///
/// A report can only be delayed, so its time is a lower bound of the sender's clock. A slow machine or network thus
/// never appears as a difference. A clock that is behind is found by its own machine, for which the others are ahead.
struct MachineClocks {
  /// The difference in seconds that is reported; it must fall to half of that to end.
  static let tolerance: Int = 2
  /// For how long a difference is kept although the reports, which may be late, no longer prove it.
  private static let memory: Duration = .seconds(3)

  private var ahead: [String: (seconds: Int, provenAt: ContinuousClock.Instant)] = [:]

  /// Returns the value of `MachineFacts.clocksAhead`; `own` must be read after the lower bounds in `others`.
  mutating func update(others: [String: UInt64], own: UInt64, now: ContinuousClock.Instant) -> [String: Int] {
    for (name, time) in others where time > own {
      let seconds: Double = Double(time - own) / 1e9
      guard seconds >= Double(Self.tolerance) / (ahead[name] == nil ? 1 : 2) else { continue }
      ahead[name] = (Int(seconds.rounded()), now)
    }
    ahead = ahead.filter { now - $0.value.provenAt < Self.memory }
    return ahead.mapValues(\.seconds)
  }

  /// Returns by how many seconds one machine's clock is ahead of another's, or nil if no difference is known.
  static func lead(of one: MachineReport, over other: MachineReport) -> Int? {
    other.facts?.clocksAhead[one.machine.name] ?? one.facts?.clocksAhead[other.machine.name].map { -$0 }
  }
  /// Returns whether a machine's clock differs from one with which more machines, and most of all, agree.
  ///
  /// No clock is contradicted if there are only two, or if all differ.
  static func isContradicted(_ own: MachineReport, among reports: [MachineReport]) -> Bool {
    let all: [MachineReport] = reports.filter { $0.facts != nil }
    func support(_ one: MachineReport) -> Int {
      all.count {
        $0.peers.contains(one.machine.address) && one.peers.contains($0.machine.address)
          && lead(of: one, over: $0) == nil
      }
    }
    return all.contains { lead(of: own, over: $0) != nil && support($0) > max(support(own), all.count / 2) }
  }

  /// Returns the latest time that this process's clock and most of the machines' clocks have reached.
  ///
  /// `machines` has nil for a machine that does not report its time, which is assumed to agree.
  static func agreedTime(machines: [UInt64?], own: UInt64) -> UInt64? {
    let times: [UInt64] = machines.map { $0 ?? own }.sorted(by: >)
    return times.count < 2 ? nil : min(own, times[times.count / 2])
  }
}

extension Supervisor {
  /// The time by which retention periods end, or nil if nothing may expire now.
  ///
  /// On several machines it comes from their latest reports, so it is right even before a jump has been noticed.
  /// `ExpiryClock` covers a jump of all clocks together, which the comparison cannot find.
  var retentionTime: UInt64? {
    guard platform.plantedBug != .trustOwnClock else { return platform.wallClock }
    guard let own: UInt64 = expiryClock.lastTime.map({ min($0, platform.wallClock) }) else { return nil }
    guard let fleet = store.fleet else { return own }
    let recent: [MachineReports.Received] = fleet.reports.recent()
    guard !recent.contains(where: { $0.report.machine.name == fleet.ownName && $0.report.hasWrongClock }) else {
      return nil
    }
    return MachineClocks.agreedTime(machines: recent.map(\.wallClock), own: own)
  }
}

extension LifecycleService {
  /// The time by which retention periods end, or nil if nothing may expire now.
  package var retentionTime: UInt64? { supervisor.retentionTime }
}
