import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

/// `borealis certs`.
struct CertsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "certs",
    abstract: "Create, list, renew and revoke the certificates of a cluster's machines and applications.",
    discussion: """
        borealis certs keys --name orders a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
        borealis certs keys --service --name rds --backup-to s3://bucket/rds a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
        borealis certs keys d=10.0.0.4 --zone a
        borealis certs keys --host app1
        borealis certs keys --application shop
        borealis certs keys --revoke shop

      Pass a machine's file to `borealis join` or to --bundle. The files of machines and of --host give full control of \
      the cluster. An application's file can read all data and run SQL, but it gets no secrets, cannot manage the cluster \
      and is refused by etcd.

      The directory remembers the machines and the options, so a later command needs only what changes. A renewal, a \
      revocation or a step of a rotation rewrites all files, and takes effect where you install them. Running \
      processes read a changed bundle within a few seconds.

      Every file contains a private key. Keep authority.pem secret: it can issue certificates for any role.
      """)

  @Argument(help: "The directory of the certificate authority. It is created on first use.") var directory: String
  @Argument(
    help: ArgumentHelp(
      "The first three machines, each of which is a zone of its own name, or further machines with --zone.",
      valueName: "name=address"))
  var machines: [String] = []
  @Option(help: "The zone of a further machine, for `borealis machine add`.") var zone: String?
  @Option(help: "The name of the cluster or the service. Default: demo.") var name: String?
  @Flag(help: "Make the machines one service, on which the RDS API creates many clusters. It needs --backup-to.")
  var service = false
  @Option(help: "The SQL engine: \(EngineKind.names). Default: sqlite.") var engine: String?
  @Option(
    help: ArgumentHelp(
      "A backup destination that all machines can reach, such as s3://bucket/prefix.", valueName: "destination"))
  var backupTo: String?
  @Option(
    help: ArgumentHelp(
      "Encrypt a new cluster at rest with this key, which every machine must have: \(KeyName.forms).", valueName: "key")
  )
  var key: String?
  @OptionGroup var names: ServerNamesOption
  @Option(
    help: ArgumentHelp(
      "Create a bundle for an additional host, a failover controller, a Region or `borealis up --nodes`.",
      valueName: "name"))
  var host: [String] = []
  @Option(
    help: ArgumentHelp("Create a restricted bundle for a Swift program that calls `Cluster.join`.", valueName: "name"))
  var application: [String] = []
  @Flag(help: "Show the certificates and when they expire.") var list = false
  @Flag(help: "Issue a new key and certificate for every file. The old ones stay valid.") var renew = false
  @Option(help: ArgumentHelp("Revoke all certificates of a holder, and issue a new one to it.", valueName: "name"))
  var revoke: [String] = []
  @Option(help: ArgumentHelp("Revoke all certificates of a holder, and delete its file.", valueName: "name"))
  var remove: [String] = []
  @Option(
    help: ArgumentHelp(
      "Replace the authority in three steps. Install all files after each step.", valueName: "step"))
  var rotateAuthority: RotationStep?

  private var changesTrust: Bool { !revoke.isEmpty || !remove.isEmpty || rotateAuthority != nil }
  private var changesOptions: Bool { engine != nil || backupTo != nil || key != nil || names.list != nil }
  private var creates: Bool { !machines.isEmpty || !host.isEmpty || !application.isEmpty }

  func validate() throws {
    guard creates || list || renew || changesTrust || changesOptions else {
      throw ValidationError("specify three machines, --host or --application, or an action such as --list")
    }
    if zone != nil, machines.isEmpty { throw ValidationError("--zone needs a machine, for example d=10.0.0.4") }
  }
  func run() throws {
    let given = try parsedMachines()
    var named: [(name: String, role: KeyDirectory.Role)] = given.map { ($0.name, .machine) }
    for name in host { named.append((name, .host)) }
    for name in application { named.append((name, .application)) }
    for (i, name) in named.map(\.name).enumerated() {
      if let problem = IdentifierRules.problem(of: name) {
        throw ControlError("'\(name)' is not a valid name: it \(problem)")
      }
      guard name != "authority", !named[..<i].contains(where: { $0.name == name }), !remove.contains(name) else {
        throw ControlError("the name '\(name)' is reserved or used twice")
      }
    }
    if !Files.exists(directory + "/authority.pem") {
      guard creates, !changesTrust, !Files.exists(directory + "/certificates.json") else {
        throw ControlError("\(directory) contains no authority.pem; pass the directory that `borealis certs` created")
      }
      _ = try described(given, after: nil)
      if !Files.exists(directory) { try Files.makeDirectory(directory, mode: 0o700) }
    }
    // The directory is locked, because two concurrent commands would otherwise lose each other's entries in
    // `certificates.json`. On a file system that cannot lock a directory, the command runs without the lock.
    let lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    defer { Files.closeLocked(lock) }
    flock(lock, LOCK_EX)
    var keys = try KeyDirectory(directory)
    if creates || renew || changesTrust || changesOptions {
      try change(&keys, given, named)
    } else if keys.hasWrongZones {
      printToStderr(
        "warning: an earlier release has written wrong zones into the machines' files; --renew repairs them")
    }
    if list { show(keys) }
  }

  private func change(
    _ keys: inout KeyDirectory, _ given: [Invitation.Machine], _ named: [(name: String, role: KeyDirectory.Role)]
  ) throws {
    let before = keys.record.cluster
    keys.record.cluster = try described(given, after: before)
    let present = keys.record.cluster?.machines.map(\.name) ?? []
    for (name, role) in named where role != .machine && present.contains(name) {
      throw ControlError("the name '\(name)' is reserved or used twice")
    }
    for name in revoke + remove { try keys.revoke(name) }
    keys.record.holders = keys.record.holders.filter { $1 == .machine ? present.contains($0) : !remove.contains($0) }
    _ = try ClusterAuthority(at: directory + "/authority.pem")
    let wasExpired: Bool = try rotateAuthority != nil && keys.replaceExpiredAuthority()
    if let rotateAuthority, !wasExpired { try keys.rotate(rotateAuthority) }
    try keys.checkAuthorityIsValid()
    try keys.save()
    for name in remove { unlink(keys.file(of: name)) }

    for (name, role) in named {
      try keys.publish(name, as: role, renewing: true)
      print(
        "\(keys.file(of: name)): "
          + purpose(of: name, role, keys.record.cluster, isNew: before?.machines.contains { $0.name == name } != true))
    }
    noteNewAddresses(given, in: before)
    let changesMachines: Bool = changesOptions || keys.hasWrongZones
    let others = keys.record.holders.sorted { $0.key < $1.key }.filter { name, role in
      !named.contains { $0.name == name }
        && (renew || changesTrust || role == .machine && (changesMachines || !given.isEmpty))
    }
    for (name, role) in others { try keys.publish(name, as: role, renewing: renew) }
    guard renew || changesTrust || changesMachines, !others.isEmpty else { return }
    if keys.hasWrongZones {
      print("Repaired the zones, which an earlier release had changed when it removed a machine.")
    }
    print("Rewrote \(others.map { $0.key + ".pem" }.joined(separator: ", ")) in \(directory).")
    guard !wasExpired else {
      return print(
        "The authority had expired, so it was replaced in one step. Run `borealis join` with its file on every machine, "
          + "restart all of them without waiting for each other, and replace the other bundles in use.")
    }
    print("Run `borealis join` with its file on each machine, one at a time, and replace the other bundles in use.")
    let first = revoke.filter(present.contains)
    if !first.isEmpty { print("Begin with machine \(first.joined(separator: " and ")), which has a new certificate.") }
    if let rotateAuthority, rotateAuthority != .finish {
      print(
        "When all are installed, continue with --rotate-authority \(rotateAuthority == .start ? "switch" : "finish").")
    }
  }
  private func noteNewAddresses(_ given: [Invitation.Machine], in before: Invitation?) {
    guard let before, before.isService == true else { return }
    for new in given {
      guard let old = before.machines.first(where: { $0.name == new.name }), old.address != new.address else {
        continue
      }
      printToStderr(
        "warning: machine \(new.name) had the address \(old.address). A service accepts only the address with which a "
          + "machine has first started; see \"Changing an address\" in the manual")
    }
  }
  private func purpose(of name: String, _ role: KeyDirectory.Role, _ cluster: Invitation?, isNew: Bool) -> String {
    switch role {
    case .host: return "the bundle of host \(name), which gives full control of the cluster"
    case .application: return "the bundle of application \(name), which can only read pages and run SQL"
    case .machine:
      let address = cluster?.machines.first { $0.name == name }?.address ?? ""
      return
        "copy it to \(address), and run `borealis \(zone != nil && isNew && cluster?.isService != true ? "machine add" : "join") \(name).pem` there"
    }
  }

  private func parsedMachines() throws -> [Invitation.Machine] {
    try machines.map { written in
      let parts = written.split(separator: "=", maxSplits: 1).map(String.init)
      guard parts.count == 2 else {
        throw ValidationError("'\(written)' is not a valid machine; use NAME=ADDRESS, for example a=10.0.0.1")
      }
      return Invitation.Machine(name: parts[0], address: parts[1].lowercased(), zone: zone)
    }
  }
  /// Returns the description of the cluster after applying the command's arguments to the recorded one.
  private func described(_ given: [Invitation.Machine], after recorded: Invitation?) throws -> Invitation? {
    var known = recorded
    // Three machines without `--zone` begin another cluster under the same certificate authority, if at least one of
    // their names is new or `--name` differs from the recorded name.
    if let old = known, given.count == 3, zone == nil,
      name ?? old.cluster != old.cluster || !Set(given.map(\.name)).isSubset(of: old.machines.map(\.name))
    {
      known = nil
    }
    guard known != nil || !given.isEmpty else {
      if creates || !changesOptions { return nil }
      throw ControlError("\(directory) describes no machines to which the options could apply")
    }
    var cluster =
      known ?? Invitation(cluster: name ?? "demo", engine: EngineKind.standard.name, machines: [], machine: "")
    guard given.isEmpty || name ?? cluster.cluster == cluster.cluster else {
      throw ControlError("\(directory) belongs to cluster '\(cluster.cluster)'; omit --name, or use another directory")
    }
    (cluster.engine, cluster.backupTo) = (engine ?? cluster.engine, backupTo ?? cluster.backupTo)
    guard !service || known == nil || cluster.isService == true else {
      throw ControlError("\(directory) belongs to cluster '\(cluster.cluster)'; use another directory for a service")
    }
    if service { cluster.isService = true }
    cluster.key = try key.map(KeyName.normalized) ?? cluster.key
    cluster.serverNames = names.list ?? cluster.serverNames
    for machine in given { cluster.invited.add(machine) }
    if cluster.isService == true { _ = cluster.invited.fixZones(issued: []) }
    for gone in remove { try cluster.invited.remove(gone) }
    cluster.machine = cluster.machines.first?.name ?? ""
    try cluster.check()
    return cluster
  }

  private func show(_ keys: KeyDirectory) {
    let authorities = keys.authorities
    var rows = authorities.map {
      certificateRow(
        [$0.path.components(separatedBy: "/").last ?? "", $0.role], $0.certificate.serial, $0.certificate.expiry)
    }
    for one in keys.record.issued {
      let certificate = keys.certificate(of: one.name)
      let limit = authorities.first { $0.certificate.name == certificate?.issuer }?.certificate.expiry ?? .max
      let isCurrent = certificate?.serial == one.serial
      var row = certificateRow(
        [one.name, one.role.rawValue], one.serial, isCurrent ? min(one.expiry, limit) : one.expiry)
      if one.isRevoked || !isCurrent { row[row.count - 1] = one.isRevoked ? "revoked" : "superseded" }
      rows.append(row)
    }
    print(table(["name", "role", "serial", "expires", "state"], rows).joined(separator: "\n"))
  }
}

/// Returns a row of a table of certificates, which ends with the serial number, the expiry and the state.
func certificateRow(_ first: [String], _ serial: String, _ expiry: Int64) -> [String] {
  first.map(printable) + [serial, Certificate.date(expiry), Certificate.warning(about: expiry) ?? "valid"]
}

/// `borealis join`.
struct JoinCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join", abstract: "Configure this machine for a cluster, using its file from `borealis certs`.",
    discussion: """
      The command writes the keys and options of four services to /etc/borealis/CLUSTER: the storage nodes, a host, a \
      failover controller and an etcd member. `systemctl enable --now borealis-machine@CLUSTER.target` starts them.

      Run it again to install renewed certificates while the services run. It keeps the variables and options that you \
      have added, and restarts the etcd member if the authorities or the revocations have changed. To add or replace a \
      machine of a running cluster, use `borealis machine`.

      The file of a service configures `borealis-serve@SERVICE` instead, and restarts nothing. It does not contain the \
      options that you have added on the other machines, so add them on a new or a replaced machine too. A --key or \
      --backup-to that you have edited stays until `borealis certs` changes that option.
      """)

  @Argument(help: "The file that `borealis certs` created for this machine.") var file: String
  @OptionGroup var root: RootOption
  @Flag(
    help: """
      Install the file even if it lacks known revocations, a running machine does not work with it, or it changes the \
      name, the address or the zone of a service's machine.
      """)
  var force = false

  func run() throws {
    let invitation = try Invitation.read(file).invitation
    let setup = MachineSetup(cluster: invitation.cluster, prefix: root.prefix)
    let wasInstalled = setup.isInstalled
    try setup.install(file, isChecked: !force)
    let done = "Configured machine \(invitation.machine) of '\(setup.cluster)' in \(setup.folder)."
    if invitation.isService == true {
      let step = wasInstalled ? "restart" : "enable --now"
      let options: String =
        wasInstalled ? "" : " add the same options to \(setup.folder)/environment as on the other machines,"
      print("\(done) Delete \(file),\(options) and run:\n  systemctl \(step) borealis-serve@\(setup.cluster)")
    } else if wasInstalled {
      print(
        "\(done) Delete \(file). Running services use the new certificates now, and new options at their next start.")
    } else if invitation.own.zone != nil {
      print(
        "\(done) If the cluster is already running, continue with:\n  borealis machine add \(ShellWord.quoted(file))")
    } else {
      print("\(done) Delete \(file) and start the services:\n  systemctl enable --now \(setup.target)")
    }
  }
}
