import Borealis
import BorealisEtcd
import BorealisLeadership
import BorealisMachines
import BorealisSystem
import Foundation

// The settings of clusters whose storage nodes or other instances are on other machines.
extension ClusterFile {
  /// Returns how the process in `directory` authenticates to other machines.
  package func security(in directory: String) -> TCPOptions.Security {
    TCPOptions.Security(bundle: bundlePath(in: directory), isInsecure: insecure == true)
  }
  /// Returns the path of the bundle, and resolves a relative path against the cluster directory.
  private func bundlePath(in directory: String) -> String? {
    bundle.map { $0.hasPrefix("/") ? $0 : "\(directory)/\($0)" }
  }

  /// Returns the location of a volume on storage machines.
  ///
  /// Only the cluster's first start may create the volume, so that a lost volume is never replaced by an empty one.
  /// `isBegun` is true until that start is complete.
  func place(on nodes: [String], in directory: String) -> StorageLocation {
    let place = StorageLocation.nodes(
      nodes, security: security(in: directory), metadataStore: FileMetadataStore(directory: directory),
      mayCreate: isBegun == true)
    guard host != nil else { return place }
    return StorageLocation(place.name) { _ throws(StorageBackendError) in
      throw StorageBackendError(
        .cannotOpen, operation: "open", file: nil, detail: "\(directory) belongs to one host of a multi-host cluster",
        advice: "start it with `borealis host \(ShellWord.quoted(directory))`")
    }
  }

  /// Returns the options of the host in `directory`, or nil if one process runs all instances.
  package func hostOptions(in directory: String) throws(ControlError) -> ClusterHost.Options? {
    guard let host else { return nil }
    guard let nodes else {
      throw ControlError(
        "\(Self.path(in: directory)) has \"host\" but no \"nodes\"; add the addresses of the storage nodes")
    }
    var options = ClusterHost.Options(host.name, nodes: nodes, security: security(in: directory))
    options.failover = ClusterHost.FailoverOptions(
      listening: host.listen, store: try etcdStore(host.etcd, bundle: bundlePath(in: directory)))
    options.region = try regionOptions(in: directory)
    options.mode = try ManagedNetwork.load(from: directory)?.service != nil ? .service : .cluster
    return options
  }
  /// Probes each member of a host's etcd, and returns nil if that is not possible; blocks for two seconds at most.
  package func probeEtcd(in directory: String) -> [StoreMemberHealth]? {
    let store = try? etcdStore(host?.etcd ?? [], bundle: bundlePath(in: directory))
    return (store as? any ReplicatedClusterStore)?.probeMembers()
  }
  /// Returns the options of the Region in `directory`, or nil if the cluster is not a Region.
  package func regionOptions(in directory: String) throws(ControlError) -> RegionHost.Options? {
    guard let region else { return nil }
    var own = self
    own.bundle = region.bundle ?? bundle
    var options = RegionHost.Options(region.name, listening: region.listen, security: own.security(in: directory))
    options.following = region.followed
    options.directory = directory
    options.waitsForSecondary = region.waitsForSecondary ?? true
    let network: ManagedNetwork? = try ManagedNetwork.load(from: directory)
    (options.forwardsWrites, options.isManaged) = (network?.forwardsWrites ?? true, network != nil)
    if let global = network?.service?.global {
      (options.database, options.mayFound) = (global.database, !global.isCopy)
    }
    return options
  }
  /// The configured listening address of a host or a Region, without its port, or nil for any other cluster.
  package var listeningHost: String? { (host?.listen ?? region?.listen).flatMap { try? TCPAddress($0).host } }
  /// The names and addresses by which clients reach the address in `listen`; connection strings use the first.
  ///
  /// The setting `listen` is the IP address of the endpoints, and does not apply to a host or a Region.
  package var listenNames: [String] {
    guard let listen, listeningHost == nil else { return [] }
    guard listen == "0.0.0.0" else { return [listen] }
    let addresses = NetworkRange.ofThisMachine.map { String($0.description.prefix { $0 != "/" }) }
    return addresses.filter { !$0.contains(":") && !$0.hasPrefix("127.") } + ["127.0.0.1", Self.hostName]
  }
  private static var hostName: String {
    var bytes = [UInt8](repeating: 0, count: 256)
    gethostname(&bytes, bytes.count - 1)
    return String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self).lowercased()
  }
  static func check(listen: String) throws(ControlError) {
    var bytes = in_addr()
    guard inet_pton(AF_INET, listen, &bytes) != 1 else { return }
    throw ControlError("specify an IPv4 address without a port, such as 10.0.0.1 or 0.0.0.0; --port sets the port")
  }
  /// Refuses an address in `listen` on which the endpoints cannot listen.
  package func checkListeningAddress() throws(ControlError) {
    guard let listen else { return }
    guard listeningHost == nil else {
      throw ControlError("a host or a Region accepts clients on its own address; remove the setting \"listen\"")
    }
    guard ListeningAddress.isFree(listen, 0) else {
      throw ControlError("\(listen) is not an address of this machine; specify another one with --listen, or 0.0.0.0")
    }
  }
  /// The names for the servers' certificates that are known before the cluster runs.
  package var knownServerNames: [String] {
    let machines = (host == nil ? [] : nodes ?? []).compactMap { try? TCPAddress($0).host }
    return machines + [listeningHost].compactMap(\.self) + listenNames + (serverNames ?? [])
  }
  /// The names of the cluster's machines that are known before it runs.
  package var knownMachineNames: [String] {
    ((nodes ?? []) + (region?.followed ?? [])).compactMap { try? TCPAddress($0).host }
      + [listeningHost].compactMap(\.self)
  }
  /// Refuses anything but IP addresses and host names, which may begin with a wildcard label.
  package static func check(serverNames: [String]) throws(ControlError) {
    for name in serverNames {
      var bytes = in6_addr()
      let isAddress = inet_pton(AF_INET, name, &bytes) == 1 || inet_pton(AF_INET6, name, &bytes) == 1
      let isName =
        name.utf8.count <= 253 && name.allSatisfy(\.isASCII) && name.contains(where: \.isLetter)
        && name.wholeMatch(of: /(\*\.)?[A-Za-z0-9\-]+(\.[A-Za-z0-9\-]+)*/) != nil
      guard isAddress || isName else {
        throw ControlError("the server name '\(name)' is not a valid host name or IP address")
      }
    }
  }
  /// Returns the address on which the servers of a host or a Region listen; blocks.
  ///
  /// With mutual TLS, a host name that resolves to loopback here is replaced by an address that other machines reach.
  package func serverHost(in directory: String) -> String? {
    guard let listeningHost, case .mutualTLS = security(in: directory) else { return listeningHost }
    let others = (nodes ?? []) + (region?.followed ?? [])
    return TCPAddress(host: listeningHost, port: 0).outwardHost(to: others.compactMap { try? TCPAddress($0) })
  }
}

/// Returns the cluster store for the etcd members at `endpoints`, without connecting to them yet.
package func etcdStore(_ endpoints: [String], bundle: String?) throws(ControlError) -> any ClusterStore {
  #if Etcd
    do { return try EtcdStore(endpoints: endpoints, bundle: bundle) } catch { throw ControlError(error.detail) }
  #else
    throw ControlError("cannot use etcd: this program was built without the trait Etcd; build it with `make tool`")
  #endif
}

#if Etcd
  extension EtcdStore: RelocatableStore {}
#endif

extension TCPOptions.Security {
  /// Selects the mode from the options `--bundle` and `--insecure`, or from the settings with those names.
  package init(bundle: String?, isInsecure: Bool) {
    self = bundle.map { .mutualTLS(bundle: $0) } ?? (isInsecure ? .insecure : .loopback)
  }
}
