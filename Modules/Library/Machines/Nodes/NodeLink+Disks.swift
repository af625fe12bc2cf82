import Borealis
import BorealisTCP

// Calculates disk space from the last report of each storage machine. This calculation is used once machines have been
// added or removed, after which the machines of a zone can hold different shares of the volume.
extension NodeLink {
  private static func report(of machine: Int, in roster: Roster, _ reports: [TCPAddress: Received]) -> MachineState? {
    reports.values.first {
      $0.state.membership?.machine == machine && $0.state.membership?.roster.volume == roster.volume
    }?
    .state
  }

  /// Describes the roster's current machines for the writer, which balances segments between them.
  static func machines(of roster: Roster, _ reports: [TCPAddress: Received]) -> [StorageMachine] {
    let largest = reports.values.lazy.flatMap(\.state.nodes).compactMap(\.running).flatMap(\.segments).map(\.usedBytes)
      .max()
    return roster.members.map { machine in
      let state = report(of: machine, in: roster, reports)
      let isFull = state?.nodes.contains { $0.running?.isFull == true } ?? true
      // Require free space for four times the largest segment, because several segments can be copied to one machine at
      // the same time. Storage that cannot be measured counts as free until a node finds it full.
      let isLargeEnough = state?.isUnmeasurable == true || (state?.freeBytes ?? 0) / 4 > largest ?? 0
      return StorageMachine(
        nodes: roster.nodes(of: machine), capacity: state?.totalBytes ?? 0,
        isDraining: roster.machines[machine].state == .draining, hasFreeSpace: !isFull && isLargeEnough)
    }
  }

  /// Returns the total and the free space for one copy of the volume, in the zone with the median free space.
  ///
  /// The median is used because a majority of the zones have at least that much free space.
  ///
  /// The space for one copy is the total size of a zone's disks, divided by the number of storage nodes that the zone
  /// had when the volume was created, because each of those nodes could hold one copy. The fraction that counts as free
  /// is that of the zone's fullest machine, because that machine is the first to reject writes.
  static func diskSpace(of roster: Roster, _ reports: [TCPAddress: Received]) -> (total: ByteCount, free: ByteCount)? {
    let serving = roster.members.filter { roster.machines[$0].state == nil }
    let zones = Dictionary(grouping: serving) { roster.machines[$0].zone }
    let shares = zones.compactMap { zone, machines -> (total: ByteCount, free: ByteCount)? in
      let disks = machines.compactMap { machine -> (total: Double, free: Double)? in
        guard let state = report(of: machine, in: roster, reports), let total = state.totalBytes, total > 0,
          let free = state.freeBytes
        else { return nil }
        return (Double(total), Double(min(free, total)))
      }
      guard let fraction = disks.map({ $0.free / $0.total }).min() else { return nil }
      let total = min(0x1p62, disks.map(\.total).reduce(0, +) / Double(roster.newPlaces(at: 0, in: zone).count))
      return (ByteCount(UInt64(total)), ByteCount(UInt64(total * fraction)))
    }.sorted { $0.free < $1.free }
    return shares.isEmpty ? nil : shares[(shares.count - 1) / 2]
  }
}
