#if RADOS
  import BorealisCore
  import BorealisMetadataStore
  import BorealisReplicationPolicy
  import BorealisStorageBackend
  import Foundation

  /// The ID of a volume and the pools of its nodes, which are written once to the object `volume.id`.
  struct VolumeLayout: Sendable {
    let volume: VolumeID
    /// The pool of each zone, or an empty array if the nodes are in the same pool as `volume.id`.
    let zonePools: [String]

    static let object = "volume.id"

    /// Reads the layout; nil where there is no volume.
    static func load(from objects: RADOSObjects) throws(StorageBackendError) -> VolumeLayout? {
      let bytes = try opening { () throws(RADOSFailure) in
        try objects.withTimeout { () throws(RADOSFailure) in try objects.contents(of: object) }
      }
      guard !bytes.isEmpty else { return nil }
      do throws(MetadataStoreError) {
        let record = try CheckedRecord(bytes, at: objects.place(of: object))
        let pools = record["zonePools"]?.split(separator: ",").map(String.init) ?? []
        return VolumeLayout(volume: VolumeID(try record.number("volume")), zonePools: pools)
      } catch { throw .unreadable(error) }
    }

    /// Writes the layout of a new volume; durable on return.
    func create(in objects: RADOSObjects) throws(StorageBackendError) {
      let pools = zonePools.isEmpty ? [] : [("zonePools", zonePools.joined(separator: ","))]
      let text = CheckedRecord([("volume", "\(volume.value)")] + pools).text
      try opening { () throws(RADOSFailure) in
        try objects.withTimeout { () throws(RADOSFailure) in
          try objects.perform(ObjectChange().ifMissing().replace(with: text), on: Self.object, whenFull: .fail)
        }
      }
    }

    /// Describes how a pool with redundancy can acknowledge a write that one lost disk would destroy, if it can.
    static func weakness(of pool: String, on connection: RADOSConnection) throws(StorageBackendError)
      -> (detail: String, advice: String)?
    {
      func ask(_ command: String, _ arguments: [String: String]) throws(StorageBackendError) -> [String: Any] {
        try opening { () throws(RADOSFailure) in try connection.ask(command, arguments) }
      }
      let facts: [String: Any] = try ask("osd pool get", ["pool": pool, "var": "all"])
      // The number of disks that a write needs in order to be readable.
      var needed: Int = 1
      if let profile = facts["erasure_code_profile"] as? String {
        needed = (try ask("osd erasure-code-profile get", ["name": profile])["k"] as? String).flatMap { Int($0) } ?? 1
      }
      guard let size = (facts["size"] as? NSNumber)?.intValue, size > needed,
        let minimum = (facts["min_size"] as? NSNumber)?.intValue, minimum <= needed
      else { return nil }
      return (
        "with min_size \(minimum), the pool '\(pool)' can acknowledge a commit that is lost with a single disk",
        "run `ceph osd pool set \(pool) min_size \(needed + 1)`"
      )
    }

    /// Refuses a new volume if Ceph would replicate each of its several copies again, or if the loss of one disk could
    /// damage all of those copies.
    static func check(
      _ policy: any ReplicationPolicy, zonePools: [String], on connection: RADOSConnection
    ) throws(StorageBackendError) {
      let (options, copies) = (connection.options, policy.copies)
      for pool in [options.pool] + (copies == 1 ? zonePools : []) {
        _ = try RADOSObjects(connection, pool: pool)
        if let found = try weakness(of: pool, on: connection) { throw .refusal(found.detail, found.advice) }
      }
      let ways =
        "use the policy 'single' and let Ceph replicate the data, or give each of the \(policy.zones) zones "
        + "a pool of size 1 on separate disks (zonePools, --zone-pools)"
      for pool in zonePools.isEmpty ? [options.pool] : zonePools {
        // The pool is opened only as a check, which throws if the pool is missing or unusable.
        _ = try RADOSObjects(connection, pool: pool)
        guard copies > 1 else { continue }
        let facts = try opening { () throws(RADOSFailure) in
          try connection.ask("osd pool get", ["pool": pool, "var": "all"])
        }
        guard let size = (facts["size"] as? NSNumber)?.intValue, size > 1 else { continue }
        let cost =
          facts["erasure_code_profile"] == nil
          ? "replicates each \(size) times, which results in \(copies * size) copies"
          : "erasure-codes each into \(size) chunks, which results in \(copies * size) chunks"
        throw .refusal(
          "the policy '\(policy.name)' keeps \(copies) copies, and the pool '\(pool)' \(cost) of every write", ways)
      }
      if zonePools.isEmpty {
        guard copies > 1 else { return }
        throw .refusal(
          "the policy '\(policy.name)' keeps \(copies) copies, but the pool '\(options.pool)' would spread "
            + "all of them over the same disks, so the loss of one disk would damage every copy", ways)
      }
      guard zonePools.count != policy.zones || Set(zonePools).count != policy.zones else { return }
      throw .refusal(
        "the policy '\(policy.name)' has \(policy.zones) zones, but the specified zone pools are "
          + zonePools.joined(separator: ", "), "specify a separate pool for each zone")
    }
  }
#endif
