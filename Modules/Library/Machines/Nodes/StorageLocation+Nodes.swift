public import Borealis
public import BorealisTCP

extension StorageLocation {
  /// On other machines, each of which runs `borealis node` or a `NodeServer`.
  ///
  ///     Storage(.nodes(["db1:7400", "db2:7400", "db3:7400"], security: .mutualTLS(bundle: "app.pem")))
  ///
  /// The first start needs all of them, empty, and in as many zones as the replication has. A start fails with
  /// `.locked` while another process runs the cluster. The nodes go on when the cluster stops. The backup is in memory
  /// unless `Backup(to:)` names a place.
  ///
  /// - Parameters:
  ///   - addresses: one for each machine, `host:port`, by which the machines reach each other, too.
  ///   - security: who this process is to them.
  ///   - metadataStore: where the volume's metadata lives; by default in memory, filled from the machines.
  public static func nodes(
    _ addresses: [String], security: TCPOptions.Security = .loopback, metadataStore: (any MetadataStore)? = nil
  ) -> StorageLocation {
    nodes(addresses, security: security, metadataStore: metadataStore, mayCreate: true)
  }
  /// The same with the addresses one by one.
  public static func nodes(_ addresses: String..., security: TCPOptions.Security = .loopback) -> StorageLocation {
    nodes(addresses, security: security)
  }

  package static func nodes(
    _ addresses: [String], security: TCPOptions.Security, metadataStore: (any MetadataStore)?, mayCreate: Bool
  ) -> StorageLocation {
    StorageLocation(addresses.joined(separator: ",")) { storage throws(StorageBackendError) in
      do throws(MachinesError) {
        let link = try NodeLink(cluster: storage.owner?.cluster ?? "", addresses, security)
        do throws(MachinesError) {
          let fleet = try link.open(storage, metadataStore ?? InMemoryMetadataStore(), mayCreate: mayCreate)
          try link.waitForEndOfWriter()
          return fleet
        } catch {
          link.desk.close()
          throw error
        }
      } catch { throw StorageBackendError(error) }
    }
  }
}
