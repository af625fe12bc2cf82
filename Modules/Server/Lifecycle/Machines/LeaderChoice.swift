/// Decides which machine should run the leader: one that can write, has the right time, reaches the most machines
/// and sees the backup destination, in this order.
///
/// The lease keeps a second leader from changing anything, so machines that disagree only lose time.
struct LeaderChoice {
  /// Whether the machines of two other zones can write and have enough CPU time.
  let canReplaceSlowLeader: Bool
  private let own: MachineReport?
  /// The reports of the machines that can start a leader, the most suitable first.
  private let candidates: [MachineReport]

  init(on machine: MachineIdentity.Member, among reports: [MachineReport]) {
    own = reports.first { $0.machine == machine }
    let deviating: Set<String> = MachineComparison(reports).deviatingMachines
    func order(_ one: MachineReport) -> (Int, Int, Int, Int, String) {
      (
        one.hasWrongClock ? 1 : 0, -one.peers.count, one.access().isUsable ? 0 : 1,
        deviating.contains(one.machine.name) ? 1 : 0, one.machine.name
      )
    }
    candidates = reports.filter { !$0.isStopping && $0.canWrite }.sorted { order($0) < order($1) }
    let zones: [String] = candidates.filter { $0.isOverloaded != true }.map(\.machine.zone)
    canReplaceSlowLeader = Set(zones).subtracting([machine.zone]).count >= 2
  }

  /// The number of machines that should try before this one, or nil if it cannot write.
  var rank: Int? {
    guard own?.canWrite != false else { return nil }
    if own?.hasWrongClock == true { return candidates.count + 1 }
    if own?.isOverloaded == true, canReplaceSlowLeader { return candidates.count }
    return candidates.firstIndex { $0.machine == own?.machine } ?? 0
  }

  /// Whether a leader on this machine should let another machine take over.
  var shouldResign: Bool {
    guard let own, let best = candidates.first else { return false }
    if !own.canWrite || own.hasWrongClock && !best.hasWrongClock { return true }
    // Overloaded machines miss each other's reports at random, and let the others lead.
    guard !candidates.contains(where: { $0.isOverloaded == true }) else { return false }
    return best.peers.count > own.peers.count || own.access() == .lost && best.access() == .steady
  }
}
