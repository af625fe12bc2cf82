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
    commandName: "node", abstract: "Run this machine's storage nodes in the foreground.",
    discussion: """
      A new directory is empty. The first `borealis up --nodes` or `borealis host` that lists this address assigns storage \
      nodes to it: two of the six if there are three machines in three zones. Other clusters are refused from then on.
      """)

  @Argument(help: "The data directory of the storage nodes.") var directory: String
  @Option(help: ArgumentHelp("The address to listen on, such as 10.0.0.1:7400.", valueName: "address")) var listen:
    String
  @Option(help: "The Availability Zone (failure domain) of this machine.") var zone: String
  @OptionGroup var security: SecurityOptions
  @Flag(help: "Replace a lost disk: create new nodes in the empty directory and rebuild their data.")
  var replace = false
  @Option(
    help: ArgumentHelp(
      "If the directory is empty, add this machine to the running cluster of these machines, comma-separated.",
      valueName: "addresses"))
  var addTo: String?
  @OptionGroup var metrics: MetricsOption

  func validate() throws {
    if replace, addTo != nil { throw ValidationError("--replace and --add-to cannot be used together") }
  }

  func run() async throws {
    OpenFileLimit.raise()
    if let addTo, !Files.exists(directory + "/node.json") {
      try await onThread(throwing: { [directory, listen, zone, security = security.security] in
        let editor = try FleetEditor(
          cluster: "", nodes: listed(addTo), security: security, keyProvider: { try? KeyName.provider($0) })
        try editor.add(nil, at: TCPAddress(listen).description, zone: zone, in: directory)
        try editor.announce(directory)
      })
    }
    var options = NodeServer.Options(directory, listening: listen, zone: zone, security: security.security)
    (options.replacesLostDisk, options.onEvent) = (replace, printEvent)
    let revocation = Guarded<(error: KeyProviderError?, stopping: StopSignal?)>((nil, nil))
    options.keyProvider = { try? KeyName.provider($0) }
    options.onRevoked = { error in
      revocation.withLock { $0.error = error }
      revocation.withLock { $0.stopping }?.raise()
    }
    let server = try await onThread(throwing: { [options] () throws(MachinesError) in try NodeServer(options) })
    let stopping = StopSignal()
    revocation.withLock { $0.stopping = stopping }
    try await metrics.serve(.nodes(server))
    let role = server.cluster == nil ? " and is waiting for a cluster" : ""
    var bound = ""
    if let loopback = await onThread({ server.address.ownLoopback }) {
      bound = security.bundle != nil ? " (all addresses)" : " (\(loopback), which other machines cannot reach)"
    }
    LineWriter.output.add("The server listens on \(server.address)\(bound) in zone \(zone)\(role). Ctrl-C stops it.")
    await stopping.wait()
    await onThread { server.stop() }
    await LineWriter.output.finish()
    if let error = revocation.withLock({ $0.error }) { throw error }
  }
}

/// `borealis host`.
struct HostCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "host", abstract: "Run this machine's instances of a multi-host cluster in the foreground.",
    discussion: """
      Run this command on each of several machines. A host has one instance, plus the number given by --readers. They are \
      readers until `borealis controller` assigns the writer to their host. The endpoints of every host route to the \
      current writer, and all commands accept the directory of any host.

      Use the same --name, --engine, --replication and --backup-to on all hosts. The options are saved in cluster.json.
      """)

  struct Options: ParsableArguments {
    @Option(
      help: ArgumentHelp(
        "The address at which other hosts reach this one, such as 10.0.0.1:7401.", valueName: "address"))
    var listen: String?
    @Option(
      help: ArgumentHelp(
        "The etcd members, comma-separated, such as db1:2379,db2:2379,db3:2379.", valueName: "addresses"))
    var etcd: String?
    @Option(
      help: ArgumentHelp("This host's name, set at the first start. Default: the machine's name.", valueName: "name"))
    var hostName: String?
    @Option(
      help: "The zone of this host's instances, set at the first start. Default: the host's name, if that is a zone.")
    var zone: String?
  }

  @Argument(help: "This host's directory.") var directory: String
  @OptionGroup(title: "Host options") var host: Options
  @OptionGroup(title: "Global database options") var region: HostRegionOptions
  @OptionGroup var options: ServiceOptions

  func run() async throws { try await options.run(in: directory, asHost: { try apply(to: &$0) }) }

  private func apply(to file: inout ClusterFile) throws {
    let (listen, etcd, hostName) = (host.listen, host.etcd, host.hostName)
    guard file.nodes != nil, let listen = listen ?? file.host?.listen, let etcd = etcd.map(listed) ?? file.host?.etcd
    else {
      throw ValidationError("the first start of a host needs --nodes, --listen and --etcd")
    }
    let machine = ProcessInfo.processInfo.hostName.lowercased().prefix { $0 != "." }
    let name = file.host?.name ?? hostName ?? String(machine)
    if let hostName, hostName != name {
      throw ControlError("the host in \(directory) is named '\(name)' and cannot be renamed")
    }
    if let problem = IdentifierRules.problem(of: name) {
      throw ValidationError("'\(name)' is not a valid host name: it \(problem); pass --host-name")
    }
    // While the first start is incomplete (`isBegun`), the host's name is added to the instances' identifiers to make
    // them unique among all hosts. At later starts, the instances keep their identifiers.
    for i in file.instances.indices where file.isBegun == true {
      file.instances[i].identifier = "\(file.identifier)-\(name)-\(i + 1)"
      if file.zones.contains(host.zone ?? name) { file.instances[i].zone = host.zone ?? name }
    }
    file.host = ClusterFile.Host(name: name, listen: try TCPAddress(listen).description, etcd: etcd)
    try region.apply(to: &file, hostAddress: try TCPAddress(listen))
  }
}

/// `borealis control`.
struct ControlCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "control", abstract: "Run a failover controller in the foreground.",
    discussion: """
      The controller assigns the writer to a host, and to another host when that one fails. Run one on each machine: they \
      have no leader, and any one is sufficient. Their only state is one key in etcd. Without a controller or without \
      etcd, the cluster keeps running, but cannot fail over between hosts.
      """, aliases: ["controller"])

  @Option(help: "The cluster's name.") var name = "demo"
  @Option(help: ArgumentHelp("The machines that run `borealis node`, comma-separated.", valueName: "addresses"))
  var nodes: String
  @Option(help: ArgumentHelp("The etcd members, comma-separated.", valueName: "addresses")) var etcd: String
  @OptionGroup var security: SecurityOptions

  func run() async throws {
    let control = try FailoverController(
      name, nodes: listed(nodes), store: try etcdStore(listed(etcd), bundle: security.bundle),
      security: security.security, onEvent: printEvent)
    let stopping = StopSignal()
    LineWriter.output.add("The failover controller is monitoring the hosts of '\(name)'. Ctrl-C stops it.")
    await stopping.wait()
    await onThread { control.stop() }
    await LineWriter.output.finish()
  }
}
