#if RADOS
  import BorealisCore
  import BorealisMetadataStore
  import BorealisReplicationPolicy
  import BorealisStorageBackend
  import BorealisStorageFleet
  import BorealisStorageNode
  import BorealisSystem

  /// The place of one volume in Ceph, as one process uses it: its lock, its metadata and its nodes on one connection.
  ///
  /// The lock of the whole volume is taken before that of any node, so two processes that start at once never get some
  /// nodes each. All calls block.
  package final class RADOSVolume: Sendable {
    private let objects: RADOSObjects
    private let room: PoolRoom
    /// Held while the lock is taken or let go of.
    private let lock = Guarded<RADOSLock?>(nil)

    private static let lockObject = "volume.lock"
    /// The name and maximum size of the object that holds the additional state that the next host needs.
    private static let (notesObject, notesBytesMax) = ("directory", 1 << 20)
    /// A read timeout that outlasts the 30 s in which Ceph detects a failed OSD, and the recovery after that.
    private static let readTimeoutNanoseconds: UInt64 = 120_000_000_000
    /// How long the end waits for Ceph to take the lock back.
    private static let releaseMilliseconds: UInt64 = 5000

    /// Connects, and takes nothing yet.
    package init(_ options: RADOSOptions) throws(StorageBackendError) {
      let connection = try RADOSConnection(options)
      objects = try RADOSObjects(connection, pool: options.pool)
      room = PoolRoom(connection)
    }

    package var options: RADOSOptions { objects.connection.options }

    /// The metadata of the volume; nil unless one was created here.
    package func metadata() throws(StorageBackendError) -> VolumeMetadata? {
      do throws(MetadataStoreError) {
        return try RADOSMetadataStore(objects).load().flatMap { $0.isBeingCreated ? nil : $0 }
      } catch {
        throw .refusal(error.detail, error.advice ?? "restore the volume from its backup")
      }
    }

    /// Refuses a policy or pools that are not the volume's, or do not fit together where it is to be made.
    package func check(_ policy: any ReplicationPolicy) throws(StorageBackendError) {
      let (layout, known) = (try VolumeLayout.load(from: objects), try metadata())
      // A policy with more nodes would create them and leave them orphaned.
      if let known, known.policy != policy.name {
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

    /// The pools of the nodes, by zone.
    private func pools(_ layout: VolumeLayout?) -> [String] {
      let named = layout?.zonePools ?? options.zonePools
      return named.isEmpty ? [options.pool] : named
    }

    // MARK: The lock

    /// Acquires the volume's lock unless it is already held, and fences a dead or unresponsive holder.
    ///
    /// - Throws: `.locked` where the holder answers.
    package func hold() throws(StorageBackendError) {
      try lock.withLock { lock throws(StorageBackendError) in
        guard lock == nil else { return }
        let silence = RADOSFailure(number: ETIMEDOUT, subject: options.address).of("open")
        let taken: RADOSLock = try within(options.answerLimit + options.patience, or: silence, late: { $0.release() }) {
          [objects, options] () throws(StorageBackendError) in
          try RADOSLock(Self.lockObject, in: objects, of: options.address)
        }
        lock = taken
      }
    }

    /// Lets others have the volume.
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

    /// Whether another process has taken the volume over: nothing that this object writes arrives any more.
    package var isTaken: Bool { objects.connection.isShutOut }
    /// Has `listener` called once, on a thread of its own, when that is found out.
    package func onTaken(_ listener: @escaping @Sendable () -> Void) { objects.connection.onShutOut(listener) }

    // MARK: The nodes

    /// Takes the volume and starts its nodes; makes the place where there is none.
    ///
    /// - Parameter atStop: what is done when the fleet was stopped, or could not be started.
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
          return try RADOSStorageBackend.open(placement.node, in: pool, on: objects.connection, room)
        }
      } catch {
        atStop()
        throw error
      }
      fleet.setShared(readTimeout: Self.readTimeoutNanoseconds, atStop: atStop)
      // Retry the nodes whose pools did not respond, because their OSDs may return.
      for node in fleet.topology.map(\.node) where fleet.startFailure(of: node)?.code == .inputOutput {
        fleet.keepTrying(node)
      }
      onTaken { [weak fleet] in fleet?.giveWay() }
      return fleet
    }

    /// Takes the lock, and gives the layout, which is written where there is none.
    ///
    /// What is refused leaves nothing behind.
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
    package func watchRoom() -> (@Sendable () -> (total: ByteCount, free: ByteCount))? {
      room.refresh()
      let pools = pools(try? VolumeLayout.load(from: objects))
      let fullest: @Sendable () -> PoolRoom.Room? = { [room] in pools.compactMap(room.last).min { $0.free < $1.free } }
      guard let first = fullest() else { return nil }
      return { fullest() ?? first }
    }

    // MARK: Notes

    /// What `writeNotes` has left here last; nil where there is nothing.
    package func readNotes() throws(StorageBackendError) -> String? {
      let bytes = try opening { () throws(RADOSFailure) in
        try objects.inTime { [objects] () throws(RADOSFailure) in
          try objects.contents(of: Self.notesObject, bytesMax: Self.notesBytesMax)
        }
      }
      return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }

    /// Replaces the notes, of 1 MiB at most, as a whole; only for the holder, and durable on return.
    package func writeNotes(_ text: String) throws(StorageBackendError) {
      do throws(RADOSFailure) {
        guard text.utf8.count <= Self.notesBytesMax else {
          throw RADOSFailure(number: EFBIG, subject: objects.place(of: Self.notesObject))
        }
        try objects.inTime { [objects] () throws(RADOSFailure) in
          try objects.perform(ObjectChange().replace(with: text), on: Self.notesObject, whenFull: .force)
        }
      } catch { throw error.of("write") }
    }

    // MARK: Removal

    /// Removes all objects of the volume; where that is interrupted, it can be done again.
    ///
    /// - Throws: `.locked` where a process that answers has the volume.
    package func remove() throws(StorageBackendError) {
      try hold()
      defer { release() }
      var places = [objects]
      for pool in try VolumeLayout.load(from: objects)?.zonePools ?? [] {
        // A pool that is gone has nothing to remove.
        if let place = try? RADOSObjects(objects.connection, pool: pool) { places.append(place) }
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
