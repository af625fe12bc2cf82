import Borealis
import BorealisSystem
import BorealisTCP

// Replaces the storage nodes of a machine that has lost its disk.
//
// Storage machines connect only to the addresses in their roster. A machine to which the others connect is therefore
// already in the roster, and if its directory is empty, it has lost its disk. It must not reuse its node IDs, because
// it no longer has the records that those nodes acknowledged. It gets new IDs with a new generation, which a majority
// of the machines must grant. Each machine grants a given generation only once, and any two majorities share a machine,
// so no two disks ever get the same node IDs.
extension NodeServer {
  func replaceLostDisk(knownTo others: [PeerID: Membership]) throws(MachinesError) {
    guard var roster = others.values.map(\.roster).filter({ $0.metadata != nil }).min(by: { $0.volume < $1.volume })
    else { return }
    let voters = others.filter { $0.value.roster.volume == roster.volume && !$0.value.isReplaced }
    for voter in voters.values { roster.merge(voter.roster) }
    guard options.replacesLostDisk else {
      throw MachinesError(
        .directory, "this machine held storage nodes of cluster '\(roster.cluster)', but \(options.directory) is empty",
        advice:
          "mount the disk and restart; if the disk is lost, `borealis machine replace` or --replace creates new nodes "
          + "and rebuilds their data")
    }
    let missing = roster.members.filter { i in
      roster.machines[i].zone == options.zone && !voters.values.contains { $0.machine == i }
    }
    let named = missing.first { (try? TCPAddress(roster.machines[$0].address)) == address }
    guard let machine = named ?? (missing.count == 1 ? missing.first : nil) else {
      let known = roster.machines.map { "\($0.address) in zone \($0.zone)" }.joined(separator: ", ")
      throw MachinesError(
        .invalidArgument, "cannot determine which machine of '\(roster.cluster)' this one replaces: \(known)",
        advice: "use the zone and the address of the lost machine")
    }
    try become(rpc.newGeneration(of: machine, in: roster, from: voters))
  }
}

extension RPCEndpoint {
  /// Asks the other machines to grant a machine its next generation, and returns the membership of its new disk.
  ///
  /// The call blocks, and can be repeated after a failure.
  func newGeneration(of machine: Int, in roster: Roster, from others: [PeerID: Membership]) throws(MachinesError)
    -> Membership
  {
    let voters = others.filter { roster.members.contains($0.value.machine) && !$0.value.isReplaced }
    let shortage = MachinesError(
      .network, "waiting for \(roster.majority) other machines to approve the replacement nodes")
    guard Set(voters.values.map(\.machine)).count >= roster.majority else { throw shortage }
    var (roster, granted) = (roster, Set<Int>())
    let generation = roster.machines[machine].generation + 1
    let request = MachineRequest.grant(volume: roster.volume, machine: machine, generation: generation)
    for (peer, voter) in voters {
      let reply: MachineReply? = blocking { [self] in await call(peer, .machine, request) }
      if let reply, reply.failure == nil { granted.insert(voter.machine) }
    }
    guard granted.count >= roster.majority else { throw shortage }
    roster.machines[machine].generation = generation
    let level = voters.values.map(\.format).max() ?? FormatLevel.first
    return Membership(format: level, roster: roster, machine: machine, generation: generation)
  }
}

extension Roster {
  /// Records a new generation for a machine, and throws unless it is higher than the one in this roster.
  mutating func grant(_ generation: Int, to machine: Int, of volume: String) throws(MachinesError) {
    var new = self
    guard volume == self.volume, machines.indices.contains(machine), generation > machines[machine].generation else {
      throw MachinesError(.taken, "generation \(generation) has already been granted")
    }
    new.machines[machine].generation = generation
    guard new.isValid else {
      throw MachinesError(.invalidArgument, "the machine has reached the maximum number of replacements")
    }
    self = new
  }
}
