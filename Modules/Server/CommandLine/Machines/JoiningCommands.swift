import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem
import Foundation

/// `borealis certs`.
struct CertsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "certs",
    abstract: "Make a cluster's certificate authority, and a file for each machine and application.",
    discussion: """
        borealis certs orders --name orders a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
        borealis certs orders --application shop

      A machine's file is what `borealis join` takes, and what --bundle takes. An application's is a bundle that cannot \
      pass for a storage node. Each has a secret key. Keep authority.pem to yourself: whoever has it can join as anything.
      """)

  @Argument(help: "The folder of the authority, which is made the first time.") var directory: String
  @Argument(help: ArgumentHelp("The three machines, each in a zone of its name.", valueName: "name=address"))
  var machines: [String] = []
  @Option(help: "The cluster's name.") var name = "demo"
  @Option(help: "Its SQL engine: sqlite, postgresql.") var engine = "sqlite"
  @Option(
    help: ArgumentHelp("A place for its backup that all machines reach, as s3://bucket/prefix.", valueName: "place"))
  var backupTo: String?
  @Option(help: ArgumentHelp("Make a bundle for an application, or for `borealis up --nodes`.", valueName: "name"))
  var application: [String] = []

  func validate() throws {
    if machines.isEmpty, application.isEmpty { throw ValidationError("name three machines, or an --application") }
  }
  func run() throws {
    let invitations = try invitations()
    let names = invitations.map(\.machine) + application
    for (i, name) in names.enumerated() {
      if let problem = IdentifierRules.problem(of: name) { throw ControlError("'\(name)' is no name: \(problem)") }
      guard name != "authority", !names[..<i].contains(name) else { throw ControlError("the name '\(name)' is taken") }
    }
    if !Files.exists(directory) { try Files.makeDirectory(directory, mode: 0o700) }
    let authority = try ClusterAuthority(at: directory + "/authority.pem")
    for (invitation, machine) in zip(invitations, invitations.first?.machines ?? []) {
      let path = "\(directory)/\(machine.name).pem"
      // The gateway of etcd dials its own server by the loopback where that listens on all addresses.
      let addresses = [machine.address, "127.0.0.1"].map { TCPAddress(host: $0, port: 0) }
      try authority.makeBundle(for: .node, named: machine.name, at: path, addresses: addresses)
      try Files.write(invitation.line + (Files.text(of: path) ?? ""), to: path, mode: 0o600)
      print("\(path): copy it to \(machine.address), and run `borealis join \(machine.name).pem` there")
    }
    for name in application {
      try authority.makeBundle(for: .host, named: name, at: "\(directory)/\(name).pem")
      print("\(directory)/\(name).pem: the bundle of application \(name)")
    }
  }
  private func invitations() throws -> [Invitation] {
    let all = try machines.map { written in
      let parts = written.split(separator: "=", maxSplits: 1).map(String.init)
      guard parts.count == 2 else {
        throw ValidationError("'\(written)' is no machine; write NAME=ADDRESS, as in a=10.0.0.1")
      }
      return Invitation.Machine(name: parts[0], address: parts[1].lowercased())
    }
    return try all.map { machine in
      let invitation = Invitation(
        cluster: name, engine: engine, backupTo: backupTo, machines: all, machine: machine.name)
      try invitation.check()
      return invitation
    }
  }
}

/// `borealis join`.
struct JoinCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join", abstract: "Make this machine one of a cluster: install its file of `borealis certs`.",
    discussion: """
      It writes the keys and the options of four services to /etc/borealis/CLUSTER: the storage nodes, a host, a control, \
      and a member of etcd. `systemctl enable --now borealis-machine@CLUSTER.target` starts them.
      """)

  @Argument(help: "This machine's file.") var file: String
  @Option(help: ArgumentHelp("The folder that stands for /, as in an image that is being made.", valueName: "dir"))
  var root = "/"

  func run() throws {
    let (invitation, bundle, authority) = try Invitation.read(file)
    let base = URL(fileURLWithPath: root).standardizedFileURL.path
    guard base.allSatisfy({ $0.isLetter || $0.isNumber || "/._-".contains($0) }) else {
      throw ValidationError("--root may have letters, digits and / . _ - only")
    }
    let (prefix, cluster) = (base == "/" ? "" : base, invitation.cluster)
    let folder = "\(prefix)/etc/borealis/\(cluster)"
    try Files.makeDirectory(folder, mode: 0o700)
    // A bundle that is cut off must not take the place of one that works.
    try Files.write(bundle, to: folder + "/trial.pem", mode: 0o600)
    defer { unlink(folder + "/trial.pem") }
    guard (try? TCPTransport(TCPOptions(cluster: cluster, security: .mutualTLS(bundle: folder + "/trial.pem")))) != nil
    else {
      throw ControlError("the keys in \(file) are damaged: copy it again")
    }
    try Files.move(folder + "/trial.pem", to: folder + "/bundle.pem")
    try Files.write(authority, to: folder + "/authority.crt", mode: 0o644)
    let environment = invitation.environment(in: folder, etcdData: "\(prefix)/var/lib/borealis/\(cluster).etcd")
    try Files.write(environment, to: folder + "/environment", mode: 0o600)
    print("This is machine \(invitation.machine) of '\(cluster)', as \(folder) says. Delete \(file), and start it:")
    print("  systemctl enable --now borealis-machine@\(cluster).target")
  }
}
