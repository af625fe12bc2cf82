// Starts the cluster that the options choose, gives it two seconds of work, and shows what each choice changes.
//
//     swift run -c release ClusterBuilder --tier standard|io-optimized --capacity r6g.large|serverless:0.5-16 \
//       --engine sqlite|postgresql --backup on|off|DIRECTORY --regions 1|2
import Borealis
import BorealisMachines
import BorealisMount
import BorealisPostgreSQL
import Foundation

@main
struct Choices {
  static func option(_ name: String, _ usual: String, among words: [String]? = nil) -> String {
    let given = CommandLine.arguments.drop { $0 != "--" + name }.dropFirst().first ?? usual
    guard let words, !words.contains(given) else { return given }
    print("--\(name) is one of \(words.joined(separator: ", ")), not '\(given)'")
    exit(64)
  }

  static func main() async {
    let directory = NSTemporaryDirectory() + "borealis-\(UUID().uuidString)"
    let outcome = await Task { try await run(configuration(in: directory)) }.result
    try? FileManager.default.removeItem(atPath: directory)
    guard case .failure(let error) = outcome else { return }
    print(error)
    exit(1)
  }

  static func configuration(in directory: String) throws -> ClusterConfiguration {
    let isStandard = option("tier", "standard", among: ["standard", "io-optimized"]) == "standard"
    let capacity = try BuiltInScalers.capacity(named: option("capacity", "serverless:0.5-16"))
    let isSQLite = option("engine", "sqlite", among: ["sqlite", "postgresql"]) == "sqlite"
    let engines = try ["servers", "far-servers"].map { folder -> any ComputeEngine in
      isSQLite ? .sqlite : try PostgreSQLEngine(at: "\(directory)/\(folder)", mounter: FUSEMounter())
    }
    let backup = option("backup", "on")
    return ClusterConfiguration("shop") {
      Storage(.files(at: directory + "/volume"), tier: isStandard ? .standard : .ioOptimized)
      Engine(engines[0])
      Writer(capacity)
      if backup == "off" { Backup.off } else { Backup(to: backup == "on" ? nil : .directory(backup)) }
      if option("regions", "1", among: ["1", "2"]) == "2" {
        Region("us-east-1") {
          Storage(.files(at: directory + "/far-volume"))
          Engine(engines[1])
        }
        Link(delay: .milliseconds(40))
      }
    }
  }

  static func run(_ configuration: ClusterConfiguration) async throws {
    guard !configuration.regions.isEmpty else {
      let cluster = try await Cluster.start(configuration)
      return try await finishing(cluster.stop) { try await show(cluster) }
    }
    let database = try await GlobalDatabase.start(configuration)
    try await finishing(database.stop) {
      try await show(database.region("primary"))
      let far = try database.region("us-east-1").reader.with(consistency: .global)
      print("regions   us-east-1 reads \(try await far.rows("SELECT count(*) FROM orders")[0].get(0) as Int) orders")
    }
  }
  static func finishing(_ stop: () async -> Void, _ body: @escaping @Sendable () async throws -> Void) async throws {
    let outcome = await Task { try await body() }.result
    await stop()
    try outcome.get()
  }

  static func show(_ cluster: Cluster) async throws {
    var usage = Usage()
    usage.add(await cluster.usage, times: -1)  // Making the database is no part of the work.
    try await cluster.writer.execute("CREATE TABLE orders (id integer PRIMARY KEY, pieces integer)")
    let end = ContinuousClock.now + .seconds(2)
    for id in (1...).lazy.prefix(while: { _ in ContinuousClock.now < end }) {
      try await cluster.writer.execute("INSERT INTO orders SELECT $1, count(*) FROM orders", id)
    }
    usage.add(await cluster.usage)
    let (status, bill) = (await cluster.status(), Bill(usage.month))
    let (writer, tier) = (status.instances[0], cluster.configuration.storage.tier)
    print("engine    \(status.engine), \(writer.address ?? "in this process"): \(writer.commits) commits")
    print("capacity  \(writer.size): \(writer.load?.acu ?? 0) ACU now, up to \(writer.connectionsMax) connections")
    print("backup    \(status.backup?.place ?? "none: nothing can be restored")")
    print("tier      \(tier): a month of such work would cost \(Int(tier.amounts(of: bill).total)) USD\n\(bill)")
  }
}
