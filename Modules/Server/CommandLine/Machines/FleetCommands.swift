import BorealisLifecycle
import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

/// `borealis machine`.
struct MachineCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "machine", abstract: "List, replace, add and remove the machines of a running cluster or service.",
    discussion: """
      Each command can be repeated, and completes what an interrupted one has left.

      Examples:
        borealis machine replace a.pem
        borealis machine add d.pem
        borealis machine remove /var/lib/borealis/orders a
      """,
    subcommands: [
      List.self, Replace.self, Add.self, Drain.self, Move.self, Remove.self, ResetEtcd.self,
      NoCommand<MachineCommand>.self,
    ],
    defaultSubcommand: NoCommand<MachineCommand>.self)

  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "Show the machines with their zones, storage nodes and segments.")
    @Argument(help: "The directory of a service, of a host, or of a cluster that uses --nodes.") var directory: String
    @Flag(help: "Print the machines of a service and its degraded clusters as JSON.") var json = false

    func run() throws {
      if let service = try LeaderClient(directory: directory) {
        return try json ? print(StoredJSON.encode(service.status())) : service.printMachines()
      }
      guard !json else { throw ControlError("--json is for a service; for one cluster, use `borealis status --json`") }
      let rows = try connect(directory).editor.machines.filter { !$0.isRemoved }.map { machine in
        let state = [machine.isDraining ? "draining" : nil, machine.disk == nil ? "unavailable" : nil].compactMap(
          \.self)
        let sizes = [machine.disk?.usedBytes, machine.disk?.freeBytes].map { $0.map { "\(ByteCount($0))" } ?? "-" }
        return [
          machine.name, machine.address, machine.zone, state.isEmpty ? "in service" : state.joined(separator: ", "),
          machine.nodes.joined(separator: " "), machine.disk.map { "\($0.segments)" } ?? "-",
        ] + sizes
      }
      let header = ["machine", "address", "zone", "state", "nodes", "segments", "used", "free"]
      print(table(header, rows.map { $0.map(printable) }).joined(separator: "\n"))
    }
  }

  struct Replace: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "replace", abstract: "Put this machine in the place of a lost one, or rebuild a lost disk.",
      discussion: """
        Run it as root on the machine that has the lost machine's address. It does what `borealis join` does, creates \
        new storage nodes if their directory is empty, replaces the etcd member unless that works, and starts the \
        services. The nodes then copy their data from the other machines.
        """)
    @Argument(
      help: ArgumentHelp(
        "The lost machine's file from `borealis certs`, or the cluster's name if this machine is already configured.",
        valueName: "file-or-cluster"))
    var file: String
    @OptionGroup var root: RootOption

    func run() throws {
      var setup = MachineSetup(cluster: file, prefix: root.prefix)
      if IdentifierRules.problem(of: file) != nil || !setup.isInstalled { setup = try install(file, root) }
      let (address, editor) = (try setup.option("--listen", in: "NODE_OPTIONS"), try setup.connect())
      try setup.checkMount(of: setup.nodeDirectory)
      // If the services were running, start them again even if a step below fails after stopping one. An error of that
      // start is ignored, so that the step's error is reported.
      let wasRunning = (try? setup.systemctl("is-active", "--quiet", setup.target)) == true
      defer { if wasRunning { _ = try? setup.systemctl("start", setup.target) } }
      if try editor.hasNodes(of: address, in: setup.nodeDirectory) {
        print("The storage nodes in \(setup.nodeDirectory) are kept. To rebuild them, empty that directory first.")
      } else {
        try setup.systemctl("stop", setup.unit("node"))
        try editor.replace(address, in: setup.nodeDirectory)
        print("Created new storage nodes in \(setup.nodeDirectory).")
      }
      let (member, endpoints) = (try LocalEtcdMember(setup), try setup.etcdEndpoints(editor))
      if endpoints.contains(EtcdProcess.endpoint(on: member.host)) {
        let isNew = try member.establish(replacing: member.host, among: endpoints)
        unlink(setup.noEtcdMark)
        print(isNew ? "Replaced this machine's etcd member." : "This machine's etcd member works, and is kept.")
      } else {
        try Files.write("", to: setup.noEtcdMark, mode: 0o644)
      }
      try setup.start()
      print("`borealis status` shows when the storage nodes have all their data.")
    }
  }

  struct Add: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "add", abstract: "Add this machine to a zone of a running cluster.",
      discussion: """
        Create its file with `borealis certs DIRECTORY NAME=ADDRESS --zone ZONE`, and run this command as root on the \
        new machine. It gets storage nodes, a host and a failover controller, and the writer moves a share of the \
        zone's segments to it. The zone's etcd member stays where it is.
        """)
    @Argument(help: "The file that `borealis certs` created for this machine.") var file: String
    @OptionGroup var root: RootOption

    func run() throws {
      let own = try Invitation.read(file).invitation.own
      let setup = try install(file, root)
      let (address, editor) = (own.at(Invitation.node), try setup.connect())
      try setup.checkMount(of: setup.nodeDirectory)
      if try !editor.hasNodes(of: address, in: setup.nodeDirectory) {
        try setup.systemctl("stop", setup.unit("node"))
        try editor.add(own.name, at: address, zone: own.effectiveZone, in: setup.nodeDirectory)
      }
      try editor.announce(setup.nodeDirectory)
      if try !setup.etcdEndpoints(editor).contains(EtcdProcess.endpoint(on: own.address)) {
        try Files.write("", to: setup.noEtcdMark, mode: 0o644)
      }
      print("Machine \(own.name) belongs to zone \(own.effectiveZone) of '\(setup.cluster)'.")
      try setup.start()
      print("`borealis machine list` shows the segments that move to it.")
    }
  }

  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "remove", abstract: "Move a machine's data to the other machines of its zone, and remove it.",
      discussion: """
        Run it on a machine that stays. If the machine to be removed has its zone's etcd member, run it as root on \
        another machine of that zone, which takes the member over. The command waits until all segments have moved. \
        If you interrupt it, they keep moving; run it again to finish. The removed machine does not need to be running.
        """)
    @Argument(help: "The directory of a service, of a host, or of a cluster that uses --nodes.") var directory: String
    @Argument(help: "The machine's name or address, as `borealis machine list` shows it.") var machine: String
    @Flag(help: "Put a machine that is being drained back into service.") var cancel = false

    func run() throws {
      if let service = try LeaderClient(directory: directory) {
        return try service.change(machine, to: cancel ? .active : .removing)
      }
      let (file, editor) = try connect(directory)
      let matches = editor.machines.filter { [$0.name, $0.address, Self.host(of: $0)].contains(machine) }
      let present = matches.filter { !$0.isRemoved }
      if present.isEmpty, !matches.isEmpty, !cancel { return print("Machine \(machine) has been removed.") }
      guard let leaving = present.first, present.count == 1 else {
        let names = editor.machines.filter { !$0.isRemoved }.map(\.name).joined(separator: ", ")
        throw ControlError("'\(machine)' does not identify a machine of the cluster; the machines are \(names)")
      }
      guard !cancel else {
        try editor.setDraining(false, leaving)
        return print("Machine \(leaving.name) is in service.")
      }
      try editor.checkRemoval(of: leaving)
      let successor = try etcdSuccessor(of: leaving, file, editor)
      try editor.setDraining(true, leaving)
      try drain(leaving, editor)
      if let successor { try moveEtcdMember(from: Self.host(of: leaving), to: successor, editor) }
      try editor.remove(leaving)
      print(
        """
        Machine \(leaving.name) has been removed, and its host stops. Disable its services there with
          systemctl disable --now borealis-machine@\(file.identifier).target
        and revoke its certificate with `borealis certs DIRECTORY --remove \(leaving.name)`.
        """)
    }
    private static func host(of machine: FleetEditor.Machine) -> String {
      (try? TCPAddress(machine.address))?.host ?? machine.address
    }

    /// Returns the setup with which this machine takes over the etcd member of `leaving`, or nil if `leaving` has none.
    ///
    /// If `leaving` has an etcd member, the call throws unless this machine is in service, is in the same zone, and is
    /// not `leaving`.
    private func etcdSuccessor(of leaving: FleetEditor.Machine, _ file: ClusterFile, _ editor: FleetEditor) throws
      -> MachineSetup?
    {
      let endpoints = editor.etcdEndpoints ?? file.host?.etcd ?? []
      guard endpoints.contains(EtcdProcess.endpoint(on: Self.host(of: leaving))) else { return nil }
      let others = editor.machines.filter {
        $0.zone == leaving.zone && $0.index != leaving.index && !$0.isRemoved && !$0.isDraining
      }
      let suffix = MachineSetup(cluster: file.identifier, prefix: "").bundle
      if let bundle = file.bundle, bundle.hasSuffix(suffix) {
        let setup = MachineSetup(cluster: file.identifier, prefix: String(bundle.dropLast(suffix.count)))
        let own = setup.environment.option("--listen", in: "NODE_OPTIONS")
        if others.contains(where: { $0.address == own }) { return setup }
      }
      throw ControlError(
        "machine \(leaving.name) has the etcd member of zone \(leaving.zone); run this command as root on the machine "
          + "that is to take it over: \(others.map(\.name).joined(separator: " or "))")
    }
    private func moveEtcdMember(from former: String, to setup: MachineSetup, _ editor: FleetEditor) throws {
      let (member, old) = (try LocalEtcdMember(setup), try setup.etcdEndpoints(editor))
      _ = try member.establish(replacing: former, among: old)
      unlink(setup.noEtcdMark)
      try Files.syncDirectory(of: setup.noEtcdMark)
      let isStarted = try setup.systemctl("start", setup.unit("etcd"))
      let (gone, own) = (EtcdProcess.endpoint(on: former), EtcdProcess.endpoint(on: member.host))
      try editor.setEtcdEndpoints(old.filter { $0 != gone && $0 != own } + [own])
      print("The etcd member has moved to this machine." + (isStarted ? "" : " Start etcd here now."))
    }

    /// Waits until no protection group has a member on a machine, and shows the progress.
    private func drain(_ leaving: FleetEditor.Machine, _ editor: FleetEditor) throws {
      var shown = (text: "", at: ContinuousClock.now)
      while true {
        try editor.checkRemoval(of: leaving)
        var text: String
        do throws(MachinesError) {
          let count = try editor.remainingGroups(on: leaving)
          if count == 0 { return }
          text = "protection groups that still use machine \(leaving.name): \(count)"
        } catch {
          guard error.code == .network else { throw error }
          text = "waiting: \(error.detail)"
        }
        if text != shown.text {
          printToStderr(text)
          shown = (text, .now)
        } else if .now > shown.at + .seconds(60) {
          printToStderr(
            "\(text); segments move only while the cluster has a writer, and `borealis status` shows their progress")
          shown.at = .now
        }
        ThreadSignal().wait(milliseconds: 1000)
      }
    }
  }

  /// Connects to the storage machines of the cluster in a directory.
  private static func connect(_ directory: String) throws -> (file: ClusterFile, editor: FleetEditor) {
    guard let file = try ClusterFile.load(from: directory), let nodes = file.nodes else {
      throw ControlError("\(directory) is not the directory of a host, or of a cluster that uses --nodes")
    }
    return (
      file,
      try FleetEditor(
        cluster: file.identifier, nodes: nodes, security: file.security(in: directory),
        keyProvider: { try? KeyName.provider($0) })
    )
  }
  /// Installs an invitation, or throws if it was created for another machine.
  private static func install(_ path: String, _ root: RootOption) throws -> MachineSetup {
    let invitation = try Invitation.read(path).invitation
    let (setup, own) = (MachineSetup(cluster: invitation.cluster, prefix: root.prefix), invitation.own)
    guard invitation.isService != true else {
      throw ControlError("\(path) is the file of a service; use `borealis join`")
    }
    guard TCPAddress(host: own.address, port: 0).isLocal else {
      throw ControlError(
        "\(path) is the file of \(own.address), which is not an address of this machine; run the command there")
    }
    if let name = setup.environment.option("--host-name", in: "HOST_OPTIONS"), name != own.name {
      throw ControlError(
        "\(path) is the file of machine \(own.name), but \(setup.folder) configures this one as machine \(name); if "
          + "that machine has been removed, delete that directory and its data first")
    }
    try setup.install(path, isChecked: false)
    return setup
  }
}

extension MachineSetup {
  fileprivate func connect() throws -> FleetEditor {
    try FleetEditor(
      cluster: cluster, nodes: listed(option("--nodes", in: "HOST_OPTIONS")), security: .mutualTLS(bundle: bundle),
      keyProvider: { try? KeyName.provider($0) })
  }
  fileprivate func etcdEndpoints(_ editor: FleetEditor) throws -> [String] {
    try editor.etcdEndpoints ?? listed(option("--etcd", in: "HOST_OPTIONS"))
  }
  /// Starts the machine's services, or prints the command for that if systemd does not manage them.
  fileprivate func start() throws {
    if try systemctl("enable", "--now", target) { return print("The services are running.") }
    print("Start the services now:\n  systemctl enable --now \(target)")
  }
}
