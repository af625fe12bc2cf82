import Borealis
import BorealisSystem
import BorealisTCP

// Finds an existing volume on the storage machines, or assigns a new one to empty machines. All calls block.
extension NodeLink {
  /// Two durations in milliseconds: the timeout for finding the volume, and the shorter time to wait for the other
  /// machines after one has reported the volume.
  private static let (timeoutMilliseconds, gracePeriod): (UInt64, UInt64) = (20_000, 1000)
  /// The longest time for which a writer appears connected after its machine has failed, in milliseconds.
  private static let writerMilliseconds: UInt64 = 7500

  /// Finds the volume, or assigns a new one if all machines are empty, and returns its storage nodes.
  ///
  /// - Parameters:
  ///   - store: The store of the volume's metadata. Missing metadata is restored from the machines.
  ///   - mayCreate: Whether a new volume may be assigned to empty machines.
  ///   - isOnlyReading: Whether the process never runs the writer.
  func open(_ storage: Storage, _ store: any MetadataStore, mayCreate: Bool, isOnlyReading: Bool = false)
    throws(MachinesError) -> StorageFleet
  {
    let roster = try find(storage, store, mayCreate: mayCreate)
    let engine = storage.owner?.engine ?? ""
    let policy = storage.replication.resolved { roster.policy }
    guard roster.policy == policy.name, engine.isEmpty || roster.engine.isEmpty || roster.engine == engine
    else {
      throw MachinesError(
        .invalidArgument,
        "the storage nodes hold cluster '\(roster.cluster)' with engine \(roster.engine) and replication \(roster.policy)",
        advice: "use the same engine and replication policy")
    }
    guard storage.remoteBackend ?? roster.backend == roster.backend else {
      throw MachinesError(
        .invalidArgument, "the volume was not created with this storage backend", advice: "omit the setting backend")
    }
    adopt(roster)
    try checkKey(of: storage, against: roster, isOnlyReading: isOnlyReading)
    let nodes = LinkedNodes(self, roster, NodeBackedMetadataStore(store, link: self))
    return StorageFleet(nodes, configuration: roster.configuration)
  }

  /// Waits until no writer or host is connected to the machines.
  ///
  /// - Throws: `.taken` if one stays connected, which means that its process is still running.
  func waitForEndOfWriter() throws(MachinesError) {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.writerMilliseconds)
    while recentReports().values.contains(where: { $0.state.hasWriter || !$0.state.hosts.isEmpty }) {
      guard SystemClock.now < deadline else {
        throw MachinesError(
          .taken, "another process runs the cluster on \(addresses.map(\.description).joined(separator: ", "))",
          advice: "stop that process first")
      }
      ThreadSignal().wait(milliseconds: 50)
    }
  }

  private func find(_ storage: Storage, _ store: any MetadataStore, mayCreate: Bool) throws(MachinesError) -> Roster {
    let begin = SystemClock.now
    while true {
      let (reports, waited) = (recentReports(), SystemClock.now.nanoseconds(since: begin) / 1_000_000)
      let (silent, known) = (addresses.filter { reports[$0] == nil }, try commonRoster(reports))
      let errors = silent.compactMap(rpc.transport.connectionError)
      if let known, known.metadata != nil {
        if errors.count == silent.count || waited >= Self.gracePeriod { return known }
      } else if silent.isEmpty, mayCreate {
        return try prepare(storage, store, reports)
      } else if silent.isEmpty, waited >= Self.gracePeriod {
        throw MachinesError(
          .invalidArgument, "the storage nodes hold no volume",
          advice:
            "for a new cluster, start a host first; otherwise mount the nodes' disks, or run `borealis restore --nodes` if the disks are lost"
        )
      }
      let isRefused = waited >= Self.gracePeriod && errors.contains { $0.code == .refused }
      guard waited < Self.timeoutMilliseconds, !isRefused, !rpc.isClosed else {
        throw MachinesError(
          .network,
          "\(reports.count) of \(addresses.count) machines with storage nodes are reachable"
            + (reports.isEmpty ? "" : ", but creating a volume needs all of them") + ": "
            + silent.map(unreachableReason).joined(separator: "; "),
          advice: isRefused ? nil : "start `borealis node` on the unreachable machines")
      }
      ThreadSignal().wait(milliseconds: 10)
    }
  }
  /// Returns the merged rosters of the machines, or nil if all machines are empty.
  private func commonRoster(_ reports: [TCPAddress: Received]) throws(MachinesError) -> Roster? {
    let members = addresses.compactMap { address in reports[address]?.state.membership.map { (address, $0.roster) } }
    guard var roster = members.first?.1 else { return nil }
    for (address, other) in members {
      guard other.volume == roster.volume else {
        throw MachinesError(
          .invalidArgument, "\(members[0].0) and \(address) hold different volumes",
          advice: "list only the machines of one cluster")
      }
      roster.merge(other)
    }
    // Once machines have been added or removed, the caller's list may be outdated, so its length is not checked.
    guard roster.hasChanged || roster.machines.count == addresses.count else {
      throw MachinesError(
        .invalidArgument, "the volume is on \(roster.machines.map(\.address).joined(separator: ", "))",
        advice: "list all of these machines")
    }
    return roster
  }

  /// Assigns the nodes of a new volume to the empty machines.
  ///
  /// Concurrent callers agree on one roster, because they all visit the machines in the same order and adopt the roster
  /// that the first machine has stored.
  private func prepare(_ storage: Storage, _ store: any MetadataStore, _ reports: [TCPAddress: Received])
    throws(MachinesError) -> Roster
  {
    // In a new deployment, etcd starts at the same time as this process, and fails requests until it has a leader.
    let deadline = SystemClock.now.advanced(byMilliseconds: 20_000)
    while SystemClock.now < deadline, !rpc.isClosed, case .failure = Result(catching: { try store.load() }) {
      ThreadSignal().wait(milliseconds: 200)
    }
    let stored: VolumeMetadata?
    do { stored = try store.load() } catch {
      throw MachinesError(.network, error.detail, advice: error.advice ?? "creating a volume needs the metadata store")
    }
    // Another host may just have created the volume. That host assigns nodes to the machines before it writes the
    // metadata. Read the machines' reports again, because `reports` may predate that assignment. Empty machines
    // together with stored metadata would wrongly suggest that the machines have lost the volume.
    let begun = try commonRoster(self.recentReports())
    if let stored, !stored.isBeingCreated, stored.volume != begun?.volumeID {
      throw MachinesError(
        .directory, "the cluster already has a volume, but its storage nodes are empty",
        advice: "mount their disks; if the disks are lost, restore the cluster from its backup")
    }
    guard storage.remoteBackend == nil || commonFormatLevel >= NamedBackend.formatLevel else {
      throw MachinesError(
        .invalidArgument, "a machine's release cannot use a custom storage backend", advice: "upgrade all machines")
    }
    let ordered = addresses.sorted { $0.description < $1.description }
    let zones = ordered.map { ($0.description, reports[$0]?.state.zone ?? "") }
    var roster = if let begun { begun } else { try Roster(storage, over: zones) }
    if begun == nil { roster.keys = try keysOfNewVolume(storage) }
    let proposed = begun == nil ? roster.volume : nil
    for (machine, address) in ordered.enumerated() {
      guard let membership = try ask(address, .assign(roster, machine: machine)).membership,
        membership.machine == machine, machine == 0 || membership.roster.volume == roster.volume
      else {
        throw MachinesError(
          .taken, "another process assigned different storage nodes to \(address)",
          advice: "use the same node addresses on all hosts")
      }
      roster = membership.roster
      if roster.metadata != nil { break }
    }
    // A new volume starts at the highest format level that all its machines support, and that its service allows.
    let level: Int = min(commonFormatLevel, storage.volume.formatLevel)
    if roster.volume == proposed, level > FormatLevel.first { try raiseFormatLevel(of: roster.volume, to: level) }
    return roster
  }
}
