/// Decides which machine should run the leader: one that can write, and that reaches the most machines.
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
    candidates = reports.filter { !$0.isStopping && $0.canWrite }.sorted {
      ($1.peers.count, $0.machine.name) < ($0.peers.count, $1.machine.name)
    }
    let zones: [String] = candidates.filter { $0.isOverloaded != true }.map(\.machine.zone)
    canReplaceSlowLeader = Set(zones).subtracting([machine.zone]).count >= 2
  }

  /// The number of machines that should try before this one, or nil if it cannot write.
  var rank: Int? {
    guard own?.canWrite != false else { return nil }
    if own?.isOverloaded == true, canReplaceSlowLeader { return candidates.count }
    return candidates.firstIndex { $0.machine == own?.machine } ?? 0
  }

  /// Whether a leader on this machine should let another machine take over.
  var shouldResign: Bool {
    guard let own, let best = candidates.first else { return false }
    // Overloaded machines miss each other's reports at random.
    return !own.canWrite || best.peers.count > own.peers.count && !candidates.contains { $0.isOverloaded == true }
  }
}
