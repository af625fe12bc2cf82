import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

/// `borealis node`.
struct NodeCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "node", abstract: "Run the storage nodes of this machine, until Ctrl-C.",
    discussion: """
      It begins empty. The first `borealis up --nodes` or `borealis host` that names its address gives it its nodes: two \
      of the six, where three machines are in three zones. From then on it refuses other clusters.
      """)

  @Argument(help: "The directory of the nodes.") var directory: String
  @Option(help: ArgumentHelp("Where it listens, as in 10.0.0.1:7400.", valueName: "address")) var listen: String
  @Option(help: "The zone that this machine is in: what fails together.") var zone: String
  @OptionGroup var security: SecurityOptions
  @Flag(help: "Where the directory is empty because its disk is lost: make new nodes, which copy their data.")
  var replace = false

  func run() async throws {
    OpenFileLimit.raise()
    var options = NodeServer.Options(directory, listening: listen, zone: zone, security: security.security)
    (options.replacesLostDisk, options.onEvent) = (replace, tellEvent)
    let server = try await onThread(throwing: { [options] () throws(MachinesError) in try NodeServer(options) })
    let stopping = StopSignal()
    let role = server.cluster == nil ? ", and waits for a cluster" : ""
    LineWriter.output.add("It listens on \(server.address) in zone \(zone)\(role). Ctrl-C stops it.")
    await stopping.wait()
    await onThread { server.stop() }
    await LineWriter.output.finish()
  }
}

/// `borealis host`.
struct HostCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "host", abstract: "Run this machine's instances of a cluster that has several hosts, until Ctrl-C.",
    discussion: """
      As `borealis up --nodes`, on each of several machines. Each host has one instance, and --readers more. They read \
      until `borealis control` appoints their host to write. The endpoints of every host lead to the writer, wherever it \
      is, and all commands take the directory of any host.

      Give all hosts the same --name, --engine, --replication and --backup-to. The options stay in cluster.json.
      """)

  @Argument(help: "This host's directory.") var directory: String
  @Option(help: ArgumentHelp("Where the other hosts reach this one, as in 10.0.0.1:7401.", valueName: "address"))
  var listen: String?
  @Option(
    help: ArgumentHelp(
      "The members of etcd, comma-separated, as in db1:2379,db2:2379,db3:2379.", valueName: "addresses"))
  var etcd: String?
  @Option(help: ArgumentHelp("This host's name, when it is made. Default: the machine's.", valueName: "name"))
  var hostName: String?
  @OptionGroup var options: ServiceOptions

  func run() async throws { try await options.run(in: directory, asHost: apply) }

  private func apply(to file: inout ClusterFile) throws {
    guard file.nodes != nil, let listen = listen ?? file.host?.listen, let etcd = etcd.map(listed) ?? file.host?.etcd
    else {
      throw ValidationError("a host needs --nodes, --listen and --etcd the first time")
    }
    let machine = ProcessInfo.processInfo.hostName.lowercased().prefix { $0 != "." }
    let name = file.host?.name ?? hostName ?? String(machine)
    if let hostName, hostName != name { throw ControlError("the host in \(directory) is called '\(name)'") }
    if let problem = IdentifierRules.problem(of: name) {
      throw ValidationError("'\(name)' is no name for a host: \(problem); give --host-name")
    }
    // Those of a cluster that ran by itself before keep their names, which other hosts' instances do not have.
    for i in file.instances.indices where file.isBegun == true {
      file.instances[i].identifier = "\(file.identifier)-\(name)-\(i + 1)"
      if file.zones.contains(name) { file.instances[i].zone = name }
    }
    file.host = ClusterFile.Host(name: name, listen: try TCPAddress(listen).description, etcd: etcd)
  }
}

/// `borealis control`.
struct ControlCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "control", abstract: "Appoint the host that writes, and another one when it is lost, until Ctrl-C.",
    discussion: """
      Run one on each machine: none of them leads, and any one is enough. It keeps nothing but one key in etcd. Without \
      it, or without etcd, everything that runs goes on, and only failovers between hosts wait.
      """)

  @Option(help: "The cluster's name.") var name = "demo"
  @Option(help: ArgumentHelp("The machines that run `borealis node`, comma-separated.", valueName: "addresses"))
  var nodes: String
  @Option(help: ArgumentHelp("The members of etcd, comma-separated.", valueName: "addresses")) var etcd: String
  @OptionGroup var security: SecurityOptions

  func run() async throws {
    let control = try FailoverController(
      name, nodes: listed(nodes), store: try etcdStore(listed(etcd), bundle: security.bundle),
      security: security.security, onEvent: tellEvent)
    let stopping = StopSignal()
    LineWriter.output.add("It watches the hosts of '\(name)'. Ctrl-C stops it.")
    await stopping.wait()
    await onThread { control.stop() }
    await LineWriter.output.finish()
  }
}
