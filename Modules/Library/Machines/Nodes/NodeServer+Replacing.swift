import Borealis
import BorealisSystem
import BorealisTCP

// An empty machine that the others dial has lost its disk. It never answers under the old numbers: most machines have
// to grant it a new generation first, and as each grants one only once, no two disks ever get the same numbers.
extension NodeServer {
  func replaceLostDisk(knownTo others: [PeerID: Membership]) throws(MachinesError) {
    guard var roster = others.values.map(\.roster).filter({ $0.metadata != nil }).min(by: { $0.volume < $1.volume })
    else { return }
    let voters = others.filter { $0.value.roster.volume == roster.volume && !$0.value.isReplaced }
    for voter in voters.values { roster.merge(voter.roster) }
    guard options.replacesLostDisk else {
      throw MachinesError(
        .directory, "cluster '\(roster.cluster)' has had storage nodes here, and \(options.directory) is empty",
        advice: "mount their disk and start again; where it is lost, --replace makes new nodes, which copy their data")
    }
    let missing = roster.machines.indices.filter { i in
      roster.machines[i].zone == options.zone && !voters.values.contains { $0.machine == i }
    }
    let named = missing.first { (try? TCPAddress(roster.machines[$0].address)) == address }
    guard let machine = named ?? (missing.count == 1 ? missing.first : nil) else {
      let known = roster.machines.map { "\($0.address) in zone \($0.zone)" }.joined(separator: ", ")
      throw MachinesError(
        .invalidArgument, "it is not known which machine of '\(roster.cluster)' this one replaces: \(known)",
        advice: "give it the zone and the address of the lost one")
    }
    let needed = roster.machines.count / 2 + 1
    let shortage = MachinesError(
      .network, "waiting for \(needed) other machines, which have to agree to new nodes here")
    guard Set(voters.values.map(\.machine)).count >= needed else { throw shortage }
    let generation = roster.machines[machine].generation + 1
    let request = MachineRequest.grant(volume: roster.volume, machine: machine, generation: generation)
    let granted = voters.filter { peer, _ in
      let reply: MachineReply? = blocking { [desk] in await desk.call(peer, .machine, request) }
      return reply != nil && reply?.failure == nil
    }
    guard Set(granted.values.map(\.machine)).count >= needed else { throw shortage }
    roster.machines[machine].generation = generation
    try become(Membership(roster: roster, machine: machine, generation: generation))
  }
}

extension Roster {
  /// Gives a machine a generation above all that it was granted here before.
  mutating func grant(_ generation: Int, to machine: Int, of volume: String) throws(MachinesError) {
    var new = self
    guard volume == self.volume, machines.indices.contains(machine), generation > machines[machine].generation else {
      throw MachinesError(.taken, "generation \(generation) was granted before")
    }
    new.machines[machine].generation = generation
    guard new.isSound else { throw MachinesError(.invalidArgument, "the machine was replaced too often") }
    self = new
  }
}
