import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

/// The options with which a process authenticates itself to other machines.
struct SecurityOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "This machine's key and certificates, from `borealis certs`. Without a bundle, only loopback addresses and processes of the same user are allowed.",
      valueName: "file"))
  var bundle: String?
  @Flag(help: "Connect to other machines without TLS. Any client that reaches a port can read and change all data.")
  var insecure = false

  var security: TCPOptions.Security { TCPOptions.Security(bundle: bundle, isInsecure: insecure) }
  func validate() throws {
    if bundle != nil, insecure { throw ValidationError("--bundle and --insecure cannot be used together") }
  }
}

/// The options for storage nodes on other machines, which may be given at any start and are saved in `cluster.json`.
struct NodesOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The machines that run `borealis node`, comma-separated, such as db1:7400,db2:7400,db3:7400.",
      valueName: "addresses"))
  var nodes: String?
  @OptionGroup var security: SecurityOptions

  func apply(to file: inout ClusterFile, in directory: String) throws {
    if let nodes {
      let isHere = file.nodes == nil && (file.isBegun != true || Files.exists(directory + "/volume.id"))
      guard !isHere else {
        throw ControlError(
          "\(directory) already contains a cluster with local storage; use another directory, or move the cluster with "
            + "`borealis restore --nodes`")
      }
      file.nodes = try listed(nodes).map { try TCPAddress($0).description }
    }
    guard security.bundle != nil || security.insecure else { return }
    guard file.nodes != nil || file.region != nil else {
      throw ValidationError("--bundle and --insecure require --nodes, --region or --follow")
    }
    file.bundle = security.bundle.map { URL(fileURLWithPath: $0).standardizedFileURL.path }
    file.insecure = security.insecure ? true : nil
  }
}

/// The option that adds host names to the certificates of the database servers.
struct ServerNamesOption: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Further host names or IP addresses for the servers' certificates, such as that of a load balancer, \
      comma-separated, or "none". The names of all machines are always included.
      """, valueName: "names"))
  var serverNames: String?

  var list: [String]? { serverNames.map { $0 == "none" ? [] : listed($0.lowercased()) } }
  func validate() throws {
    do { try ClusterFile.check(serverNames: list ?? []) } catch { throw ValidationError(error.description) }
  }
}

/// Prints an event of a long-running command with the current time.
@Sendable func printEvent(_ level: LogLevel, _ text: String) {
  LineWriter.output.add(line(time: SystemClock.wallClock, level: level.rawValue, text: text))
}
