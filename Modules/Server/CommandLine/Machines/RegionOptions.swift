import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import Foundation

/// The options that make a cluster a Region of a global database; they are saved in `cluster.json`.
struct RegionOptions: ParsableArguments {
  /// The default port for connections between Regions.
  fileprivate static let port = 7500

  @Option(
    help: ArgumentHelp("Run the cluster as a Region with this name, which other Regions can follow.", valueName: "name")
  )
  var region: String?
  @Option(
    help: ArgumentHelp(
      """
      The IP address on which the endpoints and the proxy accept clients, or 0.0.0.0 for all. For a Region, the address \
      at which other Regions reach it too, such as 10.0.0.1:\(port). Default: the loopback interface, for a Region with \
      the first free port from \(port).
      """,
      valueName: "address"))
  var listen: String?
  @Option(
    help: ArgumentHelp(
      "Create a secondary Region of the global database at this address. The cluster's name and engine are taken from it.",
      valueName: "address"))
  var follow: String?
  @Flag(
    inversion: .prefixedNo,
    help: "When this Region starts as the primary, accept no writes until it reaches the others. Default: wait.")
  var waitForSecondary: Bool?

  /// Sets the name and the engine of a new secondary Region to those of the database at `--follow`; blocks.
  func ask(for first: inout FirstStartOptions, in directory: String) throws {
    guard let follow, try ClusterFile.load(from: directory).map({ $0.isBegun == true }) ?? true else { return }
    let other = try RegionHost.describe(at: listed(follow).first ?? follow, security: first.machines.security.security)
    guard first.name ?? other.cluster == other.cluster, first.engine ?? other.engine == other.engine else {
      throw ControlError(
        "the database at \(follow) is '\(other.cluster)' with engine \(other.engine); omit --name and --engine")
    }
    (first.name, first.engine) = (other.cluster, other.engine)
  }

  func apply(to file: inout ClusterFile, in directory: String) throws {
    // While the first start is incomplete (`isBegun`), `--region` or `--follow` replaces the saved Region settings.
    let known = file.isBegun == true && (region != nil || follow != nil) ? nil : file.region
    guard known != nil || region != nil || follow != nil else {
      if waitForSecondary != nil { throw ValidationError("--wait-for-secondary requires --region or --follow") }
      return
    }
    if follow != nil, known == nil, file.isBegun != true {
      throw ControlError("\(directory) already contains a cluster, which --follow would overwrite; use a new directory")
    }
    let name =
      known?.name ?? region ?? URL(fileURLWithPath: directory).standardizedFileURL.lastPathComponent.lowercased()
    if let region, region != name {
      throw ControlError("the Region in \(directory) is named '\(name)' and cannot be renamed")
    }
    if let problem = IdentifierRules.problem(of: name) {
      throw ValidationError("'\(name)' is not a valid Region name: it \(problem); pass --region")
    }
    let address = try listen.map { try TCPAddress($0).description } ?? known?.listen ?? Self.freeAddress()
    file.region = ClusterFile.Region(name: name, listen: address, follow: follow ?? known?.follow)
    file.listen = nil
    file.region?.bundle = known?.bundle
    file.region?.waitsForSecondary = waitForSecondary ?? known?.waitsForSecondary
  }
  /// Returns a loopback address with a free port.
  ///
  /// The caller saves the address and reuses it at later starts, because other Regions remember it.
  private static func freeAddress() throws -> String {
    for port in port..<port + 100 {
      var options = TCPOptions(cluster: "")
      options.listening = TCPAddress(host: "127.0.0.1", port: UInt16(port))
      guard let probe = try? TCPTransport(options) else { continue }
      probe.stop()
      return "127.0.0.1:\(port)"
    }
    throw ValidationError("no port from \(port) to \(port + 99) is free; pass --listen")
  }
}

/// The options that make the hosts of a cluster a Region of a global database; they are saved in `cluster.json`.
struct HostRegionOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("The name of the Region that the hosts form. Use the same on all of them.", valueName: "name"))
  var region: String?
  @Option(
    help: ArgumentHelp(
      "The address at which other Regions reach this host. Default: that of --listen, with port \(RegionOptions.port).",
      valueName: "address"))
  var regionListen: String?
  @Option(
    help: ArgumentHelp(
      "The key and certificates for connections to other Regions, from `borealis certs --host`. Default: those of --bundle.",
      valueName: "file"))
  var regionBundle: String?
  @Option(
    help: ArgumentHelp(
      "Join the global database at these addresses, comma-separated, as a secondary Region. The storage nodes must be empty.",
      valueName: "addresses"))
  var follow: String?
  @Flag(
    inversion: .prefixedNo,
    help: "When this Region starts as the primary, accept no writes until it reaches the others. Default: wait.")
  var waitForSecondary: Bool?

  func apply(to file: inout ClusterFile, hostAddress: TCPAddress) throws {
    let known = file.region
    guard let name = region ?? known?.name else {
      guard regionListen == nil, regionBundle == nil, follow == nil, waitForSecondary == nil else {
        throw ValidationError("--follow, --region-listen, --region-bundle and --wait-for-secondary require --region")
      }
      return
    }
    if let known, known.name != name, file.isBegun != true {
      throw ControlError("this host is part of Region '\(known.name)', which cannot be renamed")
    }
    if let problem = IdentifierRules.problem(of: name) {
      throw ValidationError("'\(name)' is not a valid Region name: it \(problem)")
    }
    let standard = TCPAddress(host: hostAddress.host, port: UInt16(RegionOptions.port))
    let address = try regionListen.map { try TCPAddress($0).description } ?? known?.listen ?? standard.description
    let followed = try follow.map { try listed($0).map { try TCPAddress($0).description }.joined(separator: ",") }
    file.region = ClusterFile.Region(name: name, listen: address, follow: followed ?? known?.follow)
    file.region?.bundle = regionBundle.map { URL(fileURLWithPath: $0).standardizedFileURL.path } ?? known?.bundle
    file.region?.waitsForSecondary = waitForSecondary ?? known?.waitsForSecondary
  }
}
