public import Borealis
public import BorealisTCP

extension StorageLocation {
  /// Stores the volume on other machines, each of which runs `borealis node` or a `NodeServer`.
  ///
  ///     Storage(.nodes(["db1:7400", "db2:7400", "db3:7400"], security: .mutualTLS(bundle: "app.pem")))
  ///
  /// For the first start, all machines must be reachable and empty, and span as many zones as the replication policy
  /// uses. A start fails with `.locked` while another process runs the cluster. The nodes keep running when the cluster
  /// stops. The backup is kept in memory unless `Backup(to:)` sets a destination.
  ///
  /// - Parameters:
  ///   - addresses: One `host:port` address for each machine. The machines also use them to reach each other.
  ///   - security: The TLS identity that this process presents to the machines.
  ///   - metadataStore: The store of the volume's metadata. The default is a store in memory, which is filled from the
  ///     copy that the machines keep.
  public static func nodes(
    _ addresses: [String], security: TCPOptions.Security = .loopback, metadataStore: (any MetadataStore)? = nil
  ) -> StorageLocation {
    nodes(addresses, security: security, metadataStore: metadataStore, mayCreate: true)
  }
  /// Stores the volume on other machines, whose addresses are passed as separate arguments.
  public static func nodes(_ addresses: String..., security: TCPOptions.Security = .loopback) -> StorageLocation {
    nodes(addresses, security: security)
  }

  /// Without `isExclusive`, the location can be opened while hosts or a writer are connected to the machines.
  package static func nodes(
    _ addresses: [String], security: TCPOptions.Security, metadataStore: (any MetadataStore)?, mayCreate: Bool,
    isExclusive: Bool = true
  ) -> StorageLocation {
    StorageLocation(addresses.joined(separator: ",")) { storage throws(StorageBackendError) in
      do throws(MachinesError) {
        let link = try NodeLink(cluster: storage.owner?.cluster ?? "", addresses, security)
        do throws(MachinesError) {
          let fleet = try link.open(storage, metadataStore ?? InMemoryMetadataStore(), mayCreate: mayCreate)
          if isExclusive { try link.waitForEndOfWriter() }
          return fleet
        } catch {
          link.rpc.close()
          throw error
        }
      } catch { throw StorageBackendError(error) }
    }
  }
}
