#if RADOS
  import BorealisCore
  import BorealisMetadataStore
  import BorealisReplicationPolicy
  import BorealisStorageBackend
  import BorealisStorageFleet
  import BorealisStorageNode
  import BorealisSystem

  /// Gives one process access to a volume's lock, metadata and nodes in Ceph, over a single connection.
  ///
  /// The lock of the whole volume is taken before that of any node, so two processes that start at once cannot each
  /// lock a part of the nodes. All calls block.
  package final class RADOSVolume: Sendable {
    private let objects: RADOSObjects
    private let space: PoolSpace
    /// The volume's lock in Ceph, or nil while this process does not hold it.
    ///
    /// The surrounding mutex stays locked during each request to acquire or release the lock in Ceph.
    private let lock = Guarded<RADOSLock?>(nil)

    private static let lockObject = "volume.lock"
    /// The name and the maximum size in bytes of the Ceph object with the *notes*.
    ///
    /// The notes are the state from the cluster directory that another machine needs in order to take over the cluster.
    private static let (notesObject, notesBytesMax) = ("directory", 1 << 20)
    /// A read timeout that outlasts the 30 s in which Ceph detects a failed OSD, and Ceph's failover after that.
    private static let readTimeoutNanoseconds: UInt64 = 120_000_000_000
    /// The time that `release` waits for Ceph.
    private static let releaseMilliseconds: UInt64 = 5000

    /// Connects without acquiring the volume's lock.
    package init(_ options: RADOSOptions) throws(StorageBackendError) {
      let connection = try RADOSConnection(options)
      objects = try RADOSObjects(connection, pool: options.pool)
      space = PoolSpace(connection)
    }

    package var options: RADOSOptions { objects.connection.options }

    /// The metadata of the volume; nil if no volume has been completely created at this address.
    package func metadata() throws(StorageBackendError) -> VolumeMetadata? {
      do throws(MetadataStoreError) {
        return try RADOSMetadataStore(objects).load().flatMap { $0.isBeingCreated ? nil : $0 }
      } catch {
        throw .refusal(error.detail, error.advice ?? "restore the volume from its backup")
      }
    }

    /// Checks that the policy and pools match the existing volume, or suit each other if there is no volume yet.
    package func check(_ policy: any ReplicationPolicy) throws(StorageBackendError) {
      let (layout, known) = (try VolumeLayout.load(from: objects), try metadata())
      // Refuse a different policy before any node starts. If that policy had more nodes, their objects would be created
      // in Ceph and never be used.
      if let known, known.policy != policy.resolved(existing: { known.policy }).name {
        throw .refusal(
          "\(options.address) was created with the policy '\(known.policy)', not '\(policy.name)'",
          "specify the policy that the volume was created with")
      }
      if let layout, !options.zonePools.isEmpty, options.zonePools != layout.zonePools {
        throw .refusal(
          "the storage nodes of \(options.address) are in \(pools(layout).joined(separator: ", ")), not in "
            + options.zonePools.joined(separator: ", "), "omit the zone pools; the volume has recorded them")
      }
      guard known == nil else { return }
      try VolumeLayout.check(policy, zonePools: layout?.zonePools ?? options.zonePools, on: objects.connection)
    }

    /// Describes each pool of the volume that can acknowledge a commit without redundancy, with the remedy.
    package func unsafeSettings() throws(StorageBackendError) -> [String] {
      let zonePools: [String] = try VolumeLayout.load(from: objects)?.zonePools ?? []
      var found: [String] = []
      // Several zone pools hold several copies, so none of them needs redundancy.
      for pool in [options.pool] + (zonePools.count == 1 ? zonePools.filter { $0 != options.pool } : []) {
        guard let weakness = try VolumeLayout.weakness(of: pool, on: objects.connection) else { continue }
        found.append("\(weakness.detail); \(weakness.advice)")
      }
      return found
    }

    /// The pools of the nodes, by zone.
    private func pools(_ layout: VolumeLayout?) -> [String] {
      let named = layout?.zonePools ?? options.zonePools
      return named.isEmpty ? [options.pool] : named
    }

    // MARK: The lock

    /// Acquires the volume's lock unless this object already holds it, and fences a dead or unresponsive holder.
    ///
    /// - Throws: `.locked` if the current holder responds.
    package func hold() throws(StorageBackendError) {
      try lock.withLock { lock throws(StorageBackendError) in
        guard lock == nil else { return }
        let timeoutError = RADOSFailure(number: ETIMEDOUT, subject: options.address).of("open")
        let taken: RADOSLock = try within(
          options.answerLimit + options.patience, or: timeoutError, late: { $0.release() }
        ) {
          [objects, options] () throws(StorageBackendError) in
          try RADOSLock(Self.lockObject, in: objects, of: options.address)
        }
        lock = taken
      }
    }

    /// Releases the volume's lock.
    package func release() {
      lock.withLock { (lock: inout RADOSLock?) in
        guard let held = lock.take() else { return }
        let done = ThreadSignal()
        _ = WorkerThread("ceph release") {
          held.release()
          done.raise()
        }
        _ = done.wait(milliseconds: Self.releaseMilliseconds)
      }
    }

    /// Whether another process has taken over the volume, so that Ceph rejects all writes over this connection.
    package var isTaken: Bool { objects.connection.isFenced }
    /// Calls `listener` once, on a new thread, when a takeover is detected.
    package func onTaken(_ listener: @escaping @Sendable () -> Void) { objects.connection.onFenced(listener) }

    // MARK: The nodes

    /// Locks the volume and starts its nodes, creating their objects if necessary.
    ///
    /// - Parameter atStop: Called after the fleet has stopped or failed to start.
    package func fleet(
      policy: any ReplicationPolicy, spares: Int, configuration: StorageNodeConfiguration,
      atStop: @escaping @Sendable () -> Void
    ) throws(StorageBackendError) -> StorageFleet {
      let fleet: StorageFleet
      do throws(StorageBackendError) {
        let layout = try holdLayout(for: policy)
        let pools = pools(layout)
        fleet = try StorageFleet(
          volume: layout.volume, topology: StorageFleet.topology(for: policy, spares: spares),
          metadataStore: RADOSMetadataStore(objects), configuration: configuration
        ) { [self] (placement) throws(StorageBackendError) in
          try hold()
          let pool = pools[Int(placement.zone.value) % pools.count]
          return try RADOSStorageBackend.open(placement.node, in: pool, on: objects.connection, space)
        }
      } catch {
        atStop()
        throw error
      }
      fleet.setShared(readTimeout: Self.readTimeoutNanoseconds, atStop: atStop)
      if let held: RADOSLock = lock.withLock({ $0 }) { fleet.ownership.current = { held.confirmedAt } }
      // Retry the nodes whose pools did not respond, because their OSDs may return.
      for node in fleet.topology.map(\.node) where fleet.startFailure(of: node)?.code == .inputOutput {
        fleet.scheduleRestart(node)
      }
      onTaken { [weak fleet] in fleet?.stopAfterTakeover() }
      return fleet
    }

    /// Acquires the lock and returns the layout (the volume's ID and its nodes' pools), creating it if necessary.
    ///
    /// The policy and pools are checked first, so that nothing is created in Ceph if they are rejected.
    private func holdLayout(for policy: any ReplicationPolicy) throws(StorageBackendError) -> VolumeLayout {
      try check(policy)
      try hold()
      if let found = try VolumeLayout.load(from: objects) { return found }
      let volume = try metadata()?.volume ?? VolumeID(UInt64.random(in: 1...UInt64.max))
      let new = VolumeLayout(volume: volume, zonePools: options.zonePools)
      try new.create(in: objects)
      return new
    }

    /// Returns a nonblocking function for the total and free space of the fullest pool, or nil if Ceph reports none.
    package func watchFreeSpace() -> (@Sendable () -> (total: ByteCount, free: ByteCount))? {
      space.refresh()
      let pools = pools(try? VolumeLayout.load(from: objects))
      let fullest: @Sendable () -> PoolSpace.Space? = { [space] in
        pools.compactMap(space.last).min { $0.free < $1.free }
      }
      guard let first = fullest() else { return nil }
      return { fullest() ?? first }
    }

    // MARK: Notes

    /// Returns the text that `writeNotes` last stored, or nil if there is none.
    package func readNotes() throws(StorageBackendError) -> String? {
      let bytes = try opening { () throws(RADOSFailure) in
        try objects.withTimeout { [objects] () throws(RADOSFailure) in
          try objects.contents(of: Self.notesObject, bytesMax: Self.notesBytesMax)
        }
      }
      return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }

    /// Atomically and durably replaces the notes with at most 1 MiB of text.
    ///
    /// The caller must hold the volume's lock.
    package func writeNotes(_ text: String) throws(StorageBackendError) {
      do throws(RADOSFailure) {
        guard text.utf8.count <= Self.notesBytesMax else {
          throw RADOSFailure(number: EFBIG, subject: objects.place(of: Self.notesObject))
        }
        try objects.withTimeout { [objects] () throws(RADOSFailure) in
          try objects.perform(ObjectChange().replace(with: text), on: Self.notesObject, whenFull: .force)
        }
      } catch { throw error.of("write") }
    }

    // MARK: Removal

    /// Removes all objects of the volume, and can be repeated after an interruption.
    ///
    /// - Throws: `.locked` if a responsive process owns the volume.
    package func remove() throws(StorageBackendError) {
      try hold()
      defer { release() }
      var places = [objects]
      for pool in try VolumeLayout.load(from: objects)?.zonePools ?? [] {
        // A pool that is gone has nothing to remove.
        if RADOSObjects.isMissing(pool: pool, objects.connection) { continue }
        places.append(try RADOSObjects(objects.connection, pool: pool))
      }
      do throws(RADOSFailure) {
        // Remove the metadata first, so that a partial volume cannot be opened. The layout locates the nodes, so it is
        // removed after them.
        try objects.remove([RADOSMetadataStore.object, Self.notesObject])
        for place in places { try place.remove(try place.names().filter { $0.hasPrefix("node-") }) }
        try objects.remove([VolumeLayout.object])
        try objects.remove([Self.lockObject])
      } catch { throw error.of("remove") }
    }
  }
#endif
