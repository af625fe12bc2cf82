// Starts the cluster that the command line describes, and shows what each choice changes in the running cluster.
//
//     swift run -c release ClusterBuilder --help
//     swift run -c release ClusterBuilder --backend memory --replication majority --resolver zone-aware \
//       --capacity "predictive 0.5-16" --backup spooled --tier io-optimized --regions 2
//
// This file builds the configuration. Observations.swift measures the cluster, and fails if a choice does not have its
// expected effect.

import Borealis
import BorealisMachines
import BorealisMount
import BorealisPostgreSQL
import Foundation

@main
struct Choices: Sendable {
  let options: Options
  /// A temporary directory for everything that is stored on disk.
  let directory = NSTemporaryDirectory() + "borealis-\(UUID().uuidString)"
  let syncs = SyncCounter()

  static func main() async {
    let choices = Choices(options: Options(CommandLine.arguments.dropFirst()))
    let outcome = await Task { try await choices.observe(choices.configuration()) }.result
    try? FileManager.default.removeItem(atPath: choices.directory)
    guard case .failure(let error) = outcome else { return }
    FileHandle.standardError.write(Data("error: \(error)\n".utf8))
    exit(1)
  }

  func configuration() throws -> ClusterConfiguration {
    let capacity = try BuiltInScalers.capacity(named: options["capacity"])
    let scaling = options["reader-scaling"]
    let readerScaler = scaling == "none" ? nil : try BuiltInScalers.readerScaler(named: scaling)
    let engines = try regions.map(engine)
    return ClusterConfiguration("shop") {
      storage(in: regions[0])  // StorageBackend, ReplicationPolicy and the tier
      Engine(engines[0])
      Writer(capacity)  // CapacityScaler
      Readers(2)
      if let readerScaler { ReaderScaling(readerScaler, capacity: .provisioned(.localSmall)) }
      Balancing(resolver)  // EndpointResolver
      backup  // BackupSink
      yesterday
      for (name, engine) in zip(regions, engines).dropFirst() {
        Region(name) {
          storage(in: name)
          Engine(engine)
        }
      }
      Link(delay: .milliseconds(40))
    }
  }

  var regions: [String] { Array(["primary", "us-west-2", "ap-south-1"].prefix(Int(options["regions"]) ?? 1)) }

  private func storage(in region: String) -> Storage {
    let path = "\(directory)/\(region)"
    let location: StorageLocation =
      switch options["backend"] {
      case "memory": .inMemory
      case "files": .files(at: path)
      default: .custom(metadataIn: path) { try CountingBackend(directory: "\(path)/\($0.node)", syncs: syncs) }
      }
    return Storage(
      location, replication: BuiltInPolicies.named(options["replication"]) ?? .aurora,
      tier: options["tier"] == "standard" ? .standard : .ioOptimized)
  }

  private func engine(in region: String) throws -> any ComputeEngine {
    if options["engine"] == "sqlite" { return .sqlite }
    return try PostgreSQLEngine(at: "\(directory)/servers-\(region)", mounter: FUSEMounter())
  }

  private var resolver: any EndpointResolver {
    switch options["resolver"] {
    case "round-robin": .roundRobin
    case "least-connections": .leastConnections
    default: .zoneAware
    }
  }

  private var backup: Backup {
    switch options["backup"] {
    case "off": .off
    case "on": Backup()
    case "memory": Backup(to: .inMemory())
    case "directory": Backup(to: .directory(directory + "/backups"))
    case "spooled":
      Backup(to: .directory(directory + "/backups").spooled(in: DirectoryBackupSink(at: directory + "/spool")))
    case let path: Backup(to: .directory(path))
    }
  }

  /// A load history in which the cluster was busy at this time yesterday, which only predictive scalers act on.
  private var yesterday: LoadHistory {
    let samples = [
      LoadTrace.Sample(processors: 2, connections: 50),
      LoadTrace.Sample("readers", .reader, processors: 2, connections: 200),
    ]
    let start = UInt64(Date().timeIntervalSince1970) - 86_400 - 600
    return LoadHistory(LoadTrace([start, start + 3000].map { LoadTrace.Moment(time: $0, samples) }))
  }
}
