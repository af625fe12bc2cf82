import BorealisService
import BorealisEncryption
import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisSystem
import Foundation

/// The directory of a service, which one process at a time may open; all calls block.
///
///     catalog.json      the desired state
///     service.json      the identity under which the catalog is backed up
///     events.log        the events, one JSON object on each line
///     secrets/data-key  the wrapped key of the catalog and of the authority's key, if the service has a key
///     audit.json        the settings of the audit trail; audit/ has its latest records
///     ca.crt            the certificate authority of all clusters; its key is in authority/
///     clusters/ID/      the directory of each cluster
///     restores/ID/      the temporary files of a restore or a clone, in a service on several machines
///     backups/ID/       the backup of each cluster, unless another destination is configured
///     backups/service/  the backup of the catalog and of the audit trail, in the same destination
final class ServiceDirectory: Sendable {
  /// The absolute path.
  let path: String
  private let backups: String
  /// The first address of the pool of networks, and the number of /24 networks in it.
  private let pool: (first: UInt32, count: UInt32)
  private let lock: Guarded<Int32>

  init(_ given: String, _ options: LifecycleService.Options) throws(LifecycleError) {
    do {
      let absolute = URL(fileURLWithPath: given).standardizedFileURL.path
      try Self.check(absolute, options, isLeader: options.machine != nil)
      pool = try Self.pool(options.addresses, for: absolute, machine: options.machine)
      backups =
        try options.backupDestination.map {
          $0.contains("://") ? try BackupDestination(written: $0).location : URL(fileURLWithPath: $0).standardized.path
        } ?? absolute + "/backups"
      path = absolute
      try ClusterDirectory.prepare(absolute)
      // Wait longer in a service on several machines, where a replaced leader holds the lock for a few seconds as it
      // exits.
      lock = Guarded(try platform.lock(absolute, file: "serve.lock", seconds: options.machine == nil ? 2 : 10))
    } catch { throw LifecycleError(.unavailable, nil, "\(error)") }
  }
  deinit { unlock() }

  static func check(_ path: String, _ options: LifecycleService.Options, isLeader: Bool = false) throws(ControlError) {
    // The longest resource ID has 25 characters, and the path of a Unix socket has at most 107 bytes.
    let longest = 107 - ClusterDirectory.socketPath(in: "/clusters/").utf8.count - 25
    guard path.utf8.count <= longest else {
      throw ControlError("the path \(path) is too long for the clusters' Unix sockets; use at most \(longest) bytes")
    }
    guard !Files.exists(ClusterFile.path(in: path)) else {
      throw ControlError("\(path) is the directory of a single cluster; specify another directory for the service")
    }
    let policy = try PluginRegistry.policy(options.replication)
    try PluginChoice.check(options, opensSink: !isLeader)
    try checkPeers(options)
    if let pool = options.storage {
      guard !pool.contains("/") else { throw ControlError("specify only a pool as the storage, as in rados:POOL") }
      let address = try StorageAddress(pool + "/service")
      do throws(StorageBackendError) { try address.connect().check(policy) } catch { throw ControlError(error) }
    }
    guard options.backupDestination != ClusterFile.noBackup else {
      throw ControlError("the clusters of a service need a backup for snapshots and restores; specify a destination")
    }
    if options.machine != nil {
      guard options.backupDestination != nil, options.storage == nil, policy.zones == 3 else {
        throw ControlError(
          "a service of several machines needs a --backup-to that all of them reach, and stores its volumes in three "
            + "zones; omit --storage and --replication")
      }
    }
    if let pattern = options.endpointNames {
      guard options.machine != nil, options.hostsFile != nil, NameTemplate(pattern) != nil else {
        throw ControlError(
          "--endpoint-names needs --machine, --hosts-file and a lowercase DNS name such as 'rds-*.example.com', whose "
            + "first label has at most 40 characters and then a star")
      }
    }
    guard options.keys.isEmpty || options.keys[LifecycleService.Options.defaultKey] != nil else {
      throw ControlError("the service has keys with names, but no default key; also specify --key without a name")
    }
    for key in options.keys.values {
      try KeyName.check(key, isOutside: [path] + [options.backupDestination].compactMap(\.self))
    }
    guard Files.isExecutable(options.program) else {
      throw ControlError("\(options.program) is not a program; set the option `program` to the path of borealis")
    }
  }
  private static func checkPeers(_ options: LifecycleService.Options) throws(ControlError) {
    guard !options.peers.isEmpty else { return }
    guard let folder = options.machine else {
      throw ControlError("--peer needs a service of several machines (--machine)")
    }
    var taken: Set<String> = Set(try MachineIdentity(in: folder).members.map(\.address))
    for (region, hosts) in options.peers.sorted(by: { $0.key < $1.key }) {
      guard IdentifierRules.problem(of: region) == nil, !hosts.isEmpty,
        hosts.allSatisfy({ (try? TCPAddress(address($0, 1)))?.host == $0 && taken.insert($0).inserted })
      else {
        throw ControlError(
          "--peer \(region) is invalid; specify a Region and the addresses of its own service's machines, without ports"
        )
      }
    }
  }
  /// Creates the folders and the certificate authority, unless they exist.
  ///
  /// `files` has the contents of files to restore, by relative path. If it includes an authority, no new one is
  /// created.
  func prepare(_ options: LifecycleService.Options, restoring files: [String: String] = [:]) throws {
    let folder = SecretFolder(path)
    try Self.protect(folder, options)
    try Files.makeDirectory(path + "/clusters", mode: 0o711)
    try Files.makeDirectory(path + "/authority", mode: 0o700)
    for name in CatalogCopy.fileNames {
      guard let text = files[name] else { continue }
      let stored = try name.hasSuffix(".key") ? folder.sealed(text) : text
      try Files.write(stored, to: "\(path)/\(name)", mode: 0o600)
    }
    let made = try ServerCertificates.makeAuthority(in: path + "/authority", cluster: "service")
    if let text = Files.text(of: made), Files.text(of: authority)?.hasPrefix(text) != true {
      try Files.write(text, to: authority, mode: 0o644)
    }
  }
  /// Uses the default key to encrypt the catalog and the certificate authority's private key.
  ///
  /// The named keys are not needed here, so that the withdrawal of one affects only its own clusters.
  private static func protect(_ folder: SecretFolder, _ options: LifecycleService.Options) throws {
    guard let key = options.keys[LifecycleService.Options.defaultKey] else {
      guard folder.isEncrypted else { return }
      throw ControlError("the service in \(folder.path) is encrypted; specify its key with --key")
    }
    do {
      for name in platform.plantedBug == .needAllKeys ? options.keys.sortedValues : [key] {
        _ = try Keyring.probe(platform.provider(ofKey: name))
      }
      try KeyName.keyring(key, others: options.otherKeys).protect(folder)
    } catch { throw ControlError("the catalog cannot be opened without the service's default key: \(error)") }
    for name in ["catalog.json", "authority/ca.key"] { try folder.encryptInPlace("\(folder.path)/\(name)") }
  }
  /// Records the encryption keys of `options` in the catalog, and opens the audit trail.
  ///
  /// Keys that were used before stay in the catalog as `formerKeys`, so that older data can still be decrypted.
  func openAudit(_ options: LifecycleService.Options, _ store: CatalogStore) throws(LifecycleError) -> AuditTrail {
    do {
      if let lost = store.current.clusters.first(where: { $0.keyName.map { options.keys[$0] == nil } == true }) {
        throw ControlError(
          "cluster \(lost.identifier) uses the key named \(lost.keyName ?? ""); specify it with --key NAME=KEY")
      }
      try store.change { catalog in
        let former = Set(catalog.allKeys + options.otherKeys).subtracting(options.keys.values).sorted()
        (catalog.keys, catalog.formerKeys) = (options.keys.isEmpty ? nil : options.keys, former.isEmpty ? nil : former)
        catalog.releasedKeys?.removeAll(where: options.keys.values.contains)
      }
      return try AuditTrail(ofServiceIn: path, auditSettings(for: store.current))
    } catch { throw LifecycleError(.unavailable, nil, "\(error)") }
  }
  func auditSettings(for catalog: Catalog) -> AuditTrail.Settings {
    let key: String? = catalog.keys?[LifecycleService.Options.defaultKey]
    let others: [String] = catalog.allKeys.filter { $0 != key }
    return AuditTrail.Settings(name: "service", location: backupLocation(of: "service"), key: key, otherKeys: others)
  }
  /// Lets another service open the directory.
  func unlock() {
    lock.withLock { descriptor in
      guard descriptor >= 0 else { return }
      SecretFolder(path).release()
      Files.closeLocked(descriptor)
      descriptor = -1
    }
  }

  var authority: String { path + "/ca.crt" }
  /// Returns whether a cluster that was set up has since lost its `cluster.json` or its volume.
  func hasLostDirectory(_ cluster: ClusterRecord) -> Bool {
    guard cluster.phase != .new else { return false }
    if let placement = cluster.placement { return placement.isLost }
    // Check the volume too, because a process whose directory was deleted may have written `cluster.json` again.
    return !Files.exists(ClusterFile.path(in: directory(of: cluster.id)))
      || cluster.phase == .created && !hasVolume(cluster)
  }
  /// Returns whether the directory of a cluster may have storage nodes, or the record of its volume in Ceph.
  func hasVolume(_ cluster: ClusterRecord) -> Bool {
    Self.mayHaveVolume(in: directory(of: cluster.id), hasCustomBackend: cluster.plugins?.backend != nil)
  }
  /// Returns false only if a cluster directory is known to have no volume.
  ///
  /// The service deletes a directory without a volume and restores the cluster from its backup, so a wrong answer of
  /// false would destroy data. The result is therefore true if the directory exists but cannot be listed.
  static func mayHaveVolume(in directory: String, hasCustomBackend: Bool = false) -> Bool {
    guard let stream = opendir(directory) else { return errno != ENOENT && errno != ENOTDIR }
    defer { closedir(stream) }
    while true {
      errno = 0
      guard let entry = readdir(stream) else { return errno != 0 }
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      if name.hasPrefix("zone-") || name == "stored.json" || hasCustomBackend && name.hasPrefix("volume.") {
        return true
      }
    }
  }
  /// Returns the directories of the clusters that a catalog does not have.
  func unlistedClusters(_ catalog: Catalog) -> [String] {
    Files.names(in: path + "/clusters").filter { catalog.cluster(id: $0) == nil }.map(directory(of:))
      .filter { Files.exists(ClusterFile.path(in: $0)) }
  }
  func directory(of cluster: String) -> String { "\(path)/clusters/\(cluster)" }
  func backupLocation(of cluster: String, in destination: String? = nil) -> String {
    Self.location(of: cluster, inDestination: destination ?? backups)
  }
  static func location(of cluster: String, inDestination backups: String) -> String {
    // The URL of a bucket can end with options after a `?`, so the cluster's folder is inserted before them.
    let address = backups.prefix { $0 != "?" || !backups.contains("://") }
    return address + (address.hasSuffix("/") ? "" : "/") + cluster + backups.dropFirst(address.count)
  }
  /// Gives a cluster the service's certificate authority, unless it has one.
  func installAuthority(for file: ClusterFile, in directory: String, keepsPassword: Bool) throws {
    try Self.install(for: file, in: directory, keepsPassword: keepsPassword) { name in
      try SecretFolder(path).text(of: "\(path)/authority/\(name)")
    }
  }
  /// Gives a cluster a certificate authority unless it has one; `authority` returns the text of each of its files.
  ///
  /// With `keepsPassword`, the database has a superuser password that the service does not know and must not replace.
  static func install(
    for file: ClusterFile, in directory: String, keepsPassword: Bool, authority: (String) throws -> String?
  ) throws {
    let secrets = ServerSecrets(in: file.secretFolder(in: directory).path)
    guard !Files.exists(secrets.folder.path + "/secrets/ca.crt") else { return }
    try Files.makeDirectory(secrets.folder.path + "/secrets", mode: 0o711)
    if keepsPassword { try secrets.write("", as: ServerSecrets.unknownMark) }
    defer { secrets.folder.release() }
    if file.key != nil { try file.keyring()?.protect(secrets.folder) }
    for name in ["ca.key", "ca.crt"] {
      guard let text = try authority(name) else {
        throw ControlError("cannot read authority/\(name) in the service's directory; restore that file")
      }
      try secrets.write(text, as: name)
    }
  }

  // MARK: Addresses

  private static func pool(_ text: String?, for path: String, machine: String?) throws(ControlError) -> (UInt32, UInt32)
  {
    guard let text else {
      let name = try machine.map(MachineIdentity.init(in:))?.service
      // The default pool is a range of loopback addresses that depends on an FNV-1a hash of the service's name or path,
      // so that two services on one machine seldom get the same pool.
      let hash = FNV.hash32(name ?? path)
      guard name == nil else { return (127 << 24 | (1 + hash % 14) << 20, 4096) }
      return (127 << 24 | (1 + hash % 254) << 16, 256)
    }
    let parts = text.split(separator: "/").map(String.init)
    var address = in_addr()
    guard parts.count == 2, inet_pton(AF_INET, parts[0], &address) == 1, let bits = UInt32(parts[1]),
      (8...24).contains(bits)
    else { throw ControlError("'\(text)' is not an IPv4 network of size /8 to /24; use a form such as 10.88.0.0/16") }
    return (UInt32(bigEndian: address.s_addr) & ~(UInt32.max >> bits), 1 << (24 - bits))
  }
  /// Returns the first three bytes of a network that no cluster has, and in which `port` is free.
  func allocateNetwork(port: UInt16, in catalog: Catalog) throws(LifecycleError) -> String {
    let taken = Set(catalog.clusters.map(\.network) + catalog.proxies.map(\.network) + ["127.0.0"])
    // The search starts at a random network, so that a new cluster is unlikely to get the addresses of a cluster that
    // was just deleted, whose clients may still try to connect.
    let start = UInt32.random(in: 0..<pool.count)
    let unused = (0..<pool.count).lazy.map { [pool] index in
      let address = pool.first + ((start + index) % pool.count) * 256
      return "\(address >> 24).\(address >> 16 & 255).\(address >> 8 & 255)"
    }.filter { !taken.contains($0) }
    guard let first = unused.first else {
      throw LifecycleError(
        .quotaExceeded, .cluster, "All networks of the service are in use. Delete a cluster, or widen --addresses.")
    }
    guard let free = unused.prefix(16).first(where: { ListeningAddress.isFree($0 + ".1", port) }) else {
      throw LifecycleError(
        .invalidValue, .cluster,
        "The cluster cannot listen on \(first).1:\(port). Either a program uses that port on all addresses, or the "
          + "address does not belong to this machine. Specify another port, or stop that program.")
    }
    return free
  }
}
