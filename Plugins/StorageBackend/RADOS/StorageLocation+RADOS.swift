#if RADOS
  import BorealisCluster
  import BorealisReplicationPolicy
  import BorealisStorageBackend
  import BorealisStorageFleet
  import BorealisStorageNode

  extension StorageLocation {
    /// A storage location in a Ceph pool, which any machine with access to the pool can open.
    ///
    ///     Storage(.rados(pool: "borealis"), replication: .single)
    ///
    /// The connection uses the same configuration as Ceph's own tools. The pool does not hold the backup. Unless
    /// the cluster has a `Backup(to:)`, the backup is in the memory of this process, and is lost when the process ends.
    ///
    /// - Parameters:
    ///   - pool: A replicated or erasure-coded pool.
    ///   - name: The name that distinguishes the volume from others in the pool.
    ///   - zonePools: For a policy with several copies, one pool for each zone. Each must have Ceph's setting `size` at
    ///     1, so that Ceph does not replicate the copies again. `pool` then holds only metadata.
    /// - Returns: The storage location.
    public static func rados(
      pool: String, name: String = RADOSOptions.defaultName, zonePools: [String] = []
    ) -> StorageLocation {
      rados(RADOSOptions(pool: pool, name: name, zonePools: zonePools))
    }

    /// A storage location in Ceph with the given options.
    ///
    /// `StorageFleet.rados` lists the errors that can occur when the location is opened.
    public static func rados(_ options: RADOSOptions) -> StorageLocation {
      StorageLocation(options.address) { storage throws(StorageBackendError) in
        try StorageFleet.rados(
          options, policy: storage.replication, spares: storage.spares, configuration: storage.nodes)
      }
    }
  }

  extension StorageFleet {
    /// Opens or creates storage nodes and the volume's metadata in Ceph, from any machine.
    ///
    /// The call blocks, and this process owns the volume until `stop()`. If a previous owner does not answer for the
    /// duration `options.patience`, this process takes over and has Ceph refuse that owner's requests. If that owner
    /// resumes, its writer and readers therefore fail.
    ///
    /// - Throws: `.locked` if a responsive process owns the volume; `.cannotOpen` if Ceph is unreachable, if the pool
    ///   does not exist, or if a new volume with several copies lacks a pool of size 1 for each zone; `.inputOutput` if
    ///   the pool does not respond within `options.answerLimit`; `.noSpace` for a new volume in a full pool.
    public static func rados(
      _ options: RADOSOptions, policy: any ReplicationPolicy = SingleCopyPolicy(), spares: Int = 0,
      configuration: StorageNodeConfiguration = StorageNodeConfiguration()
    ) throws(StorageBackendError) -> StorageFleet {
      let volume = try RADOSVolume(options)
      return try volume.fleet(policy: policy, spares: spares, configuration: configuration) { volume.release() }
    }
  }

  extension RADOSOptions {
    /// Permanently deletes the volume and all of its data.
    ///
    /// The call blocks.
    ///
    /// - Throws: `.locked` if a responsive process owns the volume, or the error from connecting to Ceph.
    public func removeVolume() throws(StorageBackendError) { try RADOSVolume(self).remove() }
  }
#endif
