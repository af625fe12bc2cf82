import Borealis
import BorealisParsing
import Foundation

extension ClusterSetting {
  /// The settings in the order in which they are listed and applied.
  static let builtIn = general + storage + scaling + backup + security + machines

  private static let general = [
    Self(
      "format", \.format.required, .file, .bookkeeping, copy: .clone, default: "1",
      "The version of the format."),
    Self(
      "identifier", \.identifier.required, .file, .creation, copy: .restore, default: "demo",
      "The cluster's name."),
    Self(
      "engine", \.engine.required, .file, .creation, copy: .clone, default: "sqlite",
      "The database engine.", values: .words { EngineKind.all.map(\.name) }),
    Self(
      "initialVersion", \.initialVersion, .file, .bookkeeping, copy: .restore, default: "the newest",
      "The major version of PostgreSQL with which the database is created."),
    Self(
      "superuser", \.superuser, .file, .creation, copy: .clone, default: "postgres or admin",
      "The name of PostgreSQL's superuser, or of the master user of MySQL and MariaDB.", needs: .passwords),
    Self(
      "database", \.database, .file, .creation, copy: .clone, default: "main",
      "The first database of MySQL and MariaDB, which `borealis sql` uses by default."),
    Self(
      "instances", \.instances.required, .host, .command("borealis modify"), copy: .restore,
      default: "a writer and a reader", "The instances.",
      values: .members(["identifier", "role", "size", "tier", "zone"])),
    Self(
      "endpoints", \.endpoints.required, .host, .command("borealis endpoint"), copy: .restore,
      "The custom endpoints.", values: .members(["name", "kind", "only", "allExcept"])),
    Self(
      "listen", \.listen, .host, .restart, copy: .never, default: "127.0.0.1",
      "The IP address of the endpoints and the proxy, or 0.0.0.0 for all addresses.", needs: .remoteClients,
      apply: { address, _ in try address.map(ClusterFile.check(listen:)) }),
    Self(
      "ports", \.ports, .host, .restart, copy: .replacement, default: "free ports",
      "The ports of `cluster`, `reader`, each custom endpoint and `name server`.", needs: .remoteClients),
    Self(
      "proxy", \.proxy, .region, .live, copy: .replacement, "The connection proxy.",
      values: .members(ProxySettings.keys), needs: .proxy, formatLevel: 2, apply: { proxy, _ in try proxy?.validate() }),
    Self(
      "balancing", nil, .region, .restart, copy: .restore, default: "round-robin",
      "How an endpoint chooses among its instances.", values: .words { PluginRegistry.resolverNames }, formatLevel: 3,
      apply: { (name: String?, cluster) in cluster.balancing = try PluginRegistry.resolver(name ?? "round-robin") }),
    Self(
      "maxReaderLag", \.maxReaderLag, .region, .live, copy: .restore, default: "10",
      "The replica lag in seconds above which the reader endpoint avoids a reader.", formatLevel: 3,
      parse: { text, _ in try seconds(text) }, apply: { $1.maxReaderLag = try duration($0 ?? 10) }),
    Self(
      "healthChecks", nil, .region, .restart, copy: .restore, default: "100 ms, 500 ms, 3, 1000 ms",
      "How failed instances are detected, and how long a planned failover waits for transactions.",
      values: .members(HealthChecks().members.map(\.key)), formatLevel: 3,
      apply: { (values: [String: UInt32]?, cluster) in cluster.healthChecks = HealthChecks(values ?? [:]) }),
    Self(
      "parameters", \.parameters, .database, .live, copy: .clone, "The server parameters.",
      needs: .parameters),
    Self(
      "localParameters", \.localParameters, .host, .live, copy: .replacement,
      "Parameters that override `parameters` on this host or in this Region.", needs: .parameters),
    Self(
      "multipleWriters", \.multipleWriters, .region, .restart, copy: .restore, default: "false",
      "Whether write transactions run on the nearest instance.", needs: .multipleWriters, formatLevel: 3,
      apply: { $1.multipleWriters = $0 == true ? $1.multipleWriters ?? MultipleWriters() : nil }),
    Self(
      "parallelQuery", \.parallelQuery, .region, .restart, copy: .restore, default: "false",
      "Whether large scans run in parallel.", needs: .parallelQuery, formatLevel: 3,
      apply: { if $0 == true { ParallelQuery().add(to: &$1) } else { $1.features.hasParallelQuery = false } }),
    // A restore never takes this setting from the backup, where an attacker could have set a URL to receive query data.
    Self(
      "models", \.models, .region, .restart, copy: .never,
      "The models that SQL can call, each as `KIND:URL,OPTION=VALUE,…`.", needs: .models, formatLevel: 3,
      apply: { $1.features.models = try ModelDescription.models($0 ?? [:]) }),
    Self(
      "isBegun", \.isBegun, .file, .bookkeeping, copy: .never,
      "It is true until the first start has completed."),
    Self(
      "program", \.program, .file, .bookkeeping, copy: .never,
      "The settings whose values only the Swift program that runs the cluster can supply."),
  ]
  private static let storage = [
    Self(
      "replication", \.replication.required, .file, .creation, copy: .restore, default: "full-and-tail",
      "The replication policy.", values: .words { PluginRegistry.policies.map(\.name) }),
    Self(
      "zones", \.zones.required, .file, .creation, copy: .restore, default: "a,b,c",
      "The names of the zones."),
    Self(
      "spares", \.spares.required, .file, .restart, copy: .restore, default: "0",
      "The number of spare storage nodes.", values: .range(0...100)),
    Self(
      "pageSize", \.pageSize, .file, .creation, copy: .clone, default: "8192",
      "The size of the volume's pages."),
    Self(
      "storage", \.storage, .file, .command("borealis up --storage"), copy: .never,
      "The volume's location in Ceph, `rados:POOL` or `rados:POOL/NAME`."),
    Self(
      "backend", \.backend, .file, .creation, copy: .never,
      "A registered storage backend, as `NAME` or `NAME:ARGUMENT`, which stores the volume instead of local files."),
    // The disks differ between machines, so no other host, restore or clone takes this setting.
    Self(
      "localCache", nil, .host, .restart, copy: .never, default: "auto",
      "The instances' cache on a local disk: `off`, a size, a directory, or `DIRECTORY,SIZE`.",
      parse: { (text: String, _) in try LocalCacheOptions(parsing: text).text ?? text },
      apply: { (text: String?, cluster) in cluster.localCache = try LocalCacheOptions(parsing: text ?? "auto") }),
  ]
  private static let scaling = [
    Self(
      "readerScaling", \.readerScaling, .host, .live, copy: .restore,
      "The reader scaler, such as `1-8 cpu 0.6`.",
      parse: { text, _ in BuiltInScalers.name(of: try BuiltInScalers.readerScaler(named: text)) ?? text },
      apply: { text, cluster in
        guard let scaler = try text.map(BuiltInScalers.readerScaler(named:)) else { return cluster.readerScaling = nil }
        cluster.readerScaling = cluster.readerScaling ?? ReaderScaling(scaler)
        cluster.readerScaling?.scaler = scaler
      }),
    Self(
      "readerClass", nil, .host, .live, copy: .restore, default: "the writer's",
      "The class or capacity range of the readers that the reader scaler adds.",
      apply: { (text: String?, cluster) in
        let capacity = try text.map(BuiltInScalers.capacity(named:))
        cluster.readerScaling?.capacity = capacity
      }),
    Self(
      "storageTier", \.storageTier, .region, .live, copy: .restore, default: "standard",
      "The storage tier for cost estimates.", values: .words { ClusterFile.storageTiers },
      apply: { $1.storage.tier = $0 == "io-optimized" ? .ioOptimized : .standard }),
  ]
  private static let backup = [
    Self(
      "backupTo", \.backupTo, .region, .restart, copy: .replacement, default: "DIR/backup",
      "The backup destination: a directory, `s3://bucket/prefix` or `none`.",
      parse: { try $1.backupLocation(for: $0) }),
    Self(
      "backupDays", \.backupDays, .region, .live, copy: .restore, default: "1",
      "The retention period in days.", values: .range(1...35),
      parse: { text, _ in try days(text, atMost: 35) }, apply: { $1.backup.window = .days($0 ?? 1) }),
    Self(
      "backupInterval", nil, .region, .restart, copy: .restore, default: "5",
      "The longest time in seconds that a commit waits before it is sent to the backup.", formatLevel: 3,
      parse: { text, _ in try seconds(text) }, apply: { $1.backup.interval = try duration($0 ?? 5) }),
    Self(
      "backupScrubDays", nil, .region, .live, copy: .clone, default: "7",
      "The number of days within which a scrub reads and verifies the whole backup.", values: .range(1...365),
      parse: { text, _ in try days(text, atMost: 365) }, apply: { $1.backup.scrubDays = $0 ?? 7 }),
    Self(
      "backupSpool", \.backupSpool, .host, .restart, copy: .replacement, default: "false",
      "Whether the backup is buffered in `DIR/spool`."),
    Self(
      "backupSources", \.backupSources, .file, .bookkeeping, copy: .restore,
      "The destinations to which the source backup of a clone or a restore has moved (`--backup-source`)."),
  ]
  private static let security = [
    // Key names are never restored, because a tampered backup could otherwise choose the new cluster's key.
    Self(
      "key", \.key, .file, .command("borealis key rotate"), copy: .never,
      "The key of an encrypted cluster."),
    Self(
      "otherKeys", \.otherKeys, .file, .bookkeeping, copy: .never,
      "Former keys and those of source backups, which are only used for reading and may be missing (`--other-key`)."),
    Self(
      "serverNames", \.serverNames, .host, .live, copy: .restore,
      "Further host names and IP addresses for the servers' certificates.",
      parse: { text, _ in listed(text.lowercased()) },
      apply: { names, _ in try ClusterFile.check(serverNames: names ?? []) }
    ),
    Self(
      "allow", \.allow, .region, .live, copy: .restore, default: "all",
      "The networks from which clients may connect besides the cluster's own machines, or `none`.", needs: .allowList,
      formatLevel: 2,
      parse: { text, _ in text == "none" ? [] : try ClusterFile.networks(listed(text)).map { "\($0)" } },
      apply: { list, _ in _ = try ClusterFile.networks(list ?? []) }),
    Self(
      "iamCredentials", \.iamCredentials, .region, .live, copy: .restore,
      "The AWS credentials file with the keys for IAM database authentication.", needs: .iamTokens, formatLevel: 2,
      parse: { path, _ in URL(fileURLWithPath: path).standardized.path }),
    Self(
      "auditSQL", \.auditSQL, .region, .restart, copy: .restore, default: "false",
      "Whether statements that change data are audited; for a server, this sets `parameters`.", formatLevel: 3),
    Self(
      "auditDays", \.auditDays, .region, .restart, copy: .restore, default: "90",
      "For how many days audit records are kept.", values: .range(1...3650), formatLevel: 3),
  ]
  private static let machines = [
    Self(
      "nodes", \.nodes, .file, .command("borealis up --nodes"), copy: .never,
      "The `host:port` addresses of remote storage machines."),
    Self(
      "bundle", \.bundle, .file, .bookkeeping, copy: .never,
      "The key and certificates for connections to other machines (`--bundle`)."),
    Self(
      "insecure", \.insecure, .file, .bookkeeping, copy: .never, default: "false",
      "Whether connections to other machines use no TLS (`--insecure`)."),
    Self(
      "host", \.host, .file, .command("borealis host"), copy: .never,
      "This host of a multi-host cluster.", values: .members(["name", "listen", "etcd"])),
    Self(
      "region", \.region, .file, .command("borealis up --region"), copy: .never,
      "This Region of a global database.",
      values: .members(["name", "listen", "follow", "bundle", "waitsForSecondary"])),
    Self(
      "standbyOf", \.standbyOf, .file, .command("borealis up --standby-of"), copy: .never,
      "The PostgreSQL server that a standby cluster follows, and its replication slot.",
      values: .members(["connection", "slot"])),
  ]

  private static func days(_ text: String, atMost limit: Int) throws(ControlError) -> Int {
    let days: Double? = Double(text) ?? PointInTimeParser.span(text).map(\.inDays)
    if let whole = days.flatMap({ Int(exactly: $0) }), (1...limit).contains(whole) { return whole }
    throw ControlError("specify 1 to \(limit) whole days, such as 7d")
  }
  private static func seconds(_ text: String) throws(ControlError) -> Double {
    guard let duration = DurationParser.duration(text, defaultUnit: .seconds(1)), duration > .zero else {
      throw ControlError("specify a duration such as 500ms or 1min")
    }
    return duration / .seconds(1)
  }
  private static func duration(_ seconds: Double) throws(ControlError) -> Duration {
    guard (0.001...31_536_000).contains(seconds) else {
      throw ControlError("specify from 1 ms to one year, in seconds")
    }
    return .seconds(seconds)
  }
}

extension Duration {
  /// The length in days, which is exact for whole days, unlike the quotient of two durations.
  package var inDays: Double { (Double(components.seconds) + Double(components.attoseconds) / 1e18) / 86_400 }
}

extension Decodable {
  /// The value as an optional, so that required and optional settings have one type of key path; setting nil does
  /// nothing.
  fileprivate var required: Self? {
    get { self }
    set { self = newValue ?? self }
  }
}

extension HealthChecks {
  /// The members of the setting `healthChecks`.
  package var members: KeyValuePairs<String, UInt64> {
    [
      "intervalMilliseconds": intervalMilliseconds, "timeoutMilliseconds": timeoutMilliseconds,
      "failuresMax": UInt64(clamping: failuresMax), "drainMilliseconds": drainMilliseconds,
    ]
  }
  fileprivate init(_ values: [String: UInt32]) {
    self.init()
    let numbers = members.map { values[$0.key].map(UInt64.init) ?? $0.value }
    intervalMilliseconds = numbers[0]
    timeoutMilliseconds = numbers[1]
    failuresMax = Int(numbers[2])
    drainMilliseconds = numbers[3]
  }
}

/// Returns the items of a comma-separated list.
package func listed(_ text: String) -> [String] {
  text.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }.filter { !$0.isEmpty }
}
