import BorealisCore
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire
import Synchronization

// A node that an operator has declared lost never starts again. The declaration is stored in the volume's metadata. In
// addition, the other nodes record a disk identity for the node that no disk has, so the declaration is stored with the
// data on every backend, and earlier releases obey it too. Each kind of record is restored from the other.
extension StorageFleet {
  /// Lets the volume continue without nodes whose data is permanently lost; blocks, and fences the writer.
  ///
  /// The declaration cannot be undone. It is therefore stored only after a recovery has copied every acknowledged
  /// commit to a write quorum of other nodes. The call can be repeated after an interruption.
  ///
  /// - Parameters:
  ///   - hostsStore: The metadata store of the hosts, if the fleet has another. It is used only while it is reachable.
  ///   - timeoutMilliseconds: The time for which the call waits while no node receives data.
  ///   - onProgress: Receives the nodes that are fetching data, about once a second.
  /// - Returns: The lowest number of copies that a group has on running nodes.
  package func declareLost(
    _ lost: [NodeID], policy: any ReplicationPolicy, isRegion: Bool = false, hostsStore: (any MetadataStore)? = nil,
    timeoutMilliseconds: UInt64 = 30_000,
    onProgress: @escaping ([(node: NodeID, copy: CopyProgress)]) -> Void = { _ in }
  ) throws(VolumeError) -> Int {
    let access = access
    let known = access.topology.map(\.node)
    // The nodes of a replaced disk have left the topology, but can still be members. Their successors have higher IDs.
    for node in lost where known.allSatisfy({ $0 < node }) {
      throw VolumeError(.notFound, operation: "open", detail: "the volume has no storage node \(node)")
    }
    let hostsRecord = (try? hostsStore?.load()).flatMap { $0.volume == volume ? $0 : nil }
    if let earlier = hostsRecord?.lostNodes, !earlier.allSatisfy(access.lostNodes().contains) { try record(earlier) }
    var options = VolumeOptions()
    options.policy = policy
    var last: [[UInt64]] = []
    let declaration = LossDeclaration(nodes: lost) { lost throws(VolumeError) in
      try self.checkAreDown(lost)
      try self.record(lost)
      // If this fails, the next host that opens the volume copies the list from the storage machines.
      if hostsRecord != nil { _ = try? hostsStore?.change(.exclude(lost)) }
    } isCopying: {
      let copies = self.reports(on: []).compactMap { report in report.statistics?.copy.map { (report.place.node, $0) } }
      let amounts = copies.map { [$0.1.copiedBytes, $0.1.remainingBytes] }
      defer { last = amounts }
      // A node has no estimate before its first measurement.
      let measured = copies.filter { $0.1.copiedBytes > 0 }
      if !measured.isEmpty { onProgress(measured) }
      return amounts != last
    }
    try checkAreDown(lost)
    let groups = try Volume.rebuild(
      on: access, options: options, for: declaration, isRegion: isRegion, timeoutMilliseconds: timeoutMilliseconds)
    return groups.map { group in
      group.rule.members.filter(group.members) { access.transport.isListening(.node($0.node)) }.count
    }.min() ?? 0
  }

  private func checkAreDown(_ lost: [NodeID]) throws(VolumeError) {
    let access = access
    for node in lost where access.transport.isListening(.node(node)) && !access.lostNodes().contains(node) {
      throw .stillRunning(node)
    }
  }

  /// Stores a declaration in the metadata, and on the nodes or their machines.
  ///
  /// A node answers a recovery only when its journal is durable, so each node that stores a later configuration or
  /// truncation list has the declaration too.
  private func record(_ lost: [NodeID]) throws(VolumeError) {
    do throws(MetadataStoreError) {
      _ = try metadataStore.change(.exclude(lost))
    } catch {
      // With a store that cannot list lost nodes, the records of the nodes have to suffice.
      guard error.code == .unsupported else {
        throw VolumeError(
          .unavailable, operation: "open", detail: "the declaration could not be stored: \(error)",
          advice: error.advice ?? "make the volume's metadata writable, and repeat the command")
      }
    }
    if let remote { try remote.exclude(lost) } else { exclude(lost) }
  }

  /// Stops those of the nodes that belong to this process, and prevents them from starting again.
  package func exclude(_ lost: [NodeID]) {
    for node in placements.map(\.node) where lost.contains(node) && (!lostNodes.contains(node) || host(node) != nil) {
      knownDisks.withLock { known in
        known = (known.filter { $0.node != node } + [.lost(node)]).sorted { $0.node < $1.node }
      }
      stop(node)
      distributeDisks()
    }
  }

  /// Excludes the nodes that the metadata or a node's journal lists as lost, and adds them to the other records.
  func applyDeclarations() {
    // A volume whose metadata cannot be read does not open, and the next start tries again to update the metadata.
    let stored = (try? metadataStore.load()).flatMap { $0.volume == volume ? $0.lostNodes : nil }
    let lost = DeclaredLosses.excluded(metadata: stored ?? [], journals: [lostNodes])
    exclude(lost)
    if let stored, stored != lost { _ = try? metadataStore.change(.exclude(lost)) }
  }

  /// The nodes of this process that have been declared lost.
  var lostNodes: [NodeID] { knownDisks.withLock { $0.filter(\.isLost).map(\.node) } }
}

extension NodeDisk {
  fileprivate static func lost(_ node: NodeID) -> NodeDisk { NodeDisk(node: node, incarnation: .max) }
  /// Whether this identity marks a node that has been declared lost.
  var isLost: Bool { self == .lost(node) }
}

extension StorageBackendError {
  /// Returns the reason why a node that has been declared lost does not start.
  package static func declaredLost(_ node: NodeID) -> StorageBackendError {
    StorageBackendError(
      .cannotOpen, operation: "open", file: nil,
      detail: "storage node \(node) was declared lost, and is never used again", advice: "let a new node replace it")
  }
}
