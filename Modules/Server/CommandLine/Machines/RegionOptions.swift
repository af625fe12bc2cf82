import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import Foundation

/// What makes a cluster a Region of a global database; these options stay.
struct RegionOptions: ParsableArguments {
  /// The port of a Region that is given none.
  private static let port = 7500

  @Option(help: ArgumentHelp("Make the cluster a Region of this name, which others can follow.", valueName: "name"))
  var region: String?
  @Option(
    help: ArgumentHelp(
      "Where the other Regions reach this one, as in 10.0.0.1:\(port). Default: a free port of the loopback, from \(port) on.",
      valueName: "address"))
  var listen: String?
  @Option(
    help: ArgumentHelp(
      "Make a new cluster a secondary Region of the database that has a Region there; it gets its name and engine.",
      valueName: "address"))
  var follow: String?

  /// Gives a cluster that is to be made the name and the engine of the one that it follows; blocks.
  func ask(for first: inout FirstStartOptions, in directory: String) throws {
    guard let follow, try ClusterFile.load(from: directory).map({ $0.isBegun == true }) ?? true else { return }
    let other = try RegionHost.describe(at: follow, security: first.machines.security.security)
    guard first.name ?? other.cluster == other.cluster, first.engine ?? other.engine == other.engine else {
      throw ControlError(
        "the database at \(follow) is '\(other.cluster)' with \(other.engine): leave --name and --engine out")
    }
    (first.name, first.engine) = (other.cluster, other.engine)
  }

  func apply(to file: inout ClusterFile, in directory: String) throws {
    let known = file.isBegun == true && (region != nil || follow != nil) ? nil : file.region
    guard known != nil || region != nil || follow != nil else {
      if listen != nil { throw ValidationError("--listen goes with --region or --follow") }
      return
    }
    if follow != nil, known == nil, file.isBegun != true {
      throw ControlError("\(directory) has a cluster already, which following would overwrite: give a new directory")
    }
    let name =
      known?.name ?? region ?? URL(fileURLWithPath: directory).standardizedFileURL.lastPathComponent.lowercased()
    if let region, region != name { throw ControlError("the Region in \(directory) is called '\(name)'") }
    if let problem = IdentifierRules.problem(of: name) {
      throw ValidationError("'\(name)' is no name for a Region: it \(problem); give --region")
    }
    let address = try listen.map { try TCPAddress($0).description } ?? known?.listen ?? Self.freeAddress()
    file.region = ClusterFile.Region(name: name, listen: address, follow: follow ?? known?.follow)
  }
  /// Others keep the address, so it is not left to chance at each start.
  private static func freeAddress() throws -> String {
    for port in port..<port + 100 {
      var options = TCPOptions(cluster: "")
      options.listening = TCPAddress(host: "127.0.0.1", port: UInt16(port))
      guard let probe = try? TCPTransport(options) else { continue }
      probe.stop()
      return "127.0.0.1:\(port)"
    }
    throw ValidationError("no port from \(port) on is free: give --listen")
  }
}
