// swift-tools-version: 6.1

// A Borealis cluster is assembled from one implementation of each of five protocols. Each protocol has a folder in
// Modules/Protocols with its built-in implementations, and those that use files or a network are in Plugins.
//
//   StorageBackend     Where a node keeps its data        Local files, Ceph, memory, fault injection
//   ReplicationPolicy  Copies, zones and quorums          Aurora, full and tail, majority, single copy and others
//   EndpointResolver   Which instance gets a connection   Round robin, least connections, zone-aware
//   CapacityScaler     The size of an instance            Provisioned, serverless, predictive
//   BackupSink         Where backups are stored           Directory, S3, memory, spooling, fault injection
//
// A result builder chooses among them, and Examples/ClusterBuilder shows what each choice changes:
//
//   ClusterConfiguration("orders") {
//     Storage(.files(at: "/var/lib/orders"), replication: .fullAndTail)
//     Writer(.serverless(0.5...16))
//     Balancing(.leastConnections)
//     Backup(to: .directory("/mnt/backups"))
//   }

import PackageDescription

// Linux has the headers of libfuse, libpq and libcrypto where they are looked for. Homebrew has not, and pkg-config
// tells where; asked on Linux, it would warn everybody who builds a cluster without them.
#if os(Linux)
  let (fuse, pq, crypto): (String?, String?, String?) = (nil, nil, nil)
#else
  let (fuse, pq, crypto): (String?, String?, String?) = ("fuse3", "libpq", "libcrypto")
#endif

/// The commit in `borealis --version`, which the Makefile supplies.
///
/// `Context.gitInformation` cannot be used, because SwiftPM caches the evaluated manifest across commits. The
/// environment is part of that cache's key.
let commit = (Context.environment["BOREALIS_COMMIT"] ?? "").filter {
  $0.isASCII && ($0.isLetter || $0.isNumber || $0 == ".")
}

// A target depends only on targets that are listed before it. The core modules need nothing but the toolchain, and a
// plugin needs only core modules and Plugins/Support. Modules/Library, Modules/Server and the laboratory combine
// modules with plugins. Modules/README.md describes each folder.
let package = Package(
  name: "borealis",
  // `Synchronization` needs macOS 15. Only the embedded library is meant to build there, and that is untested.
  platforms: [.macOS(.v15)],
  products: [
    // The library: clusters, the builder and the five protocols.
    .library(name: "Borealis", targets: ["Borealis"]),
    .library(name: "BorealisFoundation", targets: ["BorealisFoundation"]),
    .library(name: "BorealisEncryption", targets: ["BorealisEncryption"]),
    .library(name: "BorealisMachines", targets: ["BorealisMachines"]),

    // Database engines, and the file system on which the servers run.
    .library(name: "BorealisPostgreSQL", targets: ["BorealisPostgreSQL"]),
    .library(name: "BorealisMySQL", targets: ["BorealisMySQL"]),
    .library(name: "BorealisMount", targets: ["BorealisMount"]),

    // Plugins for storage, networks and outside services.
    .library(name: "BorealisRADOS", targets: ["BorealisRADOS"]),
    .library(name: "BorealisS3", targets: ["BorealisS3"]),
    .library(name: "BorealisTCP", targets: ["BorealisTCP"]),
    .library(name: "BorealisRouter", targets: ["BorealisRouter"]),
    .library(name: "BorealisEtcd", targets: ["BorealisEtcd"]),
    .library(name: "BorealisKeyServices", targets: ["BorealisKeyServices"]),
    .library(name: "BorealisModelServices", targets: ["BorealisModelServices"]),

    // Integrations with other Swift packages.
    .library(name: "BorealisGRDB", targets: ["BorealisGRDB"]),
    .library(name: "BorealisObservability", targets: ["BorealisObservability"]),
    .library(name: "BorealisServiceLifecycle", targets: ["BorealisServiceLifecycle"]),

    // Support for the tests of applications and plugins.
    .library(name: "BorealisTesting", targets: ["BorealisTesting"]),
    .library(name: "BorealisConformance", targets: ["BorealisConformance"]),
    .library(name: "BorealisSimulation", targets: ["BorealisSimulation"]),

    // The commands, and the modules from which you can build your own.
    .executable(name: "borealis", targets: ["BorealisMain"]),
    .executable(name: "borealis-lab", targets: ["BorealisLaboratory"]),
    .library(name: "BorealisCommandLine", targets: ["BorealisCommandLine"]),
    .library(name: "BorealisConsole", targets: ["BorealisConsole"]),
    .library(name: "BorealisService", targets: ["BorealisService"]),
    .library(name: "BorealisLifecycle", targets: ["BorealisLifecycle"]),
  ],
  traits: [
    // Who depends on the library alone says `traits: []`, and fetches nothing.
    .default(enabledTraits: ["CommandLine"]),
    .trait(name: "CommandLine", description: "the tool, borealis (swift-argument-parser)"),
    // Off unless asked for (`--traits GRDB`): then GRDB is not even fetched, which is most of a quick start's time.
    // Each brings the tool along, since traits that are named replace the default.
    .trait(
      name: "API", description: "borealis serve: the RDS API and related AWS APIs (swift-nio, the system's libcrypto)",
      enabledTraits: ["CommandLine", "Router"]),
    .trait(
      name: "Etcd", description: "BorealisEtcd: what hosts agree on, in etcd (the system's libcurl and libcrypto)",
      enabledTraits: ["CommandLine"]),
    .trait(name: "GRDB", description: "BorealisGRDB: GRDB applications on a cluster", enabledTraits: ["CommandLine"]),
    .trait(
      name: "KeyServices", description: "BorealisKeyServices: keys in AWS KMS and Vault (the system's libcurl)",
      enabledTraits: ["CommandLine", "S3"]),
    .trait(
      name: "ModelServices", description: "BorealisModelServices: models behind HTTP APIs (the system's libcurl)",
      enabledTraits: ["CommandLine", "S3"]),
    .trait(
      name: "MySQL", description: "BorealisMySQL: MySQL and MariaDB servers on a cluster (the system's libmariadb)",
      enabledTraits: ["CommandLine"]),
    .trait(
      name: "Observability", description: "BorealisObservability: swift-log and swift-metrics",
      enabledTraits: ["CommandLine"]),
    .trait(
      name: "RADOS", description: "BorealisRADOS: volumes in a pool of Ceph (the system's librados)",
      enabledTraits: ["CommandLine"]),
    .trait(
      name: "Router", description: "BorealisRouter: endpoints as TCP addresses and DNS names (swift-nio)",
      enabledTraits: ["CommandLine"]),
    .trait(
      name: "S3", description: "BorealisS3: backups in S3 and stores like it (the system's libcurl and libcrypto)",
      enabledTraits: ["CommandLine"]),
    .trait(
      name: "ServiceLifecycle", description: "BorealisServiceLifecycle: a cluster as a service of a ServiceGroup",
      enabledTraits: ["CommandLine"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.5.0"),
    .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-metrics", from: "2.5.0"),
    .package(url: "https://github.com/apple/swift-nio", from: "2.80.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.8.0"),
  ],
  targets: [
    // MARK: Base modules

    .target(name: "CBorealisSystem", path: "Modules/Base/System/C"),
    .target(
      name: "CBorealisCommit", path: "Modules/Base/Release/Commit",
      cSettings: [.define("BOREALIS_COMMIT_SUFFIX", to: commit.isEmpty ? "\"\"" : "\"+\(commit)\"")]),
    .target(
      name: "CBorealisRelease", dependencies: ["CBorealisCommit"], path: "Modules/Base/Release", exclude: ["Commit"]),
    .target(name: "BorealisSystem", dependencies: ["CBorealisSystem"], path: "Modules/Base/System", exclude: ["C"]),
    .target(name: "BorealisCore", dependencies: ["BorealisSystem", "CBorealisSystem"], path: "Modules/Base/Core"),
    .target(name: "BorealisParsing", dependencies: ["BorealisSystem"], path: "Modules/Base/Parsing"),
    .target(
      name: "BorealisDiskSpace", dependencies: ["BorealisSystem", "CBorealisSystem"], path: "Modules/Base/DiskSpace"),
    .target(name: "BorealisWire", dependencies: ["BorealisCore"], path: "Modules/Base/Wire"),
    .target(name: "BorealisClusterModel", dependencies: ["BorealisCore"], path: "Modules/Base/ClusterModel"),

    // MARK: The five protocols

    .target(
      name: "BorealisStorageBackend", dependencies: ["BorealisCore", "BorealisSystem"],
      path: "Modules/Protocols/StorageBackend"),
    .target(
      name: "BorealisReplicationPolicy", dependencies: ["BorealisCore", "BorealisWire"],
      path: "Modules/Protocols/ReplicationPolicy"),
    .target(
      name: "BorealisEndpointResolver", dependencies: ["BorealisClusterModel", "BorealisCore"],
      path: "Modules/Protocols/EndpointResolver"),
    .target(
      name: "BorealisCapacityScaler", dependencies: ["BorealisClusterModel", "BorealisCore", "BorealisParsing"],
      path: "Modules/Protocols/CapacityScaler"),
    .target(name: "BorealisBackupSink", dependencies: ["BorealisCore"], path: "Modules/Protocols/BackupSink"),

    // MARK: Further protocols and shared rules

    .target(
      name: "BorealisTransport",
      dependencies: ["BorealisCore", "BorealisStorageBackend", "BorealisSystem", "BorealisWire", "CBorealisSystem"],
      path: "Modules/Protocols/Transport"),
    .target(
      name: "BorealisMetadataStore", dependencies: ["BorealisCore", "BorealisWire"],
      path: "Modules/Protocols/MetadataStore"),
    .target(name: "BorealisLeadership", dependencies: ["BorealisCore"], path: "Modules/ControlPlane/Leadership"),
    .target(
      name: "BorealisKeyProvider", dependencies: ["BorealisBackupSink", "BorealisStorageBackend", "BorealisSystem"],
      path: "Modules/Protocols/KeyProvider"),
    .target(name: "BorealisModelEndpoint", dependencies: ["BorealisSystem"], path: "Modules/Protocols/ModelEndpoint"),
    .target(
      name: "BorealisCost",
      dependencies: ["BorealisCapacityScaler", "BorealisClusterModel", "BorealisCore", "BorealisParsing"],
      path: "Modules/ControlPlane/Cost"),

    // MARK: Storage: state machines and their drivers

    .target(
      name: "BorealisStorageNode", dependencies: ["BorealisCore", "BorealisStorageBackend", "BorealisWire"],
      path: "Modules/Storage/StorageNode"),
    .target(
      name: "BorealisStorageNodeHost",
      dependencies: [
        "BorealisCore", "BorealisStorageBackend", "BorealisStorageNode", "BorealisSystem", "BorealisTransport",
        "BorealisWire",
      ], path: "Modules/Storage/StorageNodeHost"),
    .target(
      name: "BorealisVolume", dependencies: ["BorealisCore", "BorealisReplicationPolicy", "BorealisWire"],
      path: "Modules/Storage/Volume"),
    .target(
      name: "BorealisVolumeHost",
      dependencies: [
        "BorealisArchive", "BorealisCore", "BorealisDiskSpace", "BorealisGlobal", "BorealisMetadataStore",
        "BorealisReplicationPolicy",
        "BorealisSystem", "BorealisTransport", "BorealisVolume", "BorealisWire", "CBorealisSystem",
      ], path: "Modules/Storage/VolumeHost"),
    .target(
      name: "BorealisStorageFleet",
      dependencies: [
        "BorealisClusterModel", "BorealisCore", "BorealisKeyProvider", "BorealisMetadataStore",
        "BorealisReplicationPolicy",
        "BorealisStorageBackend", "BorealisStorageNode", "BorealisStorageNodeHost", "BorealisSystem",
        "BorealisTransport", "BorealisVolume", "BorealisVolumeHost", "BorealisWire",
      ], path: "Modules/Storage/StorageFleet"),
    .target(
      name: "BorealisArchive", dependencies: ["BorealisCore", "BorealisSystem", "BorealisVolume", "BorealisWire"],
      path: "Modules/Storage/Archive"
    ),
    .target(
      name: "BorealisGlobal", dependencies: ["BorealisArchive", "BorealisCore", "BorealisVolume", "BorealisWire"],
      path: "Modules/Storage/Global"),
    .target(
      name: "BorealisBackup",
      dependencies: [
        "BorealisArchive", "BorealisBackupSink", "BorealisClusterModel", "BorealisCore", "BorealisKeyProvider",
        "BorealisMetadataStore", "BorealisParsing", "BorealisSystem", "BorealisTransport", "BorealisVolume",
        "BorealisVolumeHost",
        "BorealisWire",
      ], path: "Modules/Storage/Backup"),
    .target(
      name: "BorealisFileSystem",
      dependencies: ["BorealisCore", "BorealisSystem", "BorealisVolume", "BorealisVolumeHost", "CBorealisSystem"],
      path: "Modules/Storage/FileSystem"),

    // MARK: Control plane

    .target(
      name: "BorealisComputeEngine",
      dependencies: [
        "BorealisClusterModel", "BorealisCore", "BorealisModelEndpoint", "BorealisSystem", "BorealisVolumeHost",
      ],
      path: "Modules/Protocols/ComputeEngine"),
    .target(
      name: "BorealisConnectionProxy", dependencies: ["BorealisComputeEngine"],
      path: "Modules/Protocols/ConnectionProxy"),
    .target(
      name: "BorealisInstanceHost",
      dependencies: [
        "BorealisArchive", "BorealisBackup", "BorealisClusterModel", "BorealisComputeEngine", "BorealisCore",
        "BorealisMetadataStore", "BorealisSystem", "BorealisVolume", "BorealisVolumeHost", "BorealisWire",
      ], path: "Modules/ControlPlane/InstanceHost"),
    .target(
      name: "BorealisCluster",
      dependencies: [
        "BorealisArchive", "BorealisBackup", "BorealisCapacityScaler", "BorealisClusterModel", "BorealisComputeEngine",
        "BorealisCore", "BorealisCost", "BorealisDiskSpace", "BorealisEndpointResolver", "BorealisInstanceHost",
        "BorealisKeyProvider",
        "BorealisMetadataStore", "BorealisModelEndpoint", "BorealisReplicationPolicy", "BorealisStorageBackend",
        "BorealisStorageFleet", "BorealisStorageNode", "BorealisSystem", "BorealisTransport", "BorealisVolume",
        "BorealisVolumeHost",
        "BorealisWire", "CBorealisRelease",
      ], path: "Modules/ControlPlane/Cluster"),
    .target(
      name: "BorealisManagement",
      dependencies: [
        "BorealisArchive", "BorealisBackup", "BorealisCapacityScaler", "BorealisCluster", "BorealisClusterModel",
        "BorealisComputeEngine", "BorealisCore", "BorealisCost", "BorealisEndpointResolver",
      ], path: "Modules/ControlPlane/Management"),
    .target(
      name: "BorealisMetrics",
      dependencies: ["BorealisComputeEngine", "BorealisCore", "BorealisSystem", "BorealisVolume"],
      path: "Modules/ControlPlane/Metrics"),

    // MARK: Test support

    .target(
      name: "BorealisSimulation",
      dependencies: [
        "BorealisArchive", "BorealisCore", "BorealisFileSystem", "BorealisGlobal", "BorealisLeadership",
        "BorealisReplicationPolicy", "BorealisStorageBackend", "BorealisStorageNode", "BorealisVolume", "BorealisWire",
      ], path: "Modules/Testing/Simulation"),
    .target(
      name: "BorealisBackupSimulation",
      dependencies: [
        "BorealisArchive", "BorealisBackup", "BorealisBackupSink", "BorealisCore", "BorealisSystem", "BorealisVolume",
        "BorealisWire",
      ], path: "Modules/Testing/BackupSimulation"),
    .target(
      name: "BorealisConformance",
      dependencies: [
        "BorealisBackupSink", "BorealisCapacityScaler", "BorealisClusterModel", "BorealisComputeEngine", "BorealisCore",
        "BorealisEndpointResolver", "BorealisKeyProvider", "BorealisMetadataStore", "BorealisModelEndpoint",
        "BorealisReplicationPolicy",
        "BorealisStorageBackend", "BorealisStorageFleet", "BorealisSystem", "BorealisTransport", "BorealisVolume",
        "BorealisVolumeHost", "BorealisWire",
      ], path: "Modules/Testing/Conformance"),

    // MARK: Code that several plugins share

    .systemLibrary(
      name: "CBorealisCrypto", path: "Plugins/Support/Crypto/C", pkgConfig: crypto,
      providers: [.apt(["libssl-dev"]), .brew(["openssl@3"])]),
    .target(
      name: "BorealisCrypto", dependencies: ["BorealisSystem", "CBorealisCrypto"], path: "Plugins/Support/Crypto",
      exclude: ["C"]),
    .target(
      name: "BorealisDatabaseServer",
      dependencies: [
        "BorealisClusterModel", "BorealisComputeEngine", "BorealisCore", "BorealisCrypto", "BorealisFileSystem",
        "BorealisKeepalive", "BorealisSystem", "BorealisVolume", "BorealisVolumeHost", "CBorealisSystem",
      ], path: "Plugins/Support/DatabaseServer"),
    .target(
      name: "BorealisKeepalive",
      dependencies: [
        "BorealisSystem", .product(name: "NIOCore", package: "swift-nio", condition: .when(traits: ["Router"])),
      ], path: "Plugins/Support/Keepalive"),
    .systemLibrary(
      name: "CBorealisCurl", path: "Plugins/Support/HTTPClient/C", pkgConfig: crypto,
      providers: [.apt(["libcurl4-openssl-dev", "libssl-dev"]), .brew(["openssl@3"])]),
    .target(
      name: "BorealisHTTPClient", dependencies: ["BorealisSystem", "CBorealisCurl"], path: "Plugins/Support/HTTPClient",
      exclude: ["C"], cSettings: [.define("BOREALIS_ETCD", .when(traits: ["Etcd"]))]),

    // MARK: Plugins, by the protocol that they implement

    .target(name: "CBorealisFlushRing", path: "Plugins/StorageBackend/Files/C"),
    .target(
      name: "BorealisFileStorageBackend",
      dependencies: [
        "BorealisCore", "BorealisDiskSpace", "BorealisStorageBackend", "BorealisSystem", "CBorealisFlushRing",
        "CBorealisSystem",
      ], path: "Plugins/StorageBackend/Files", exclude: ["C"]),
    .systemLibrary(name: "CBorealisRADOS", path: "Plugins/StorageBackend/RADOS/C", providers: [.apt(["librados-dev"])]),
    .target(
      name: "BorealisRADOS",
      dependencies: [
        "BorealisCluster", "BorealisCore", "BorealisMetadataStore", "BorealisParsing", "BorealisReplicationPolicy",
        "BorealisStorageBackend", "BorealisStorageFleet", "BorealisStorageNode", "BorealisSystem", "CBorealisRADOS",
      ], path: "Plugins/StorageBackend/RADOS", exclude: ["C"]),
    .target(
      name: "BorealisFileMetadataStore", dependencies: ["BorealisCore", "BorealisMetadataStore", "BorealisSystem"],
      path: "Plugins/MetadataStore/File"),
    .target(
      name: "BorealisEtcd", dependencies: ["BorealisHTTPClient", "BorealisMetadataStore", "BorealisSystem"],
      path: "Plugins/MetadataStore/Etcd"),
    .target(
      name: "BorealisDirectoryBackupSink", dependencies: ["BorealisBackupSink", "BorealisDiskSpace", "BorealisSystem"],
      path: "Plugins/BackupSink/Directory"),
    .target(
      name: "BorealisS3",
      dependencies: [
        "BorealisBackup", "BorealisBackupSink", "BorealisCrypto", "BorealisHTTPClient", "BorealisParsing",
        "BorealisSystem", "CBorealisCrypto",
      ],
      path: "Plugins/BackupSink/S3"),
    .target(
      name: "BorealisEncryption",
      dependencies: [
        "BorealisBackup", "BorealisBackupSink", "BorealisCluster", "BorealisCore", "BorealisCrypto",
        "BorealisKeyProvider", "BorealisStorageBackend", "BorealisSystem", "CBorealisCrypto",
      ], path: "Plugins/Encryption/OpenSSL"),
    .target(
      name: "BorealisKeyServices",
      dependencies: [
        "BorealisBackupSink", "BorealisKeyProvider", "BorealisParsing", "BorealisS3", "BorealisSystem",
      ],
      path: "Plugins/KeyProvider/Services"),
    .target(
      name: "BorealisModelServices",
      dependencies: ["BorealisBackupSink", "BorealisModelEndpoint", "BorealisParsing", "BorealisS3"],
      path: "Plugins/ModelEndpoint/Services"),
    .systemLibrary(
      name: "CBorealisTCP", path: "Plugins/Transport/TCP/C", pkgConfig: crypto,
      providers: [.apt(["libssl-dev"]), .brew(["openssl@3"])]),
    .target(
      name: "BorealisTCP",
      dependencies: [
        "BorealisCore", "BorealisCrypto", "BorealisParsing", "BorealisSystem", "BorealisTransport", "BorealisWire",
        "CBorealisRelease",
        "CBorealisTCP",
      ],
      path: "Plugins/Transport/TCP", exclude: ["C"]),
    .systemLibrary(
      name: "CBorealisSQLite", path: "Plugins/ComputeEngine/SQLite/C", pkgConfig: "sqlite3",
      providers: [.apt(["libsqlite3-dev"]), .brew(["sqlite3"])]),
    .target(
      name: "BorealisSQLite",
      dependencies: [
        "BorealisClusterModel", "BorealisComputeEngine", "BorealisCore", "BorealisFileSystem", "BorealisModelEndpoint",
        "BorealisSystem", "BorealisVolume", "BorealisVolumeHost", "BorealisWire", "CBorealisSQLite",
      ], path: "Plugins/ComputeEngine/SQLite", exclude: ["C"]),
    .systemLibrary(
      name: "CBorealisPQ", path: "Plugins/ComputeEngine/PostgreSQL/C", pkgConfig: pq,
      providers: [.apt(["libpq-dev"]), .brew(["libpq"])]),
    .target(
      name: "BorealisPostgreSQL",
      dependencies: [
        "BorealisClusterModel", "BorealisComputeEngine", "BorealisConnectionProxy", "BorealisCore", "BorealisCrypto",
        "BorealisDatabaseServer", "BorealisFileSystem", "BorealisKeepalive", "BorealisModelEndpoint", "BorealisSystem",
        "BorealisVolume", "BorealisVolumeHost", "CBorealisPQ", "CBorealisSystem",
        .product(name: "NIOCore", package: "swift-nio", condition: .when(traits: ["Router"])),
        .product(name: "NIOPosix", package: "swift-nio", condition: .when(traits: ["Router"])),
      ], path: "Plugins/ComputeEngine/PostgreSQL", exclude: ["C"],
      resources: [.embedInCode("Models/aws_ml.control"), .embedInCode("Models/aws_ml--1.0.sql")]),
    .systemLibrary(
      name: "CBorealisMariaDB", path: "Plugins/ComputeEngine/MySQL/C",
      providers: [.apt(["libmariadb-dev"]), .brew(["mariadb-connector-c"])]),
    .target(
      name: "BorealisMySQL",
      dependencies: [
        "BorealisClusterModel", "BorealisComputeEngine", "BorealisCore", "BorealisDatabaseServer", "BorealisFileSystem",
        "BorealisSystem", "BorealisVolume", "BorealisVolumeHost", "CBorealisMariaDB",
      ], path: "Plugins/ComputeEngine/MySQL", exclude: ["C"]),
    .systemLibrary(
      name: "CBorealisFUSE", path: "Plugins/FileSystemMounter/FUSE/C", pkgConfig: fuse,
      providers: [.apt(["libfuse3-dev"])]),
    .target(
      name: "BorealisMount",
      dependencies: [
        "BorealisCore", "BorealisFileSystem", "BorealisSystem", "BorealisVolume", "BorealisVolumeHost", "CBorealisFUSE",
        "CBorealisSystem",
      ], path: "Plugins/FileSystemMounter/FUSE", exclude: ["C"]),
    .target(name: "CBorealisSocketLookup", path: "Plugins/Frontends/Router/C"),
    .target(
      name: "BorealisRouter",
      dependencies: [
        "BorealisCluster", "BorealisClusterModel", "BorealisComputeEngine", "BorealisConnectionProxy", "BorealisCore",
        "BorealisEndpointResolver", "BorealisKeepalive", "BorealisSystem", "CBorealisSocketLookup",
        .product(name: "NIOCore", package: "swift-nio", condition: .when(traits: ["Router"])),
        .product(name: "NIOPosix", package: "swift-nio", condition: .when(traits: ["Router"])),
      ], path: "Plugins/Frontends/Router", exclude: ["C"]),
    .target(
      name: "BorealisAWSProtocol",
      dependencies: [
        "BorealisCrypto", "BorealisParsing", "BorealisSystem",
        .product(name: "NIOCore", package: "swift-nio", condition: .when(traits: ["API"])),
        .product(name: "NIOHTTP1", package: "swift-nio", condition: .when(traits: ["API"])),
        .product(name: "NIOPosix", package: "swift-nio", condition: .when(traits: ["API"])),
      ], path: "Plugins/Frontends/AWSProtocol", exclude: ["Model/NOTICE", "Model/generate.py"]),

    // MARK: Integrations with other libraries

    .target(
      name: "BorealisFoundation", dependencies: ["BorealisCluster", "BorealisComputeEngine", "BorealisParsing"],
      path: "Plugins/Integrations/Foundation"),
    .target(
      name: "BorealisGRDB",
      dependencies: [
        "BorealisSQLite", .product(name: "GRDB", package: "GRDB.swift", condition: .when(traits: ["GRDB"])),
      ], path: "Plugins/Integrations/GRDB"),
    .target(
      name: "BorealisObservability",
      dependencies: [
        "BorealisBackup", "BorealisCluster", "BorealisClusterModel", "BorealisCost", "BorealisVolume",
        .product(name: "CoreMetrics", package: "swift-metrics", condition: .when(traits: ["Observability"])),
        .product(name: "Logging", package: "swift-log", condition: .when(traits: ["Observability"])),
      ], path: "Plugins/Integrations/Observability"),
    .target(
      name: "BorealisServiceLifecycle",
      dependencies: [
        "BorealisCluster",
        .product(
          name: "ServiceLifecycle", package: "swift-service-lifecycle", condition: .when(traits: ["ServiceLifecycle"])),
      ], path: "Plugins/Integrations/ServiceLifecycle"),

    // MARK: The library, the server and the laboratory, which combine modules with plugins

    .target(
      name: "Borealis",
      dependencies: [
        "BorealisBackup", "BorealisBackupSink", "BorealisCapacityScaler", "BorealisCluster", "BorealisClusterModel",
        "BorealisComputeEngine", "BorealisConnectionProxy", "BorealisCore", "BorealisCost",
        "BorealisDirectoryBackupSink",
        "BorealisEndpointResolver", "BorealisFileMetadataStore", "BorealisFileStorageBackend", "BorealisFileSystem",
        "BorealisKeyProvider", "BorealisManagement", "BorealisMetadataStore", "BorealisModelEndpoint",
        "BorealisReplicationPolicy", "BorealisSQLite", "BorealisStorageBackend",
        "BorealisStorageFleet", "BorealisStorageNode",
        "BorealisStorageNodeHost", "BorealisSystem", "BorealisTransport", "BorealisVolume", "BorealisVolumeHost",
        "BorealisWire",
      ], path: "Modules/Library/Borealis"),
    .target(
      name: "BorealisMachines",
      dependencies: [
        "Borealis", "BorealisDiskSpace", "BorealisEncryption", "BorealisGlobal", "BorealisLeadership",
        "BorealisParsing", "BorealisSystem",
        "BorealisTCP",
      ],
      path: "Modules/Library/Machines"),
    .target(name: "BorealisTesting", dependencies: ["Borealis"], path: "Modules/Library/Testing"),
    .target(
      name: "BorealisSQLShell",
      dependencies: ["BorealisCore", "BorealisParsing", "BorealisSQLite", "BorealisSystem", "CBorealisSQLite"],
      path: "Modules/Library/SQLShell"),
    .target(
      name: "BorealisClusterDirectory",
      dependencies: [
        "Borealis", "BorealisEncryption", "BorealisEtcd", "BorealisKeyServices", "BorealisLeadership",
        "BorealisMachines", "BorealisModelServices", "BorealisParsing", "BorealisPostgreSQL", "BorealisRADOS",
        "BorealisS3", "BorealisSQLShell", "BorealisSystem",
      ],
      path: "Modules/Library/ClusterDirectory"),
    .target(
      name: "BorealisControl",
      dependencies: [
        "Borealis", "BorealisClusterDirectory", "BorealisComputeEngine", "BorealisParsing", "BorealisSQLShell",
        "BorealisSystem",
      ], path: "Modules/Library/Control"),
    .target(
      name: "BorealisService",
      dependencies: [
        "Borealis", "BorealisArchive", "BorealisClusterDirectory", "BorealisControl", "BorealisCrypto",
        "BorealisDatabaseServer", "BorealisEncryption", "BorealisGlobal", "BorealisMachines", "BorealisMetrics",
        "BorealisMount", "BorealisMySQL", "BorealisParsing", "BorealisPostgreSQL", "BorealisRouter", "BorealisSQLShell",
        "BorealisSystem", "BorealisVolume",
      ], path: "Modules/Library/Service"),
    .target(
      name: "BorealisLifecycle",
      dependencies: [
        "Borealis", "BorealisArchive", "BorealisClusterDirectory", "BorealisControl", "BorealisCrypto",
        "BorealisDatabaseServer", "BorealisDiskSpace", "BorealisEncryption", "BorealisEtcd", "BorealisKeepalive",
        "BorealisMachines",
        "BorealisMount", "BorealisMySQL", "BorealisParsing", "BorealisPostgreSQL", "BorealisRouter", "BorealisService",
        "BorealisSystem", "CBorealisSystem",
      ], path: "Modules/Server/Lifecycle"),
    .target(name: "CBorealisConsole", path: "Modules/Server/Console/C"),
    .target(
      name: "BorealisConsole",
      dependencies: [
        "Borealis", "BorealisAWSProtocol", "BorealisClusterDirectory", "BorealisControl", "BorealisDatabaseServer",
        "BorealisLifecycle", "BorealisMachines", "BorealisMetrics", "BorealisMySQL", "BorealisParsing",
        "BorealisPostgreSQL", "BorealisSQLShell", "BorealisService", "BorealisSystem", "CBorealisConsole",
      ], path: "Modules/Server/Console", exclude: ["C", "Web"]),
    .target(
      name: "BorealisAPI",
      dependencies: [
        "Borealis", "BorealisAWSProtocol", "BorealisClusterDirectory", "BorealisConsole", "BorealisCrypto",
        "BorealisDatabaseServer", "BorealisLifecycle", "BorealisMetrics", "BorealisMySQL", "BorealisParsing",
        "BorealisPostgreSQL", "BorealisService", "BorealisSystem", "BorealisTCP", "CBorealisTCP",
      ], path: "Modules/Server/API"),
    .target(name: "BorealisDemo", dependencies: ["Borealis", "BorealisSystem"], path: "Modules/Testing/Demo"),
    .target(name: "CBorealisBench", path: "Modules/Testing/Laboratory/C"),
    .executableTarget(
      name: "BorealisLaboratory",
      dependencies: [
        "Borealis", "BorealisArchive", "BorealisBackupSimulation", "BorealisControl", "BorealisDemo",
        "BorealisEncryption", "BorealisFileSystem", "BorealisMachines", "BorealisMount", "BorealisMySQL",
        "BorealisParsing", "BorealisPostgreSQL", "BorealisRouter", "BorealisSQLite", "BorealisService",
        "BorealisSimulation", "BorealisSystem", "CBorealisBench", "CBorealisSQLite",
        .product(name: "ArgumentParser", package: "swift-argument-parser", condition: .when(traits: ["CommandLine"])),
      ], path: "Modules/Testing/Laboratory", exclude: ["C"]),
    .target(name: "CBorealisStandardFiles", path: "Modules/Server/CommandLine/C"),
    .target(
      name: "BorealisCommandLine",
      dependencies: [
        "Borealis", "BorealisAPI", "BorealisAWSProtocol", "BorealisArchive", "BorealisClusterDirectory",
        "BorealisConsole", "BorealisControl", "BorealisDatabaseServer", "BorealisEncryption", "BorealisEtcd",
        "BorealisLifecycle", "BorealisMachines", "BorealisMetrics", "BorealisMount", "BorealisMySQL", "BorealisParsing",
        "BorealisPostgreSQL", "BorealisRouter", "BorealisS3", "BorealisSQLShell", "BorealisService", "BorealisSystem",
        "CBorealisStandardFiles",
        .product(name: "ArgumentParser", package: "swift-argument-parser", condition: .when(traits: ["CommandLine"])),
      ], path: "Modules/Server/CommandLine", exclude: ["C"]),
    .executableTarget(name: "BorealisMain", dependencies: ["BorealisCommandLine"], path: "Modules/Server/Main"),

    // MARK: Examples

    .executableTarget(name: "BranchPerTest", dependencies: ["Borealis"], path: "Examples/BranchPerTest"),
    .executableTarget(
      name: "ClusterBuilder", dependencies: ["Borealis", "BorealisMachines", "BorealisMount", "BorealisPostgreSQL"],
      path: "Examples/ClusterBuilder"),
    .executableTarget(name: "ClusterDemo", dependencies: ["BorealisDemo"], path: "Examples/ClusterDemo"),
    .executableTarget(
      name: "CustomCommand", dependencies: ["Borealis", "BorealisCommandLine"], path: "Examples/CustomCommand"),
    .executableTarget(name: "FailoverDrill", dependencies: ["Borealis"], path: "Examples/FailoverDrill"),
    .executableTarget(name: "OnlineShop", dependencies: ["Borealis"], path: "Examples/OnlineShop"),
    .executableTarget(
      name: "OperateInSwift", dependencies: ["Borealis", "BorealisConsole", "BorealisService"],
      path: "Examples/OperateInSwift"),
    .executableTarget(name: "ParallelScan", dependencies: ["Borealis"], path: "Examples/ParallelScan"),
    .executableTarget(
      name: "PostgresFirstHour", dependencies: ["Borealis", "BorealisMount", "BorealisPostgreSQL", "BorealisRouter"],
      path: "Examples/PostgresFirstHour"),
    .executableTarget(name: "Quickstart", dependencies: ["Borealis"], path: "Examples/Quickstart"),
    .executableTarget(name: "ReadHeavyWebApp", dependencies: ["Borealis"], path: "Examples/ReadHeavyWebApp"),
    .executableTarget(name: "ReadScaling", dependencies: ["Borealis"], path: "Examples/ReadScaling"),
    .executableTarget(
      name: "SemanticSearch", dependencies: ["Borealis", "BorealisModelServices"], path: "Examples/SemanticSearch",
      exclude: ["run.sh", "server.py"]),
    .executableTarget(
      name: "ServerlessApp", dependencies: ["Borealis", "BorealisMount", "BorealisPostgreSQL", "BorealisRouter"],
      path: "Examples/ServerlessApp"),
    .executableTarget(name: "SeveralWriters", dependencies: ["BorealisMachines"], path: "Examples/SeveralWriters"),
    .executableTarget(
      name: "StoragePlugin", dependencies: ["Borealis", "BorealisConformance"], path: "Examples/StoragePlugin"),
    .executableTarget(name: "SwapThePolicy", dependencies: ["Borealis"], path: "Examples/SwapThePolicy"),
    .executableTarget(name: "TestYourApp", dependencies: ["Borealis"], path: "Examples/TestYourApp"),
    .executableTarget(name: "TwoRegions", dependencies: ["BorealisMachines"], path: "Examples/TwoRegions"),
    .executableTarget(name: "VolumeQuickstart", dependencies: ["Borealis"], path: "Examples/VolumeQuickstart"),

    // MARK: Tests

    .target(name: "BorealisTestSupport", path: "Tests/Testing/Support"),
    .target(name: "CBorealisAllocationCounter", path: "Tests/Testing/AllocationCounter"),
    .executableTarget(
      name: "BorealisHeapProbe", dependencies: ["Borealis", "CBorealisAllocationCounter"],
      path: "Tests/Testing/HeapProbe"),
    // A program of its own, which the tests start: whoever serves a mount must not wait for it.
    .executableTarget(name: "CBorealisMountProbe", path: "Tests/Testing/MountProbe"),
    .testTarget(
      name: "AWSProtocolTests",
      dependencies: [
        "BorealisAWSProtocol", .product(name: "NIOCore", package: "swift-nio", condition: .when(traits: ["API"])),
        .product(name: "NIOHTTP1", package: "swift-nio", condition: .when(traits: ["API"])),
        .product(name: "NIOPosix", package: "swift-nio", condition: .when(traits: ["API"])),
      ], path: "Tests/Plugins/AWSProtocolTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "APITests",
      dependencies: [
        "Borealis", "BorealisAPI", "BorealisAWSProtocol", "BorealisDatabaseServer", "BorealisLifecycle",
        "BorealisService",
      ],
      path: "Tests/Server/APITests"),
    .testTarget(
      name: "AllocationTests", dependencies: ["Borealis", "BorealisStorageNode", "CBorealisAllocationCounter"],
      path: "Tests/Storage/AllocationTests"),
    .testTarget(
      name: "ArchiveTests", dependencies: ["BorealisArchive", "BorealisCore", "BorealisVolume", "BorealisWire"],
      path: "Tests/Storage/ArchiveTests"),
    .testTarget(
      name: "BackupSinkTests",
      dependencies: [
        "BorealisBackupSink", "BorealisConformance", "BorealisDirectoryBackupSink", "BorealisS3", "BorealisSystem",
        "BorealisTestSupport",
      ], path: "Tests/Protocols/BackupSinkTests"),
    .testTarget(
      name: "BackupTests",
      dependencies: [
        "Borealis", "BorealisArchive", "BorealisBackup", "BorealisBackupSimulation", "BorealisSystem",
        "BorealisTestSupport",
      ], path: "Tests/Storage/BackupTests"),
    .testTarget(
      name: "ClusterSeamTests",
      dependencies: [
        "Borealis", "BorealisCluster", "BorealisConformance", "BorealisMachines", "BorealisParsing", "BorealisSystem",
        "BorealisTestSupport", "BorealisTesting",
      ], path: "Tests/ControlPlane/ClusterSeamTests"),
    .testTarget(
      name: "ClusterTests",
      dependencies: [
        "Borealis", "BorealisCluster", "BorealisDiskSpace", "BorealisInstanceHost", "BorealisSystem",
        "BorealisTestSupport",
      ],
      path: "Tests/ControlPlane/ClusterTests"),
    .testTarget(
      name: "ControlTests",
      dependencies: [
        "Borealis", "BorealisClusterDirectory", "BorealisControl", "BorealisEncryption", "BorealisMachines",
        "BorealisRouter", "BorealisSQLShell", "BorealisService", "BorealisServiceLifecycle", "BorealisSystem",
        "BorealisTestSupport",
      ],
      path: "Tests/Library/ControlTests"),
    .testTarget(name: "CoreTests", dependencies: ["BorealisCore"], path: "Tests/Base/CoreTests"),
    .testTarget(
      name: "CrashTests",
      dependencies: ["BorealisLaboratory", "BorealisTestSupport"],
      path: "Tests/Storage/CrashTests"),
    .testTarget(
      name: "EtcdTests",
      dependencies: [
        "BorealisConformance", "BorealisCore", "BorealisEtcd", "BorealisMetadataStore", "BorealisSystem",
      ], path: "Tests/Plugins/EtcdTests"),
    .testTarget(
      name: "FeatureTests",
      dependencies: [
        "Borealis", "BorealisConformance", "BorealisMachines", "BorealisModelServices", "BorealisSystem",
        "BorealisTestSupport", "BorealisWire",
      ], path: "Tests/Library/FeatureTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "FileSystemTests",
      dependencies: [
        "Borealis", "BorealisCore", "BorealisFileSystem", "BorealisSystem", "BorealisTestSupport", "BorealisVolume",
      ],
      path: "Tests/Storage/FileSystemTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "FoundationTests", dependencies: ["Borealis", "BorealisFoundation"], path: "Tests/Plugins/FoundationTests"),
    .testTarget(
      name: "GRDBTests",
      dependencies: [
        "Borealis", "BorealisCore", "BorealisFileSystem", "BorealisGRDB", "BorealisSQLite", "BorealisSystem",
        "BorealisTestSupport", "BorealisVolume",
        .product(name: "GRDB", package: "GRDB.swift", condition: .when(traits: ["GRDB"])),
      ], path: "Tests/Plugins/GRDBTests"),
    .testTarget(
      name: "LaboratoryTests",
      dependencies: [
        "Borealis", "BorealisLaboratory", "BorealisMount", "BorealisPostgreSQL", "BorealisTestSupport",
        .product(name: "ArgumentParser", package: "swift-argument-parser", condition: .when(traits: ["CommandLine"])),
      ], path: "Tests/Testing/LaboratoryTests"),
    .testTarget(
      name: "LifecycleTests",
      dependencies: [
        "Borealis", "BorealisCluster", "BorealisClusterDirectory", "BorealisEncryption", "BorealisLeadership",
        "BorealisLifecycle", "BorealisMachines", "BorealisPostgreSQL", "BorealisService", "BorealisSystem",
        "BorealisTestSupport",
      ],
      path: "Tests/Server/LifecycleTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "MachinesTests",
      dependencies: [
        "Borealis", "BorealisGlobal", "BorealisLeadership", "BorealisMachines", "BorealisStorageFleet",
        "BorealisStorageNode", "BorealisSystem", "BorealisTCP", "BorealisTestSupport",
      ],
      path: "Tests/Library/MachinesTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "MetricsTests", dependencies: ["BorealisComputeEngine", "BorealisMetrics", "BorealisVolume"],
      path: "Tests/ControlPlane/MetricsTests",
      resources: [.copy("Fixtures")]),
    .testTarget(
      name: "MountTests",
      dependencies: [
        "Borealis", "BorealisCommandLine", "BorealisFileSystem", "BorealisMain", "BorealisMount", "BorealisService",
        "BorealisTestSupport", "BorealisVolume", "BorealisVolumeHost",
      ],
      path: "Tests/Plugins/MountTests"),
    .testTarget(
      name: "MySQLTests",
      dependencies: [
        "Borealis", "BorealisConformance", "BorealisDatabaseServer", "BorealisMount", "BorealisMySQL", "BorealisSystem",
        "BorealisTestSupport",
      ], path: "Tests/Plugins/MySQLTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "ObservabilityTests",
      dependencies: [
        "Borealis", "BorealisObservability", "BorealisTestSupport",
        .product(name: "CoreMetrics", package: "swift-metrics", condition: .when(traits: ["Observability"])),
        .product(name: "Logging", package: "swift-log", condition: .when(traits: ["Observability"])),
        .product(name: "MetricsTestKit", package: "swift-metrics", condition: .when(traits: ["Observability"])),
      ], path: "Tests/Plugins/ObservabilityTests"),
    .testTarget(
      name: "OracleTests",
      dependencies: [
        "Borealis", "BorealisCore", "BorealisMount", "BorealisMySQL", "BorealisPostgreSQL", "BorealisTestSupport",
      ], path: "Tests/Library/OracleTests"),
    .testTarget(
      name: "PostgreSQLFailoverTests",
      dependencies: ["Borealis", "BorealisMount", "BorealisPostgreSQL", "BorealisTestSupport"],
      path: "Tests/Plugins/PostgreSQLFailoverTests"),
    .testTarget(
      name: "PostgreSQLTests",
      dependencies: [
        "Borealis", "BorealisClusterDirectory", "BorealisClusterModel", "BorealisCommandLine", "BorealisComputeEngine",
        "BorealisConformance", "BorealisControl", "BorealisCore", "BorealisFileSystem",
        "BorealisMain", "BorealisMount", "BorealisPostgreSQL", "BorealisService", "BorealisSystem",
        "BorealisTestSupport",
      ], path: "Tests/Plugins/PostgreSQLTests"),
    .testTarget(
      name: "RADOSTests",
      dependencies: ["Borealis", "BorealisConformance", "BorealisRADOS", "BorealisSystem", "BorealisTestSupport"],
      path: "Tests/Plugins/RADOSTests"),
    .testTarget(
      name: "ReplicationPolicyTests",
      dependencies: ["BorealisConformance", "BorealisCore", "BorealisReplicationPolicy", "BorealisWire"],
      path: "Tests/Protocols/ReplicationPolicyTests"),
    .testTarget(
      name: "RouterTests",
      dependencies: [
        "Borealis", "BorealisKeepalive", "BorealisRouter", "BorealisSystem", "BorealisTestSupport",
        .product(name: "NIOCore", package: "swift-nio", condition: .when(traits: ["Router"])),
        .product(name: "NIOPosix", package: "swift-nio", condition: .when(traits: ["Router"])),
      ], path: "Tests/Plugins/RouterTests"),
    .testTarget(
      name: "SQLCallTests",
      dependencies: [
        "Borealis", "BorealisFoundation", "BorealisMount", "BorealisMySQL", "BorealisPostgreSQL", "BorealisRouter",
        "BorealisSystem", "BorealisTestSupport",
      ], path: "Tests/Plugins/SQLCallTests"),
    .testTarget(
      name: "SQLiteTests",
      dependencies: [
        "Borealis", "BorealisCore", "BorealisFileSystem", "BorealisMetadataStore", "BorealisSQLite", "BorealisSystem",
        "BorealisVolume", "CBorealisSQLite",
      ], path: "Tests/Plugins/SQLiteTests"),
    .testTarget(
      name: "ShellTests",
      dependencies: [
        "Borealis", "BorealisClusterDirectory", "BorealisCommandLine", "BorealisControl", "BorealisCore",
        "BorealisMain", "BorealisSQLShell", "BorealisSQLite", "BorealisService", "BorealisSystem",
        "CBorealisSQLite",
      ], path: "Tests/Library/ShellTests"),
    .testTarget(
      name: "SimulationTests",
      dependencies: [
        "BorealisArchive", "BorealisCore", "BorealisFileSystem", "BorealisGlobal", "BorealisLeadership",
        "BorealisReplicationPolicy", "BorealisSimulation", "BorealisStorageBackend", "BorealisVolume", "BorealisWire",
      ], path: "Tests/Testing/SimulationTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "SecurityTests",
      dependencies: [
        "Borealis", "BorealisClusterDirectory", "BorealisConformance", "BorealisEncryption", "BorealisKeyServices",
        "BorealisService", "BorealisSystem", "BorealisTestSupport",
      ], path: "Tests/Plugins/SecurityTests"),
    .testTarget(
      name: "StorageBackendTests",
      dependencies: [
        "BorealisConformance", "BorealisCore", "BorealisEncryption", "BorealisFileStorageBackend",
        "BorealisStorageBackend", "BorealisSystem", "BorealisTestSupport", "CBorealisSystem",
      ], path: "Tests/Protocols/StorageBackendTests"),
    .testTarget(
      name: "StorageNodeTests",
      dependencies: ["BorealisCore", "BorealisStorageBackend", "BorealisStorageNode", "BorealisWire"],
      path: "Tests/Storage/StorageNodeTests", resources: [.copy("Fixtures")]),
    .testTarget(name: "TidyTests", path: "Tests/TidyTests"),
    .testTarget(
      name: "TransportTests",
      dependencies: [
        "Borealis", "BorealisConformance", "BorealisCore", "BorealisSystem", "BorealisTCP", "BorealisTestSupport",
        "CBorealisCrypto", "CBorealisTCP",
      ], path: "Tests/Protocols/TransportTests", resources: [.copy("Fixtures")]),
    .testTarget(
      name: "VolumeHostTests",
      dependencies: [
        "Borealis", "BorealisCore", "BorealisMetadataStore", "BorealisSystem", "BorealisTestSupport",
        "BorealisTransport", "BorealisVolume", "BorealisVolumeHost", "BorealisWire",
      ], path: "Tests/Storage/VolumeHostTests"),
    .testTarget(
      name: "VolumeTests",
      dependencies: ["BorealisCore", "BorealisReplicationPolicy", "BorealisVolume", "BorealisWire"],
      path: "Tests/Storage/VolumeTests"),
    .testTarget(
      name: "WireTests", dependencies: ["BorealisCore", "BorealisTestSupport", "BorealisWire"],
      path: "Tests/Base/WireTests",
      resources: [.copy("Fixtures")]),
  ],
  cLanguageStandard: .c11
)

// MARK: - How the targets are built

/// The builds of the Makefile, which optimize only the modules that need it, because optimization takes most of a
/// module's compile time.
///
/// They need unsafe flags, so they never apply to a package that depends on this one.
enum Profile: String, CaseIterable {
  /// A debug build that optimizes the checksums and the compression.
  case demo = "BOREALIS_DEMO_BUILD"
  /// A debug build that optimizes the storage path, where the simulator and the crash tests spend their time.
  case test = "BOREALIS_TEST_BUILD"
  /// The same, with counters for the executed lines of the storage modules.
  case coverage = "BOREALIS_COVERAGE_BUILD"
  /// A release build that does not optimize the modules that only parse commands and settings, and print results.
  case tool = "BOREALIS_TOOL_BUILD"

  /// The folders whose optimization differs from that of the build's configuration.
  var exceptions: [String] {
    switch self {
    case .demo: ["Modules/Base/Core", "Modules/Base/Wire"]
    case .test, .coverage:
      [
        "Modules/Base/Core", "Modules/Base/System", "Modules/Base/Wire", "Modules/Protocols/CapacityScaler",
        "Modules/Protocols/ComputeEngine", "Modules/Protocols/ReplicationPolicy", "Modules/Protocols/StorageBackend",
        "Modules/Protocols/Transport", "Modules/Storage/", "Modules/Testing/BackupSimulation",
        "Modules/Testing/Simulation", "Plugins/ComputeEngine/SQLite", "Plugins/FileSystemMounter/",
        "Plugins/StorageBackend/Files", "Plugins/Support/Crypto", "Plugins/Transport/",
        // The first counts heap allocations, including its own, and the second scans every source file.
        "Tests/Storage/AllocationTests", "Tests/TidyTests",
      ]
    case .tool:
      [
        "Modules/ControlPlane/Management", "Modules/Library/ClusterDirectory", "Modules/Server/CommandLine",
        "Modules/Server/Console", "Modules/Testing/Demo",
      ]
    }
  }

  func swiftFlags(forFolder path: String) -> [String] {
    let isException = exceptions.contains(where: path.hasPrefix)
    if self == .tool { return isException ? ["-Onone"] : [] }
    // One job for each module is fastest from scratch. A separate job for the module file would check all declarations
    // a second time.
    return ["-whole-module-optimization", "-disable-batch-mode", "-num-threads", "2", "-no-emit-module-separately-wmo"]
      + (isException ? ["-O"] : [])
      + (self == .coverage ? Self.coverageFlags(forFolder: path) : [])
  }
  /// A function's counters are lost if it is inlined into a module that has none, so its callers get counters too.
  private static func coverageFlags(forFolder path: String) -> [String] {
    if path.hasPrefix("Modules/Storage/") { return ["-profile-generate", "-profile-coverage-mapping", "-disable-cmo"] }
    return path.hasPrefix("Modules/Testing/") && path.hasSuffix("Simulation") ? ["-profile-generate"] : []
  }
}
let profile = Profile.allCases.first { Context.environment[$0.rawValue] == "1" }
/// The test builds disable indexing to save time, but SwiftPM's test discovery needs an index of the test targets.
let indexStore = Context.environment["BOREALIS_INDEX_STORE"]

// `swift build` accepts only one target or product. BOREALIS_TARGETS names several, separated by commas, and removes
// every target that they do not need. The flags stay the same, so the builds of different selections share their modules.
if let names = Context.environment["BOREALIS_TARGETS"], !names.isEmpty {
  var needed: Set<String> = ["CBorealisCommit"]
  // SwiftPM warns about a package that no target uses. A use on another platform counts, and builds nothing.
  package.targets.first { needed.contains($0.name) }?.dependencies = [
    ("GRDB", "GRDB.swift", "GRDB"), ("CoreMetrics", "swift-metrics", "Observability"),
    ("ServiceLifecycle", "swift-service-lifecycle", "ServiceLifecycle"),
  ].map { .product(name: $0, package: $1, condition: .when(platforms: [.wasi], traits: [$2])) }
  var pending = names.split(separator: ",").map(String.init)
  while let name = pending.popLast() {
    guard needed.insert(name).inserted else { continue }
    for case .byNameItem(let other, _) in package.targets.first(where: { $0.name == name })?.dependencies ?? [] {
      pending.append(other)
    }
  }
  package.targets.removeAll { !needed.contains($0.name) }
  package.products.removeAll { ($0 as? Product.Executable)?.targets.allSatisfy(needed.contains) != true }
}

// SwiftPM recompiles a target only if the module file of a direct dependency has changed. In a whole-module build, the
// file of a module that re-exports a type stays the same when that type's layout changes, so its clients would keep the
// old layout and corrupt memory. These builds therefore make every indirect dependency a direct one.
if profile != nil {
  var direct: [String: [String]] = [:]
  for target in package.targets {
    for case .byNameItem(let name, _) in target.dependencies { direct[target.name, default: []].append(name) }
  }
  for target in package.targets {
    var pending: [String] = direct[target.name] ?? []
    var known = Set(pending)
    while let name = pending.popLast() {
      for other in direct[name] ?? [] where known.insert(other).inserted {
        target.dependencies.append(.byName(name: other))
        pending.append(other)
      }
    }
  }
}

for target in package.targets where target.type != .system {
  guard !target.name.hasPrefix("CBorealis") else {
    if let profile, profile != .tool { target.cSettings = (target.cSettings ?? []) + [.unsafeFlags(["-O2"])] }
    continue
  }
  if profile == .coverage, target.type == .executable {
    target.linkerSettings = (target.linkerSettings ?? []) + [.unsafeFlags(["-profile-generate"])]
  }
  var flags = profile?.swiftFlags(forFolder: target.path ?? "") ?? []
  if target.type == .test, let indexStore { flags += ["-index-store-path", indexStore] }
  target.swiftSettings =
    [
      .swiftLanguageMode(.v6),
      .enableUpcomingFeature("ExistentialAny"),
      .enableUpcomingFeature("MemberImportVisibility"),
      .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    ] + (flags.isEmpty ? [] : [.unsafeFlags(flags)])
}
