import Borealis

/// The list of machines that hold a volume's storage nodes.
///
/// Every machine stores a copy, so the addresses of the machines are sufficient to find the volume.
///
/// Each node occupies a numbered *place* on one machine. A machine whose disk is lost starts a new *generation*. A
/// node's ID is derived from its place and generation and is never reused, so a new node is never mistaken for its
/// predecessor, whose acknowledged records were lost with the disk.
///
/// The *founders* are the machines on which the volume was created. From format level 2 on, more machines can be
/// appended, and any machine can be drained and removed. An entry is never deleted, so its index is permanent, and
/// copies of the roster can be merged entry by entry.
struct Roster: Hashable, Sendable, Codable {
  struct Machine: Hashable, Sendable, Codable {
    enum State: String, Sendable, Codable {
      /// A new machine has requested this index, but a majority may not have accepted the request.
      case reserved
      case draining, removed
    }
    /// The address at which other processes connect to the machine.
    var address: String
    var zone: String
    var places: [Int]
    var generation = 0
    /// The name of an added machine.
    var name: String?
    /// Nil for a machine in service.
    var state: State?
    /// The number of changes of `state`.
    var revision: Int?
    /// The random number with which an added machine reserved its index; nil for a founder.
    var claim: UInt32?

    /// Whether its nodes belong to the volume.
    var isMember: Bool { state == nil || state == .draining }
    /// The precedence in a merge: a removal wins, or else the higher revision, or else the draining version.
    ///
    /// Two reservations of one index have the same rank, so a copy of the roster keeps the one that it received first.
    /// At most one of them can therefore reach a majority. That one then gets a higher revision, and replaces the
    /// other.
    fileprivate var rank: (Int, Int, Int) { (state == .removed ? 1 : 0, revision ?? 0, state == .draining ? 1 : 0) }
  }
  /// The client addresses of the etcd members; the roster has them only once a member has moved to another machine.
  struct Etcd: Hashable, Sendable, Codable {
    var endpoints: [String]
    var revision: Int
  }
  /// The settings that all storage nodes share.
  struct Settings: Hashable, Sendable, Codable {
    var pageSize: Int
    var chunkSize: Int
    var logLimit: UInt64
    var indexMemory: Int
    var stagedLimit: Int
  }
  private static let (placesMax, generationsMax) = (256, 1 << 16)
  /// The numbering of added machines: the places of the machine at index `i` begin at `1000 + 10 * i`, and a node's ID
  /// is `place + 10_000 * generation`.
  private static let (firstAdded, placesOfAdded, addedGeneration, machinesMax) = (1000, 10, 10_000, 900)
  /// The format level from which machines can be added and removed.
  static let changeLevel = 2

  var cluster: String
  /// The volume's identity in hexadecimal.
  var volume: String
  var engine: String
  var policy: String
  /// The number of zones; a founder's place `p` is in zone `p % zones`.
  var zones: Int
  var settings: Settings
  var machines: [Machine]
  /// The text of the `VolumeMetadata` at the volume's creation; nil until the creation is complete.
  var metadata: String?
  var etcd: Etcd?
  /// The keys of an encrypted volume in the order of their rotations; nil if it is not encrypted.
  var keys: [VolumeKey]?
  /// The IDs of the nodes that an operator has declared lost, in ascending order; nil if there are none.
  var lost: [UInt32]?
  /// The `NamedBackend` of all nodes, which never changes; nil if they use files.
  var backend: String?

  var lostNodes: [NodeID] { (lost ?? []).map { NodeID($0) } }
  var volumeID: VolumeID { VolumeID(UInt64(volume, radix: 16) ?? 0) }
  private var founders: ArraySlice<Machine> { machines.prefix { $0.claim == nil } }
  private var places: Int { founders.reduce(0) { $0 + $1.places.count } }
  /// The indices of the machines whose nodes belong to the volume.
  var members: [Int] { machines.indices.filter { machines[$0].isMember } }
  /// The number of members that must approve a new machine or a new generation.
  var majority: Int { members.count / 2 + 1 }
  /// Whether the roster requires the format level `changeLevel`, because it has changed or lists encryption keys.
  var needsChangeLevel: Bool { hasChanged || keys != nil }
  /// Whether a machine or an etcd member was added, drained or removed.
  var hasChanged: Bool { etcd != nil || machines.contains { $0.claim != nil || $0.revision != nil } }
  /// Whether all fields are in range, so that unique node IDs and a valid node configuration can be derived.
  var isValid: Bool {
    let (founders, places) = (founders, places)
    let added = machines.indices.dropFirst(founders.count)
    return (1...Self.placesMax).contains(places) && (1...places).contains(zones) && UInt64(volume, radix: 16) != nil
      && founders.flatMap(\.places).sorted() == Array(0..<places) && machines.count <= Self.machinesMax
      && machines.allSatisfy { (0..<Self.generationsMax).contains($0.generation) }
      && (added.isEmpty || founders.allSatisfy { places * ($0.generation + 1) <= Self.firstAdded })
      && added.allSatisfy { machines[$0].places == newPlaces(at: $0, in: machines[$0].zone) }
      && machines.allSatisfy { !$0.places.isEmpty && (0..<1 << 30).contains($0.revision ?? 0) }
      && settings.pageSize.nonzeroBitCount == 1 && (512...65536).contains(settings.pageSize)
      && settings.chunkSize > 0 && settings.indexMemory >= 0 && settings.stagedLimit > 0
  }

  /// Returns the places of an added machine: as many as the founders in its zone have together, but at most ten.
  func newPlaces(at index: Int, in zone: String) -> [Int] {
    let count = founders.filter { $0.zone == zone }.reduce(0) { $0 + $1.places.count }
    return (0..<min(count, Self.placesOfAdded)).map { Self.firstAdded + Self.placesOfAdded * index + $0 }
  }
  /// The nodes of a machine in a generation.
  func nodes(of machine: Int, generation: Int) -> [NodePlacement] {
    let (entry, isAdded) = (machines[machine], machine >= founders.count)
    let step = isAdded ? Self.addedGeneration : places
    let zonePlace = isAdded ? founders.first { $0.zone == entry.zone }?.places.first : nil
    return entry.places.map {
      NodePlacement(node: NodeID(UInt32($0 + step * generation)), zone: ZoneID(UInt8((zonePlace ?? $0) % zones)))
    }
  }
  /// The nodes that a machine has now.
  func nodes(of machine: Int) -> [NodePlacement] { nodes(of: machine, generation: machines[machine].generation) }
  /// The current nodes of all members, sorted by place.
  var topology: [NodePlacement] {
    members.flatMap { zip(machines[$0].places, nodes(of: $0)) }.sorted { $0.0 < $1.0 }.map(\.1)
  }
  /// The machine that has or had a node.
  func machine(of node: NodeID) -> Int {
    let isAdded = machines.count > founders.count && node.value >= Self.firstAdded
    let place = Int(node.value) % (isAdded ? Self.addedGeneration : places)
    return machines.firstIndex { $0.places.contains(place) } ?? 0
  }
  var configuration: StorageNodeConfiguration {
    StorageNodeConfiguration(
      pageSize: settings.pageSize, chunkSize: settings.chunkSize, logLimit: settings.logLimit,
      indexMemory: settings.indexMemory, stagedLimit: settings.stagedLimit)
  }

  /// Merges another copy of the roster, unless it is invalid or belongs to a different volume.
  mutating func merge(_ other: Roster) {
    guard other.volume == volume, other.founders.count == founders.count, other.isValid else { return }
    metadata = metadata ?? other.metadata
    merge(keys: other.keys)
    add(lost: other.lost ?? [])
    if let theirs = other.etcd,
      (theirs.revision, "\(theirs.endpoints)") > (etcd?.revision ?? 0, "\(etcd?.endpoints ?? [])")
    {
      etcd = theirs
    }
    for (i, theirs) in zip(machines.indices, other.machines) {
      let generation = max(machines[i].generation, theirs.generation)
      if theirs.rank > machines[i].rank { machines[i] = theirs }
      machines[i].generation = generation
    }
    machines += other.machines.dropFirst(machines.count)
  }
  mutating func add(lost nodes: [UInt32]) {
    if !nodes.isEmpty { lost = Set(nodes + (lost ?? [])).sorted() }
  }
  /// Changes the state of a machine, so that the change wins over every version that this copy has seen.
  mutating func set(_ state: Machine.State?, of machine: Int) {
    machines[machine].state = state
    machines[machine].revision = (machines[machine].revision ?? 0) + 1
  }
}

extension Roster {
  /// Distributes the nodes of a new volume round-robin over the zones, and over the machines within each zone.
  init(_ storage: Storage, over found: [(address: String, zone: String)]) throws(MachinesError) {
    let (policy, nodes) = (storage.replication, storage.nodes)
    var names = Set(found.map(\.zone)).sorted()
    // If the cluster's configuration has the same zone names, keep its order.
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
        stagedLimit: nodes.stagedLimit), machines: machines, backend: storage.remoteBackend)
  }
}
