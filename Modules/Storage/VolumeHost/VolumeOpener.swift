import BorealisCore
import BorealisGlobal
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire

/// Performs one call of `Volume.create` or `Volume.open`, and blocks the calling thread.
///
/// It obtains a new volume epoch from the metadata store, runs a `VolumeCreation` or `VolumeRecovery` on the storage
/// nodes with that epoch, and starts a writer from the result. All steps and retries share one deadline.
struct VolumeOpener: Sendable {
  private let access: VolumeAccess
  private let options: VolumeOptions
  private let deadline: Instant

  init(_ access: VolumeAccess, _ options: VolumeOptions, timeoutMilliseconds: UInt64) {
    (self.access, self.options) = (access, options)
    deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
  }

  func create() throws(VolumeError) -> Volume {
    let pageSize = access.limits.pageSize
    guard pageSize >= 512, pageSize <= 65536, pageSize.nonzeroBitCount == 1 else {
      throw VolumeError(
        .invalidArgument, operation: "create",
        detail: "the pageSize of the storage nodes must be a power of two in 512...65536")
    }
    let groupPages = Int(clamping: options.groupBytes.value / UInt64(pageSize))
    guard options.extentPages > 0, groupPages >= options.extentPages else {
      throw VolumeError(.invalidArgument, operation: "create", detail: "groupBytes must hold at least one extent")
    }
    // An interrupted creation may have left segments on the nodes, so the default policy yields to the one that it had.
    let policy: any ReplicationPolicy = options.policy.resolved { (try? access.metadataStore.load())?.policy }
    var metadata = VolumeMetadata(
      volume: access.volume, epoch: .zero, pageSize: pageSize, extentPages: options.extentPages,
      groupPages: groupPages, policy: policy.name, allocationLimit: options.allocationLimit)
    metadata.isBeingCreated = true
    // A new volume gets the format level of its options, unless the transport knows the cluster's level. Such a
    // transport reaches storage nodes on other machines, which may run an earlier release without the newest formats.
    if access.transport.activeFormatLevel == nil { metadata.formatLevel = options.formatLevel }
    let epoch: VolumeEpoch
    let first: GroupConfiguration
    do {
      try policy.validate()
      first = try policy.firstConfiguration(
        group: ProtectionGroupID(0), over: access.topology, geometry: 1, proposedBy: VolumeEpoch(1))
    } catch {
      throw VolumeError(.invalidArgument, operation: "create", detail: "\(error)")
    }
    do throws(MetadataStoreError) {
      try checkIsNew()
      try access.metadataStore.create(metadata)
      epoch = try access.metadataStore.advanceEpoch(
        from: try access.metadataStore.load()?.epoch ?? .zero, atLeast: access.peers.unusedEpoch)
    } catch { throw notCreated(error) }
    let opened = try run(from: epoch) { epoch, opening in
      VolumeCreation(
        volume: access.volume, epoch: epoch, instance: .instance(epoch.value), groups: [first], opening: opening,
        now: SystemClock.now)
    }
    // The creation is marked as finished before the first record is written, so that a volume with data is always
    // recovered and never created again.
    do { try access.metadataStore.finishCreation(at: opened.epoch) } catch { throw notCreated(error) }
    metadata.isBeingCreated = false
    metadata.epoch = opened.epoch
    return try Volume(
      metadata: metadata, opened: opened, configuration: writerConfiguration(metadata),
      instance: .instance(opened.epoch.value), access: access, deadline: deadline, options: options)
  }

  /// Throws if a node already holds records, which happens if the metadata was lost or restored from an old copy.
  ///
  /// The nodes would mistake the first records of a new volume for duplicates of the ones that they hold.
  private func checkIsNew() throws(MetadataStoreError) {
    guard let node = try RecordsProbe.firstHolder(access, until: deadline) else { return }
    guard try access.metadataStore.load() == nil else {
      throw MetadataStoreError(
        .conflict, "\(node) already holds records of the volume; open the volume instead of creating it")
    }
    throw MetadataStoreError(
      .corrupt,
      "\(node) holds records of a volume whose metadata (volume.meta) is missing; restore that file, or use "
        + "another directory"
    )
  }

  private func notCreated(_ error: MetadataStoreError) -> VolumeError {
    VolumeError(error, operation: "create")
  }

  /// Runs a creation or recovery, and retries with a higher epoch whenever the storage nodes reject its epoch.
  ///
  /// Nodes reject an epoch that they have already promised, which happens if the metadata store was rolled back or has
  /// lost an update.
  ///
  /// - Throws: `.fenced` if the metadata store shows that another writer has opened the volume in the meantime.
  private func run<Machine: OpeningMachine & ~Copyable>(
    from first: VolumeEpoch, rebuild: RebuildDriver? = nil, _ machine: (VolumeEpoch, OpeningID) -> sending Machine
  ) throws(VolumeError) -> OpenedVolume {
    var epoch = first
    var refusals = 0
    while true {
      access.peers.used(epoch)
      let opening = OpeningID(UInt32.random(in: 1...UInt32.max))
      let driver = VolumeOpeningHost(machine(epoch, opening), on: access)
      let left = deadline.nanoseconds(since: SystemClock.now) / 1_000_000
      do throws(VolumeError) {
        let opened = try driver.run(as: .instance(epoch.value), timeoutMilliseconds: left, rebuild: rebuild) { nodes in
          access.recoveryWait.withLock { $0 = (nodes, SystemClock.now) }
        }
        access.recoveryWait.withLock { $0 = ([], .zero) }
        return opened
      } catch {
        guard let promised = driver.refusedFor, SystemClock.now < rebuild?.deadline ?? deadline else {
          throw explained(error)
        }
        // Repeated refusals come from a process with another source of epochs, which `borealis declare-lost` is in a
        // multi-host cluster. It needs several round trips without being fenced, so other recoveries yield to it.
        refusals += 1
        if rebuild == nil, refusals >= 3 {
          let left = deadline.nanoseconds(since: SystemClock.now) / 1_000_000
          ThreadSignal().wait(milliseconds: min(left, 50 << min(refusals - 3, 5)))
        }
        guard let next = try advanceEpoch(past: max(promised, epoch), since: epoch) else { throw error }
        epoch = next
      }
    }
  }

  /// Adds the reason why a node is down, if one is known, to an `.unavailable` error.
  private func explained(_ error: VolumeError) -> VolumeError {
    guard error.code == .unavailable,
      let failure = access.topology.lazy.compactMap({ access.whyDown($0.node) }).first
    else { return error }
    var explained = VolumeError(
      error.code, operation: error.operation, isFull: error.isFull, detail: "\(error.detail); \(failure)",
      advice: error.advice)
    explained.rebuildRefusal = error.rebuildRefusal
    return explained
  }

  /// Obtains an epoch above all known ones, or returns nil if another writer has obtained one after `mine`.
  private func advanceEpoch(past promised: VolumeEpoch, since mine: VolumeEpoch) throws(VolumeError) -> VolumeEpoch? {
    while true {
      do throws(MetadataStoreError) {
        guard let found = try access.metadataStore.load(), found.epoch <= mine else { return nil }
        return try access.metadataStore.advanceEpoch(
          from: found.epoch, atLeast: max(promised.next, access.peers.unusedEpoch))
      } catch {
        guard error.code == .conflict else {
          throw VolumeError(error, operation: "open")
        }
      }
    }
  }

  private func checkAreDown(_ lost: [NodeID]) throws(VolumeError) {
    for node in lost where access.transport.isListening(.node(node)) { throw .stillRunning(node) }
  }

  /// Runs a recovery that replaces lost nodes where a write quorum requires it, but starts no writer.
  func rebuild(_ driver: RebuildDriver, isRegion: Bool) throws(VolumeError) -> [GroupConfiguration] {
    try recover(voiding: isRegion ? 0 : nil, lost: driver.declaration.nodes, driver: driver).opened.groups
      .map(\.configuration)
  }

  func open(succeeding former: Volume?, lost: [NodeID]) throws(VolumeError) -> Volume {
    try checkAreDown(lost)
    // A secondary Region stores the primary's records with their original LSNs, so its recovery must not void the LSNs
    // that are still to come. Only the volume's pages say whether it is such a secondary, and reading them needs a
    // recovery. In a global database, the first recovery therefore voids nothing, and is repeated if the pages then
    // show that LSNs must be voided. The exception is `voidsAll`, which requests an ordinary recovery. `voided` is the
    // number of LSNs to void, or nil for the LAL.
    var (voided, former): (UInt64?, Volume?) = (options.gate?.voidsAll == false ? 0 : nil, former)
    while true {
      guard let volume = try open(voiding: voided, succeeding: former, lost: lost) else {
        voided = nil
        continue
      }
      guard let count = voided else {
        try volume.endMirroring()
        return volume
      }
      voided = try volume.lsnsToVoid()
      if let voided, voided <= count { return volume }
      volume.close()
      former = volume
    }
  }
  /// Runs one recovery that voids `count` LSNs, or the LAL if `count` is nil.
  ///
  /// It returns nil if `count` is given and the volume has no records. Such a volume does not replicate a primary yet,
  /// so the caller repeats the recovery with the full LAL.
  private func open(voiding count: UInt64?, succeeding former: Volume?, lost: [NodeID]) throws(VolumeError) -> Volume? {
    let (metadata, opened) = try recover(voiding: count, lost: lost)
    guard count == nil || !opened.isNew else { return nil }
    var configuration = writerConfiguration(metadata)
    configuration.isMirroring = count != nil
    return try Volume(
      metadata: metadata, opened: opened, configuration: configuration,
      instance: .instance(opened.epoch.value), access: access, deadline: deadline, options: options,
      former: former?.access.peers === access.peers ? former : nil)
  }
  private func recover(
    voiding count: UInt64?, lost: [NodeID], driver: RebuildDriver? = nil
  ) throws(VolumeError) -> (metadata: VolumeMetadata, opened: OpenedVolume) {
    let (found, epoch) = try issueEpoch()
    var metadata = found
    let policy: any ReplicationPolicy = self.policy(of: found)
    let limit = count ?? metadata.allocationLimit
    let excluded = DeclaredLosses.excluded(metadata: metadata.lostNodes, journals: [access.lostNodes()])
    let opened = try run(from: epoch, rebuild: driver) { epoch, opening in
      let topology = access.topology
      var rebuild = VolumeRecovery.Rebuild(
        declaring: lost, excluded: excluded, policy: policy, topology: topology)
      rebuild.needsRecording = driver != nil
      var recovery = VolumeRecovery(
        volume: access.volume, epoch: epoch, instance: .instance(epoch.value), nodes: topology.map(\.node),
        allocationLimit: limit, rebuild: rebuild, opening: opening, now: SystemClock.now)
      recovery.voidsUnknownWriters = count == nil
      return recovery
    }
    if let group = opened.groups.map(\.configuration).first(where: policy.requiresMoreCopies) {
      throw raisedQuorum(of: policy, over: group)
    }
    metadata.epoch = opened.epoch
    return (metadata, opened)
  }

  /// Issues a new epoch, but first refuses options that do not match the volume, so that a refusal fences no writer.
  private func issueEpoch() throws(VolumeError) -> (VolumeMetadata, VolumeEpoch) {
    while true {
      var metadata: VolumeMetadata
      do throws(MetadataStoreError) { metadata = try createdVolume() } catch {
        if error.code == .conflict, SystemClock.now < deadline { continue }
        throw VolumeError(error, operation: "open")
      }
      metadata.isBeingCreated = false
      try checkOptions(against: metadata)
      do throws(MetadataStoreError) {
        let epoch = try access.metadataStore.advanceEpoch(from: metadata.epoch, atLeast: access.peers.unusedEpoch)
        return (metadata, epoch)
      } catch {
        if error.code == .conflict, SystemClock.now < deadline { continue }
        throw VolumeError(error, operation: "open")
      }
    }
  }
  private func createdVolume() throws(MetadataStoreError) -> VolumeMetadata {
    guard let found = try access.metadataStore.load() else {
      throw MetadataStoreError(.notFound, "no volume exists in this storage location")
    }
    if found.isBeingCreated {
      guard try RecordsProbe.firstHolder(access, until: deadline) != nil else {
        throw MetadataStoreError(.notFound, "the creation of the volume was interrupted; create it again")
      }
      // Records are written only after creation has finished, so this metadata is an outdated copy.
      try access.metadataStore.finishCreation(at: found.epoch)
    }
    return found
  }
  /// Returns the policy of the options, or the volume's own if the options have the default that yields to it.
  private func policy(of metadata: VolumeMetadata) -> any ReplicationPolicy {
    options.policy.resolved { metadata.policy }
  }
  private func checkOptions(against metadata: VolumeMetadata) throws(VolumeError) {
    let policy: any ReplicationPolicy = self.policy(of: metadata)
    guard policy.name == metadata.policy else {
      throw VolumeError(
        .invalidArgument, operation: "open",
        detail: "the volume was created with policy '\(metadata.policy)', not '\(policy.name)'")
    }
    guard access.limits.pageSize == metadata.pageSize else {
      throw VolumeError(
        .invalidArgument, operation: "open",
        detail: "the volume has a page size of \(metadata.pageSize) bytes, but the storage nodes use "
          + "\(access.limits.pageSize)")
    }
    if let group = QuorumProbe.weakerGroup(than: policy, access, until: deadline) {
      throw raisedQuorum(of: policy, over: group)
    }
  }
  private func raisedQuorum(of policy: any ReplicationPolicy, over group: GroupConfiguration) -> VolumeError {
    VolumeError(
      .invalidArgument, operation: "open",
      detail:
        "the policy '\(policy.name)' now has the quorums \(policy.rule(members: group.members)), but "
        + "the volume keeps \(group.rule), so a commit could be on fewer copies than the policy requires",
      advice: "use the policy with which the volume was created, or restore a backup into a new volume")
  }

  private func writerConfiguration(_ metadata: VolumeMetadata) -> VolumeWriterConfiguration {
    var configuration = VolumeWriterConfiguration()
    configuration.pageSize = metadata.pageSize
    configuration.extentPages = UInt64(metadata.extentPages)
    configuration.firstExtentPages = UInt64(max(0, options.firstExtentPages))
    configuration.groupPages = UInt64(metadata.groupPages)
    configuration.cacheBytes = Int(clamping: options.cacheBytes.value)
    configuration.allocationLimit = metadata.allocationLimit
    configuration.transactionBytesMax = min(
      configuration.transactionBytesMax, Int(clamping: access.limits.logBytes / 2))
    configuration.readPointBytesMax = min(configuration.readPointBytesMax, access.limits.logBytes / 2)
    configuration.sendWindowBytes = min(configuration.sendWindowBytes, access.limits.stagedBytes / 2)
    configuration.readAheadPages = ReadAheadThread.bytes / metadata.pageSize
    configuration.readTimeout = access.readTimeout ?? configuration.readTimeout
    let level = max(metadata.formatLevel, access.transport.activeFormatLevel ?? 0)
    configuration.compressesImages = Format.recordHeader.allows(RecordHeader.versionCompressed, at: level)
    // Only the volumes of a global database have a gate, and copy deltas are not replicated between Regions.
    configuration.logsCopyDeltas =
      options.gate == nil && Format.recordHeader.allows(RecordHeader.versionCopyDelta, at: level)
    configuration.policy = policy(of: metadata)
    configuration.topology = access.topology
    configuration.repair = options.repair
    configuration.rotatesZones = access.hasRemoteNodes
    configuration.deltasPerImage = options.deltasPerImage
    configuration.gap = options.gate == nil ? 0 : ReplicationLimits().gap
    return configuration
  }
}
