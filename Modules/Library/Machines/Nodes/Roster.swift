import Borealis

/// Which machines hold a volume's storage nodes.
///
/// Each of them keeps a copy, so their addresses are all that anybody
/// needs to find the volume.
///
/// The volume has a fixed number of places for nodes, each on one machine. A machine with a lost disk begins a new
/// generation, whose nodes have numbers that nobody had before: no node ever answers for what another has acknowledged.
struct Roster: Hashable, Sendable, Codable {
  struct Machine: Hashable, Sendable, Codable {
    /// Where the others dial it.
    var address: String
    var zone: String
    var places: [Int]
    var generation = 0
  }
  /// What all nodes are set to.
  struct Settings: Hashable, Sendable, Codable {
    var pageSize: Int
    var chunkSize: Int
    var logLimit: UInt64
    var indexMemory: Int
    var stagedLimit: Int
  }
  private static let (placesMax, generationsMax) = (256, 1 << 16)

  var cluster: String
  /// The volume's identity in hexadecimal.
  var volume: String
  var engine: String
  var policy: String
  /// The number of zones; a place is in the zone of its remainder by that.
  var zones: Int
  var settings: Settings
  var machines: [Machine]
  /// The text of the volume's metadata as it was created; nil until then.
  var metadata: String?

  var volumeID: VolumeID { VolumeID(UInt64(volume, radix: 16) ?? 0) }
  private var places: Int { machines.reduce(0) { $0 + $1.places.count } }
  /// Whether numbers can be made of it.
  var isSound: Bool {
    (1...Self.placesMax).contains(places) && (1...places).contains(zones) && UInt64(volume, radix: 16) != nil
      && machines.flatMap(\.places).sorted() == Array(0..<places)
      && machines.allSatisfy { (0..<Self.generationsMax).contains($0.generation) }
      && settings.pageSize.nonzeroBitCount == 1 && (512...65536).contains(settings.pageSize)
      && settings.chunkSize > 0 && settings.indexMemory >= 0 && settings.stagedLimit > 0
  }

  /// The nodes of a machine in a generation.
  func nodes(of machine: Int, generation: Int) -> [NodePlacement] {
    machines[machine].places.map {
      NodePlacement(node: NodeID(UInt32($0 + places * generation)), zone: ZoneID(UInt8($0 % zones)))
    }
  }
  /// The nodes of now, by place.
  var topology: [NodePlacement] {
    machines.indices.flatMap { nodes(of: $0, generation: machines[$0].generation) }
      .sorted { Int($0.node.value) % places < Int($1.node.value) % places }
  }
  /// The machine that has or had a node.
  func machine(of node: NodeID) -> Int { machines.firstIndex { $0.places.contains(Int(node.value) % places) } ?? 0 }
  var configuration: StorageNodeConfiguration {
    StorageNodeConfiguration(
      pageSize: settings.pageSize, chunkSize: settings.chunkSize, logLimit: settings.logLimit,
      indexMemory: settings.indexMemory, stagedLimit: settings.stagedLimit)
  }

  /// Takes in what another copy knows, where that is of the same volume.
  mutating func merge(_ other: Roster) {
    guard other.volume == volume, other.machines.count == machines.count, other.isSound else { return }
    metadata = metadata ?? other.metadata
    for i in machines.indices { machines[i].generation = max(machines[i].generation, other.machines[i].generation) }
  }
}

extension Roster {
  /// Spreads the nodes of a new volume over machines: zone by zone, and within a zone in turn.
  init(_ storage: Storage, over found: [(address: String, zone: String)]) throws(MachinesError) {
    let (policy, nodes) = (storage.replication, storage.nodes)
    var names = Set(found.map(\.zone)).sorted()
    // Zones that the cluster calls by the same names keep their order.
    if let own = storage.owner?.zones.prefix(names.count), own.sorted() == names { names = Array(own) }
    guard names.count == policy.zones else {
      throw MachinesError(
        .invalidArgument,
        "replication '\(policy.name)' needs \(policy.zones) zones, but the storage nodes are in \(names.count): "
          + found.map { "\($0.address) in \($0.zone)" }.joined(separator: ", "),
        advice: "pass the correct --zone to each `borealis node`, or choose another replication policy")
    }
    var machines = found.map { Machine(address: $0.address, zone: $0.zone, places: []) }
    for place in 0..<(policy.copies + storage.spares) {
      let zone = machines.indices.filter { machines[$0].zone == names[place % names.count] }
      machines[zone[place / names.count % zone.count]].places.append(place)
    }
    if let idle = machines.first(where: { $0.places.isEmpty }) {
      throw MachinesError(
        .invalidArgument, "zone \(idle.zone) has more machines than storage nodes, so \(idle.address) would be unused",
        advice: "omit that machine, or configure spare nodes")
    }
    self.init(
      cluster: storage.owner?.cluster ?? "", volume: hexadecimal(.random(in: 1...UInt64.max), digits: 16),
      engine: storage.owner?.engine ?? "", policy: policy.name, zones: policy.zones,
      settings: Settings(
        pageSize: nodes.pageSize, chunkSize: nodes.chunkSize, logLimit: nodes.logLimit, indexMemory: nodes.indexMemory,
        stagedLimit: nodes.stagedLimit), machines: machines)
  }
}
