import BorealisCore
import BorealisGlobal
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire

extension VolumeWriterHost {
  /// Creates a volume on the nodes of `access` and opens it.
  ///
  /// The call resumes an interrupted creation.
  ///
  /// - Throws: `.conflict` if the volume exists, `.unavailable` if no write quorum responds before the timeout, or
  ///   `.invalidArgument` if an option is out of range.
  public static func create(
    on access: VolumeAccess, options: VolumeOptions = VolumeOptions(), timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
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
    var metadata = VolumeMetadata(
      volume: access.volume, epoch: .zero, pageSize: pageSize, extentPages: options.extentPages,
      groupPages: groupPages, policy: options.policy.name, allocationLimit: options.allocationLimit)
    metadata.isBeingCreated = true
    // Separate storage machines decide the level themselves, because some may run an earlier release.
    if !(access.transport is any FormatLevelSource) { metadata.formatLevel = FormatLevel.supported }
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    let epoch: VolumeEpoch
    let first: GroupConfiguration
    do {
      try options.policy.validate()
      first = try options.policy.firstConfiguration(
        group: ProtectionGroupID(0), over: access.topology, geometry: 1, proposedBy: VolumeEpoch(1))
    } catch {
      throw VolumeError(.invalidArgument, operation: "create", detail: "\(error)")
    }
    do throws(MetadataStoreError) {
      try checkIsNew(access, until: deadline)
      try access.metadataStore.create(metadata)
      epoch = try access.metadataStore.advanceEpoch(
        from: try access.metadataStore.load()?.epoch ?? .zero, atLeast: access.peers.unusedEpoch)
    } catch { throw notCreated(error) }
    let opened = try run(on: access, from: epoch, until: deadline) { epoch, opening in
      VolumeCreation(
        volume: access.volume, epoch: epoch, instance: .instance(epoch.value), groups: [first], opening: opening,
        now: SystemClock.now)
    }
    // This must precede the first record, so that a volume with data is always recovered and never created again.
    do { try access.metadataStore.finishCreation(at: opened.epoch) } catch { throw notCreated(error) }
    metadata.isBeingCreated = false
    metadata.epoch = opened.epoch
    return try Volume(
      metadata: metadata, opened: opened, configuration: writerConfiguration(metadata, options, access),
      instance: .instance(opened.epoch.value), access: access, deadline: deadline, options: options)
  }

  /// Throws if a node already holds records, which happens if the metadata was lost or restored from an old copy.
  ///
  /// The nodes would mistake the first records of a new volume for duplicates of the ones that they hold.
  private static func checkIsNew(_ access: VolumeAccess, until deadline: Instant) throws(MetadataStoreError) {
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

  private static func notCreated(_ error: MetadataStoreError) -> VolumeError {
    VolumeError(error, operation: "create")
  }

  /// Runs a creation or recovery, and retries with a higher epoch whenever the storage nodes reject its epoch.
  ///
  /// Nodes reject an epoch that they have already promised, which happens if the metadata store was rolled back or has
  /// lost an update.
  ///
  /// - Throws: `.fenced` if the metadata store shows that another writer has opened the volume in the meantime.
  private static func run<Machine: OpeningMachine & ~Copyable>(
    on access: VolumeAccess, from first: VolumeEpoch, until deadline: Instant,
    _ machine: (VolumeEpoch, OpeningID) -> sending Machine
  ) throws(VolumeError) -> OpenedVolume {
    var epoch = first
    while true {
      access.peers.used(epoch)
      let opening = OpeningID(UInt32.random(in: 1...UInt32.max))
      let driver = VolumeOpeningHost(machine(epoch, opening), transport: access.transport)
      let left = deadline.nanoseconds(since: SystemClock.now) / 1_000_000
      do throws(VolumeError) {
        let opened = try driver.run(as: .instance(epoch.value), timeoutMilliseconds: left) { nodes in
          access.recoveryWait.withLock { $0 = (nodes, SystemClock.now) }
        }
        access.recoveryWait.withLock { $0 = ([], .zero) }
        return opened
      } catch {
        guard let named = driver.refusedFor, SystemClock.now < deadline else { throw explained(error, access) }
        guard let next = try advanceEpoch(on: access, past: max(named, epoch), since: epoch) else { throw error }
        epoch = next
      }
    }
  }

  /// Adds the reason why a node is down, if one is known, to an `.unavailable` error.
  private static func explained(_ error: VolumeError, _ access: VolumeAccess) -> VolumeError {
    guard error.code == .unavailable,
      let failure = access.topology.lazy.compactMap({ access.whyDown($0.node) }).first
    else { return error }
    return VolumeError(
      error.code, operation: error.operation, isFull: error.isFull, detail: "\(error.detail); \(failure)",
      advice: error.advice)
  }

  /// Obtains an epoch above all known ones, or returns nil if another writer has obtained one after `mine`.
  private static func advanceEpoch(
    on access: VolumeAccess, past named: VolumeEpoch, since mine: VolumeEpoch
  ) throws(VolumeError) -> VolumeEpoch? {
    while true {
      do throws(MetadataStoreError) {
        guard let found = try access.metadataStore.load(), found.epoch <= mine else { return nil }
        return try access.metadataStore.advanceEpoch(
          from: found.epoch, atLeast: max(named.next, access.peers.unusedEpoch))
      } catch {
        guard error.code == .conflict else {
          throw VolumeError(error, operation: "open")
        }
      }
    }
  }

  /// Whether there is no volume on the nodes of `access` yet, so that it is to be created; blocks.
  package static func isMissing(on access: VolumeAccess) throws(MetadataStoreError) -> Bool {
    guard let found = try access.metadataStore.load() else { return true }
    guard found.isBeingCreated else { return false }
    return try RecordsProbe.firstHolder(access, until: SystemClock.now.advanced(byMilliseconds: 30_000)) == nil
  }

  /// Opens an existing volume as its only writer.
  ///
  /// The call fences the previous writer and runs recovery, which replays no log.
  ///
  /// - Parameters:
  ///   - access: The storage nodes and the metadata store.
  ///   - options: Only `policy`, `repair` and the cache options apply; the others were fixed at creation.
  ///   - former: This process's previous writer, open or closed, which is fenced. The valid part of its cache is reused
  ///     (see `VolumeOptions.cacheSurvives`).
  ///   - lost: Nodes whose disks are permanently lost. This is needed only when a zone and one more copy are lost, so
  ///     that no write quorum remains; the volume then continues with the remaining three copies. Listing a node that
  ///     is not lost can lose committed data.
  ///   - timeoutMilliseconds: The timeout for recovery.
  /// - Returns: The open volume.
  /// - Throws: `.notFound` if the volume does not exist; `.unavailable`, naming the group and the missing nodes, if no
  ///   read quorum responds before the timeout; `.fenced` if another writer opens the volume during recovery.
  public static func open(
    on access: VolumeAccess, options: VolumeOptions = VolumeOptions(), succeeding former: Volume? = nil,
    lost: [NodeID] = [],
    timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    for node in lost where access.transport.isListening(.node(node)) {
      throw VolumeError(
        .invalidArgument, operation: "open",
        detail: "\(node) was declared permanently lost but is still running; stop it first")
    }
    // Whether a Region's volume mirrors a log is recorded only in its pages. The first recovery therefore voids
    // nothing, and is repeated if the pages show that LSNs must be voided.
    var (voided, former): (UInt64?, Volume?) = (options.gate?.voidsAll == false ? 0 : nil, former)
    while true {
      guard let volume = try open(voiding: voided, on: access, options, succeeding: former, lost: lost, until: deadline)
      else {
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
  /// It returns nil if `count` is given and the volume has no records.
  private static func open(
    voiding count: UInt64?, on access: VolumeAccess, _ options: VolumeOptions, succeeding former: Volume?,
    lost: [NodeID], until deadline: Instant
  ) throws(VolumeError) -> Volume? {
    var metadata: VolumeMetadata
    var epoch: VolumeEpoch
    while true {
      do throws(MetadataStoreError) {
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
        metadata = found
        metadata.isBeingCreated = false
        epoch = try access.metadataStore.advanceEpoch(from: found.epoch, atLeast: access.peers.unusedEpoch)
        break
      } catch {
        if error.code == .conflict, SystemClock.now < deadline { continue }
        throw VolumeError(error, operation: "open")
      }
    }
    guard options.policy.name == metadata.policy else {
      throw VolumeError(
        .invalidArgument, operation: "open",
        detail: "the volume was created with policy '\(metadata.policy)', not '\(options.policy.name)'")
    }
    guard access.limits.pageSize == metadata.pageSize else {
      throw VolumeError(
        .invalidArgument, operation: "open",
        detail: "the volume has a page size of \(metadata.pageSize) bytes, but the storage nodes use "
          + "\(access.limits.pageSize)")
    }
    let limit = count ?? metadata.allocationLimit
    let opened = try run(on: access, from: epoch, until: deadline) { epoch, opening in
      var recovery = VolumeRecovery(
        volume: access.volume, epoch: epoch, instance: .instance(epoch.value), nodes: access.topology.map(\.node),
        allocationLimit: limit,
        rebuild: lost.isEmpty ? nil : VolumeRecovery.Rebuild(lost: lost, policy: options.policy), opening: opening,
        now: SystemClock.now)
      recovery.voidsUnknownWriters = count == nil
      return recovery
    }
    guard count == nil || !opened.isNew else { return nil }
    metadata.epoch = opened.epoch
    var configuration = writerConfiguration(metadata, options, access)
    configuration.isMirroring = count != nil
    return try Volume(
      metadata: metadata, opened: opened, configuration: configuration,
      instance: .instance(opened.epoch.value), access: access, deadline: deadline, options: options,
      former: former?.access.peers === access.peers ? former : nil)
  }

  private static func writerConfiguration(
    _ metadata: VolumeMetadata, _ options: VolumeOptions, _ access: VolumeAccess
  ) -> VolumeWriterConfiguration {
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
    let level = max(metadata.formatLevel, (access.transport as? any FormatLevelSource)?.formatLevel ?? 0)
    configuration.compressesImages = Format.recordHeader.allows(RecordHeader.versionCompressed, at: level)
    configuration.policy = options.policy
    configuration.topology = access.topology
    configuration.repair = options.repair
    configuration.gap = options.gate == nil ? 0 : ReplicationLimits().gap
    return configuration
  }
}
