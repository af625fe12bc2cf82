import BorealisEncryption
public import Borealis
import BorealisParsing
import Foundation
import BorealisSystem

/// The settings of a cluster, as `cluster.json` in its directory holds them.
public struct ClusterFile: Sendable, Hashable {
  /// An instance.
  public struct Instance: Codable, Sendable, Hashable {
    /// Its name.
    public var identifier: String
    /// `writer` or `reader`.
    public var role: InstanceRole
    /// Its instance class, serverless capacity range or memory size, as the option `--class` accepts it.
    public var size: String
    /// Its promotion tier.
    public var tier: Int
    /// Its zone.
    public var zone: String?

    package init(identifier: String, role: InstanceRole, size: String, tier: Int, zone: String?) {
      self.identifier = identifier
      self.role = role
      self.size = size
      self.tier = tier
      self.zone = zone
    }
  }
  /// A custom endpoint.
  public struct Endpoint: Codable, Sendable, Hashable {
    /// Its name.
    public var name: String
    /// The roles of its members.
    public var kind: CustomEndpoint.Kind
    /// Its static members, if it has any.
    public var only: [String]?
    /// Its excluded members, if it contains all other instances.
    public var allExcept: [String]?
  }
  /// The settings of one host of a multi-host cluster.
  public struct Host: Codable, Sendable, Hashable {
    /// Its name.
    public var name: String
    /// Its `host:port` address; the endpoints of a server engine use the same host name or IP address.
    public var listen: String
    /// The members of etcd.
    public var etcd: [String]

    /// Describes a host.
    public init(name: String, listen: String, etcd: [String]) {
      self.name = name
      self.listen = listen
      self.etcd = etcd
    }
  }
  /// The settings of a Region of a global database.
  public struct Region: Codable, Sendable, Hashable {
    /// Its name.
    public var name: String
    /// Its `host:port` address; the endpoints of a server engine use the same host name or IP address.
    public var listen: String
    /// The comma-separated addresses of the Regions through which it has joined, or nil for the first Region.
    public var follow: String?
    /// The file with the key and certificates for connections to other Regions; nil to use `ClusterFile.bundle`.
    public var bundle: String?
    /// Whether it accepts no writes after a start as the primary until it reaches the other Regions; nil means true.
    public var waitsForSecondary: Bool?

    /// Describes a Region.
    public init(name: String, listen: String, follow: String?) {
      self.name = name
      self.listen = listen
      self.follow = follow
    }
    /// The addresses in `follow`.
    package var followed: [String] { follow?.split(separator: ",").map(String.init) ?? [] }
  }
  /// The version of this file's format.
  public var format = 1
  /// The cluster's name.
  public var identifier: String
  /// The engine.
  public var engine = EngineKind.standard.name
  /// The replication policy, which is fixed when the volume is created.
  public var replication = FullAndTailPolicy().name
  /// The volume's location in Ceph, `rados:POOL` or `rados:POOL/NAME`, or nil for files in the directory.
  public var storage: String?
  /// The `host:port` addresses of the storage machines, or nil if the nodes run in the cluster's process.
  public var nodes: [String]?
  /// The file with this process's key and certificates for other machines, or nil if it uses none.
  public var bundle: String?
  /// Whether connections to other machines use no TLS; nil means false.
  public var insecure: Bool?
  /// This host of a multi-host cluster, or nil if one process runs all instances.
  public var host: Host?
  /// This Region of a global database, or nil if the cluster is not a Region.
  public var region: Region?
  /// The number of spare storage nodes.
  public var spares = 0
  /// The zones.
  public var zones = ["a", "b", "c"]
  /// The instances.
  public var instances: [Instance]
  /// The custom endpoints.
  public var endpoints: [Endpoint] = []
  /// The ports of a server engine's endpoints by their names, and the port of the DNS server (`nameServer`).
  ///
  /// They are stored so that clients can keep their addresses.
  public var ports: [String: UInt16]?
  /// The parameters of a server engine, such as `wal_level`, which all hosts and Regions share.
  public var parameters: [String: String]?
  /// Parameters that override `parameters` on this host or in this Region only.
  public var localParameters: [String: String]?
  /// Further host names and IP addresses, such as a load balancer's, to include in a server engine's certificates.
  public var serverNames: [String]?
  /// The backup destination, such as a directory or `s3://bucket/prefix`.
  ///
  /// The value `none` turns the backup off, and nil selects the folder `backup` in the cluster directory.
  public var backupTo: String?
  /// The retention period in days, from 1 to 35; nil means 1.
  public var backupDays: Int?
  /// Whether the backup is written to the folder `spool` and forwarded from there; nil means false.
  public var backupSpool: Bool?
  /// The destinations in which to look for the source backup of a clone or a restore, if that backup has moved.
  public var backupSources: [String]?
  /// The storage tier for cost estimates, `standard` or `io-optimized`; nil means `standard`.
  public var storageTier: String?
  /// The reader scaler in the syntax of `BuiltInScalers`, or nil if reader auto scaling is off.
  public var readerScaling: String?
  /// The replica lag in seconds above which the reader endpoint avoids a reader; nil for 10.
  public var maxReaderLag: Double?
  /// The name of a server engine's superuser; nil for the engine's default.
  package var superuser: String?
  /// The database to which clients of a server engine connect by default; nil for the engine's default.
  package var database: String?
  /// The key that encrypts the cluster at rest, such as `file:/etc/orders.key`; nil if it is not encrypted.
  public var key: String?
  /// The keys that are only used for reading: former keys, and those of the backups that a clone or a restore reads.
  public var otherKeys: [String]?
  /// The networks from which clients may connect besides the cluster's own machines; nil for all.
  public var allow: [String]?
  /// The credentials file with the access keys for IAM database authentication; nil if that is disabled.
  public var iamCredentials: String?
  /// The connection proxy, which runs on every host; nil if there is none.
  public var proxy: ProxySettings?
  /// The major version of PostgreSQL with which the database is created; nil for the newest one that is installed.
  ///
  /// It has no effect on a database that exists.
  public var initialVersion: Int?
  /// Whether SQLite readers also accept write transactions, which the writer validates and commits; nil means false.
  public var multipleWriters: Bool?
  /// Whether Parallel Query is enabled; nil means false.
  public var parallelQuery: Bool?
  /// The models that SQL can call, by name, each as in `openai:URL,model=NAME`.
  public var models: [String: String]?
  /// Whether the statements that change a SQLite database are audited; nil for no.
  public var auditSQL: Bool?
  /// For how many days audit records are kept; nil for 90.
  public var auditDays: Int?
  /// Whether the first start is incomplete, so that the next start may still change the initial settings.
  public var isBegun: Bool?
  /// The IP address of the endpoints and the proxy, or `0.0.0.0` for all addresses; nil for the loopback interface.
  public var listen: String?
  /// The size of the volume's pages, fixed when the volume is created; nil for 8192.
  public var pageSize: Int?
  /// The backend from `PluginRegistry` that stores the volume, as `NAME` or `NAME:ARGUMENT`; nil for local files.
  public var backend: String?
  /// The names of the settings for which an embedding Swift program supplies objects, such as a custom backend.
  package var program: [String]?
  /// The JSON of the settings in `ClusterSetting.all` that have no property of this type.
  package var otherSettings: [String: String] = [:]
  /// The key of the DNS server in `ports`, which no endpoint can have as its name.
  public static let nameServer = "name server"

  /// Describes a new cluster: a writer and `readers` readers of one class.
  public init(identifier: String, readers: Int, size: String) {
    self.identifier = identifier
    let zones = ["a", "b", "c"]
    instances = (0...max(0, readers)).map { i in
      Instance(
        identifier: "\(identifier)-\(i + 1)", role: i == 0 ? .writer : .reader, size: size,
        tier: PromotionTier.standard.value, zone: zones[i % zones.count])
    }
  }

  /// The path in a cluster's directory.
  public static func path(in directory: String) -> String { directory + "/cluster.json" }

  /// Reads a directory's file, or returns nil if there is none.
  public static func load(from directory: String) throws(ControlError) -> ClusterFile? {
    let path = path(in: directory)
    guard let data = FileManager.default.contents(atPath: path) else {
      guard FileManager.default.fileExists(atPath: path) else { return nil }
      throw ControlError("cannot read \(path); check its owner and permissions")
    }
    var file = try lastRead.value(for: data) { () throws(ControlError) in try read(data, path: path) }
    if file.format == standbyFormat, file.standbyOf != nil { file.format = 1 }
    guard file.format == 1 else {
      throw ControlError(
        "\(path) has format \(file.format), but this version supports only format 1; use the version that wrote it")
    }
    // Older files call the DNS server `dns`, which is also a valid name for an endpoint.
    if let port = file.ports?["dns"], !file.endpoints.contains(where: { $0.name == "dns" }) {
      file.ports?["dns"] = nil
      file.ports?[nameServer] = port
    }
    return file
  }
  /// Reads the file of a directory that must contain a cluster.
  package static func existing(in directory: String) throws(ControlError) -> ClusterFile {
    guard let file = try load(from: directory) else {
      throw ControlError("\(directory) contains no cluster; create one with `borealis up`")
    }
    return file
  }
  private static let lastRead = LastResult<Data, ClusterFile>()
  /// Replaces the file atomically.
  package func save(in directory: String) throws(ControlError) {
    let path = ClusterFile.path(in: directory)
    var stored: ClusterFile = self
    if standbyOf != nil { stored.format = Self.standbyFormat }
    do {
      try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
      try Files.write(try JSONText.checked(stored, .pretty) + "\n", to: path, mode: 0o600)
    } catch { throw ControlError("cannot write \(path): \((error as? SystemError)?.detail ?? "\(error)")") }
  }

  /// Makes the file accessible only to its owner, because it may hold credentials.
  ///
  /// An earlier release or an editor may have left it readable by others. The call also protects `cluster.json.edited`,
  /// which keeps a user's edits that were invalid or conflicted with another machine's.
  package static func restrictAccess(in directory: String, warn: (String) -> Void) {
    for path in [path(in: directory), path(in: directory) + ".edited"] {
      var status = stat()
      guard stat(path, &status) == 0, status.st_mode & 0o077 != 0 else { continue }
      if chmod(path, status.st_mode & 0o700) == 0 { continue }
      let reason = Files.reason(errno)
      warn("warning: cannot make \(path) private, although it may hold credentials: \(reason)")
    }
  }

  /// Records the instances, endpoints and ports that a running cluster has now.
  package mutating func update(from status: ClusterStatus, _ customEndpoints: [CustomEndpoint]) {
    let before = instances
    // A reader that auto scaling has added is normally omitted, because the scaler adds it again. It is saved only if
    // it has become the writer, or if a custom endpoint lists it, because listed instances must exist when the cluster
    // starts.
    let named = Set(status.endpoints.flatMap { ($0.staticMembers ?? []) + ($0.excludedMembers ?? []) })
    let kept = status.instances.filter { $0.isScaled != true || $0.isWriter || named.contains($0.identifier) }
    instances = kept.map { instance in
      func name(_ text: String?) -> String? {
        text.flatMap { try? BuiltInScalers.capacity(named: $0) }.flatMap { BuiltInScalers.name(of: $0) }
      }
      // The user's spelling of an unchanged size is kept. A custom scaler has no text form, so its memory size is
      // saved.
      let written = before.first { $0.identifier == instance.identifier }?.size
      let size = name(written) == instance.size ? written : name(instance.size)
      return Instance(
        identifier: instance.identifier, role: InstanceRole(rawValue: instance.role) ?? .reader,
        size: size ?? "\(max(64, instance.memoryBytes >> 20)) MiB", tier: instance.tier, zone: instance.zone)
    }
    if ports != nil {
      // The list is rebuilt from the endpoints. The DNS server is not an endpoint, so its port is carried over.
      var known = ports?.filter { $0.key == ClusterFile.nameServer } ?? [:]
      for endpoint in status.endpoints {
        known[endpoint.name] =
          endpoint.address?.split(separator: ":").last.flatMap { UInt16($0) } ?? ports?[endpoint.name]
      }
      ports = known
    }
    setEndpoints(customEndpoints)
  }
  package mutating func setEndpoints(_ customEndpoints: [CustomEndpoint]) {
    endpoints = customEndpoints.map { endpoint in
      switch endpoint.members {
      case .only(let list): Endpoint(name: endpoint.name, kind: endpoint.kind, only: list.map(\.name))
      case .allExcept(let list): Endpoint(name: endpoint.name, kind: endpoint.kind, allExcept: list.map(\.name))
      }
    }
  }

  /// Refuses a cluster that was renamed only in `cluster.json`.
  ///
  /// Its secrets are in a folder with the old name, so it would generate a new password that the database rejects.
  private func checkName(in directory: String) throws(ControlError) {
    let servers = engineKind.folder(in: directory)
    let names = ((try? FileManager.default.contentsOfDirectory(atPath: servers)) ?? []).filter {
      FileManager.default.fileExists(atPath: "\(servers)/\($0)/secrets/superuser-password")
    }
    guard !names.isEmpty, !names.contains(identifier) else { return }
    throw ControlError(
      """
      the cluster in \(directory) was named '\(names.sorted().joined(separator: "', '"))', but cluster.json names \
      it '\(identifier)'; restore the old name in that file, or also rename the directory in \(servers)
      """)
  }
  /// The names of the storage tiers.
  public static let storageTiers = ["standard", "io-optimized"]
  /// The storage tier.
  public func tier() throws(ControlError) -> Storage.Tier {
    switch storageTier {
    case nil, "standard": return .standard
    case "io-optimized": return .ioOptimized
    case let other?: throw ControlError("unknown storage tier '\(other)'; valid values are standard, io-optimized")
    }
  }
  /// Returns the configuration of the cluster in `directory`; `server` is its engine, unless that is SQLite.
  ///
  /// - Throws: An error if a setting is invalid, or names an unavailable instance class, policy or engine.
  public func configuration(
    in directory: String, engine server: (any ComputeEngine)? = nil
  ) throws(ControlError) -> ClusterConfiguration {
    try configuration(in: directory, engine: server, over: nil)
  }
  /// Returns the configuration, and takes from `base` whatever the settings of this file do not describe.
  package func configuration(
    in directory: String, engine server: (any ComputeEngine)?, over base: ClusterConfiguration?
  )
    throws(ControlError) -> ClusterConfiguration
  {
    if let program, base == nil {
      throw ControlError(
        "only the Swift program that created the cluster in \(directory) can start it, because that program "
          + "supplies these settings: \(program.joined(separator: ", "))")
    }
    let available = server?.name ?? EngineKind.standard.name
    guard engine == available else {
      throw ControlError("engine '\(engine)' is not available; the available engine is \(available)")
    }
    if server != nil, isBegun != true { try checkName(in: directory) }
    var configuration = base ?? ClusterConfiguration(identifier)
    configuration.zones = zones
    // The parameters in the file keep a copy quiet.
    configuration.features.allowsLiveCopy = true
    configuration.allowsEmptyEndpoints = ManagedNetwork.exists(in: directory)
    configuration.engine = server ?? base?.engine
    configuration.storage = try volume(in: directory, over: base?.storage)
    configuration.encryption = configuration.storage.encryption
    configuration.backup = try backup(in: directory)
    configuration.backup.sources += base?.backup.sources ?? []
    try apply(ClusterSetting.all, to: &configuration)
    configuration.localCache.clusterDirectory = directory
    configuration.instances = try instances.map { instance throws(ControlError) in
      let size: any CapacityScaler
      do { size = try BuiltInScalers.capacity(named: instance.size) } catch { throw ControlError("\(error)") }
      return InstanceConfiguration(
        instance.role, size, tier: PromotionTier(instance.tier),
        identifier: InstanceIdentifier(instance.identifier), zone: instance.zone)
    }
    configuration.customEndpoints = endpoints.map { endpoint in
      let names = (endpoint.only ?? endpoint.allExcept ?? []).map { InstanceIdentifier($0) }
      return CustomEndpoint(endpoint.name, endpoint.kind, endpoint.only != nil ? .only(names) : .allExcept(names))
    }
    return configuration
  }
  /// Describes the volume of the cluster in `directory`; nothing is opened yet.
  package func volume(in directory: String, over base: Storage? = nil) throws(ControlError) -> Storage {
    var volume = base ?? Storage(.inMemory)
    if program?.contains("storage") != true {
      volume.place = try place(in: directory)
    } else if base == nil {
      throw ControlError("only the Swift program that created the cluster in \(directory) can open its volume")
    }
    if base == nil || program?.contains("replication") != true {
      volume.replication = try PluginRegistry.policy(replication)
    }
    // At its first start, a directory may find an existing volume on remote storage that was created with `aurora`, the
    // former default policy. `.standard` accepts such a volume, whereas an explicit `FullAndTailPolicy` does not.
    if isBegun == true, volume.replication is FullAndTailPolicy { volume.replication = .standard }
    volume.place.backupBeside = { .beside(directory) }
    volume.spares = spares
    volume.remoteBackend = backend
    volume.nodes.pageSize = pageSize ?? Storage.defaultNodes.pageSize
    volume.owner = (identifier, engine, zones)
    volume.encryption = try keyring(in: directory)
    if let network = try ManagedNetwork.load(from: directory) {
      volume.volume.formatLevel = min(network.formatLevel ?? FormatLevel.previous, FormatLevel.supported)
    }
    return volume
  }
}
