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
    abstract: "Create a cluster's certificate authority and the certificates of its machines and applications.",
    discussion: """
        borealis certs orders --name orders a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
        borealis certs orders --host db4
        borealis certs orders --application shop

      Pass a machine's file to `borealis join` or to --bundle. The files of machines and of --host give full control of \
      the cluster. An application's file can read all data and run SQL, but it gets no secrets, cannot manage the cluster \
      and is refused by etcd.

      Every file contains a private key. Keep authority.pem secret: it can issue certificates for any role.
      """)

  @Argument(help: "The directory of the certificate authority. It is created on first use.") var directory: String
  @Argument(help: ArgumentHelp("The three machines. Each machine's name is also its zone.", valueName: "name=address"))
  var machines: [String] = []
  @Option(help: "The cluster's name.") var name = "demo"
  @Option(help: "The SQL engine: sqlite or postgresql.") var engine = "sqlite"
  @Option(
    help: ArgumentHelp(
      "A backup destination that all machines can reach, such as s3://bucket/prefix.", valueName: "destination"))
  var backupTo: String?
  @Option(
    help: ArgumentHelp(
      "Create a bundle for an additional host, a failover controller, a Region or `borealis up --nodes`.",
      valueName: "name"))
  var host: [String] = []
  @Option(
    help: ArgumentHelp("Create a restricted bundle for a Swift program that calls `Cluster.join`.", valueName: "name"))
  var application: [String] = []

  func validate() throws {
    if machines.isEmpty, host.isEmpty, application.isEmpty {
      throw ValidationError("specify three machines, --host or --application")
    }
  }
  func run() throws {
    let invitations = try invitations()
    let names = invitations.map(\.machine) + host + application
    for (i, name) in names.enumerated() {
      if let problem = IdentifierRules.problem(of: name) {
        throw ControlError("'\(name)' is not a valid name: it \(problem)")
      }
      guard name != "authority", !names[..<i].contains(name) else {
        throw ControlError("the name '\(name)' is reserved or used twice")
      }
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
    for name in host {
      try authority.makeBundle(for: .host, named: name, at: "\(directory)/\(name).pem")
      print("\(directory)/\(name).pem: the bundle of host \(name), which gives full control of the cluster")
    }
    for name in application {
      try authority.makeApplicationBundle(named: name, at: "\(directory)/\(name).pem")
      print("\(directory)/\(name).pem: the bundle of application \(name), which can only read pages and run SQL")
    }
  }
  private func invitations() throws -> [Invitation] {
    let all = try machines.map { written in
      let parts = written.split(separator: "=", maxSplits: 1).map(String.init)
      guard parts.count == 2 else {
        throw ValidationError("'\(written)' is not a valid machine; use NAME=ADDRESS, for example a=10.0.0.1")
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
    commandName: "join", abstract: "Add this machine to a cluster, using its file from `borealis certs`.",
    discussion: """
      The command writes the keys and options of four services to /etc/borealis/CLUSTER: the storage nodes, a host, a \
      failover controller and an etcd member. `systemctl enable --now borealis-machine@CLUSTER.target` starts them.
      """)

  @Argument(help: "The file that `borealis certs` created for this machine.") var file: String
  @Option(help: ArgumentHelp("An alternative root directory, for example when building an image.", valueName: "dir"))
  var root = "/"

  func run() throws {
    let (invitation, bundle, authority) = try Invitation.read(file)
    let base = URL(fileURLWithPath: root).standardizedFileURL.path
    guard base.allSatisfy({ $0.isLetter || $0.isNumber || "/._-".contains($0) }) else {
      throw ValidationError("--root may contain only letters, digits and / . _ -")
    }
    let (prefix, cluster) = (base == "/" ? "" : base, invitation.cluster)
    let folder = "\(prefix)/etc/borealis/\(cluster)"
    try Files.makeDirectory(folder, mode: 0o700)
    // A truncated or expired bundle must not replace one that works.
    try Files.write(bundle, to: folder + "/trial.pem", mode: 0o600)
    defer { unlink(folder + "/trial.pem") }
    do throws(TCPError) {
      _ = try TCPTransport(TCPOptions(cluster: cluster, security: .mutualTLS(bundle: folder + "/trial.pem")))
    } catch { throw ControlError("the keys in \(file) cannot be used: \(error.detail)") }
    try Files.move(folder + "/trial.pem", to: folder + "/bundle.pem")
    try Files.write(authority, to: folder + "/authority.crt", mode: 0o644)
    let environment = invitation.environment(in: folder, etcdData: "\(prefix)/var/lib/borealis/\(cluster).etcd")
    try Files.write(environment, to: folder + "/environment", mode: 0o600)
    print(
      "Configured machine \(invitation.machine) of '\(cluster)' in \(folder). Delete \(file) and start the services:")
    print("  systemctl enable --now borealis-machine@\(cluster).target")
  }
}
