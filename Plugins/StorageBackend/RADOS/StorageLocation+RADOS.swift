#if RADOS
  import BorealisCluster
  import BorealisReplicationPolicy
  import BorealisStorageBackend
  import BorealisStorageFleet
  import BorealisStorageNode

  extension StorageLocation {
    /// In a pool of Ceph; the same call on any host opens what is there.
    ///
    ///     Storage(.rados(pool: "borealis"), replication: .single)
    ///
    /// Ceph is reached as its own tools reach it. Backups go to memory unless the cluster has a `Backup(to:)`.
    /// - Parameters:
    ///   - pool: a replicated or erasure-coded pool.
    ///   - name: tells the volumes of one pool apart.
    ///   - zonePools: for a policy of several copies, a pool of one copy for each zone; `pool` then has only metadata.
    public static func rados(
      pool: String, name: String = RADOSOptions.defaultName, zonePools: [String] = []
    ) -> StorageLocation {
      rados(RADOSOptions(pool: pool, name: name, zonePools: zonePools))
    }

    /// In Ceph, as `options` says; `StorageFleet.rados` tells what a start throws.
    public static func rados(_ options: RADOSOptions) -> StorageLocation {
      StorageLocation(options.address) { storage throws(StorageBackendError) in
        try StorageFleet.rados(
          options, policy: storage.replication, spares: storage.spares, configuration: storage.nodes)
      }
    }
  }

  extension StorageFleet {
    /// Nodes in Ceph, with the volume's metadata beside them; the same call on any host opens what is there.
    ///
    /// It blocks. This process has the volume until `stop()`. One that had it and is dead or silent is shut out, which
    /// takes `options.patience`; should it go on, its writer and its readers are fenced, and it writes nothing any
    /// more.
    ///
    /// - Throws: `.locked` where a process that answers has the volume. `.cannotOpen` where Ceph cannot be reached or
    ///   has no such pool, and for a new volume of several copies unless each zone has a pool of one copy.
    ///   `.inputOutput` where the pool does not answer within `options.answerLimit`. `.noSpace` for a new volume in a
    ///   full pool.
    public static func rados(
      _ options: RADOSOptions, policy: any ReplicationPolicy = SingleCopyPolicy(), spares: Int = 0,
      configuration: StorageNodeConfiguration = StorageNodeConfiguration()
    ) throws(StorageBackendError) -> StorageFleet {
      let volume = try RADOSVolume(options)
      return try volume.fleet(policy: policy, spares: spares, configuration: configuration) { volume.release() }
    }
  }

  extension RADOSOptions {
    /// Removes the volume that is described, with all of its data, for good; blocks.
    ///
    /// - Throws: `.locked` where a process that answers has the volume; what connecting throws.
    public func removeVolume() throws(StorageBackendError) { try RADOSVolume(self).remove() }
  }
#endif
