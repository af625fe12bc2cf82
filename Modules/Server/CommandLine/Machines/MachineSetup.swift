import BorealisLifecycle
import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

/// The root directory below which a machine keeps its files.
struct RootOption: ParsableArguments {
  @Option(help: ArgumentHelp("An alternative root directory, for example when building an image.", valueName: "dir"))
  var root = "/"

  /// The text to put before absolute paths, which is empty if the root is `/`.
  var prefix: String {
    let base = URL(fileURLWithPath: root).standardizedFileURL.path
    return base == "/" ? "" : base
  }
  func validate() throws {
    guard prefix.allSatisfy({ $0.isLetter || $0.isNumber || "/._-".contains($0) }) else {
      throw ValidationError("--root may contain only letters, digits and / . _ -")
    }
  }
}

/// The files and the systemd services that one machine has for one cluster; all calls block.
struct MachineSetup {
  let cluster: String
  let prefix: String

  var folder: String { "\(prefix)/etc/borealis/\(cluster)" }
  var bundle: String { folder + "/bundle.pem" }
  var nodeDirectory: String { "\(prefix)/var/lib/borealis/\(cluster).node" }
  /// The file that keeps systemd from starting etcd on a machine that is not a member of the etcd cluster.
  var noEtcdMark: String { folder + "/no-etcd" }
  var isInstalled: Bool { Files.exists(folder + "/environment") }
  var environment: EnvironmentFile {
    EnvironmentFile(
      Files.text(of: folder + "/environment")
        ?? "# The services of \(cluster) read this file. `borealis join` keeps the lines and options that you add.\n")
  }
  func save(_ environment: EnvironmentFile) throws {
    try Files.write(environment.text, to: folder + "/environment", mode: 0o600)
  }

  /// Returns an option that `join` has written.
  func option(_ name: String, in variable: String) throws(ControlError) -> String {
    guard let value = environment.option(name, in: variable) else {
      throw ControlError("\(folder)/environment has no \(name) in \(variable); run `borealis join` again")
    }
    return value
  }

  /// Installs the keys and the options from an invitation, and restarts etcd if it must trust other certificates.
  ///
  /// - Parameters:
  ///   - path: The file with this machine's invitation.
  ///   - isChecked: Whether to refuse a file that changes the machine's identity, or with which it would lose its
  ///     connections to the others.
  func install(_ path: String, isChecked: Bool) throws {
    let (invitation, text) = try Invitation.read(path)
    try Files.makeDirectory(folder, mode: 0o700)
    // A truncated or expired bundle must not replace one that works.
    let trial = folder + "/trial.pem"
    try Files.write(text, to: trial, mode: 0o600)
    defer { unlink(trial) }
    do throws(TCPError) {
      _ = try TCPTransport(TCPOptions(cluster: cluster, security: .mutualTLS(bundle: trial)))
    } catch { throw ControlError("the keys in \(path) cannot be used: \(error.detail)") }
    let (certificates, lists) = (Certificate.all(in: text), PEM.blocks("X509 CRL", in: text))
    // A complete bundle has one private key, the machine's certificate, at least one authority's certificate, and any
    // revocation lists.
    guard certificates.count > 1,
      text.split(separator: "\n").count(where: { $0.hasPrefix("-----BEGIN ") })
        == 1 + certificates.count + lists.count
    else { throw ControlError("the keys in \(path) cannot be used: the file is incomplete; copy it again") }
    guard !isInstalled || Files.exists(MachineIdentity.path(in: folder)) == (invitation.isService == true) else {
      throw ControlError("a cluster and a service are both named '\(cluster)' on this machine; choose another --name")
    }
    // A damaged `machine.json` is replaced.
    if isChecked, invitation.isService == true, let installed = try? MachineIdentity(in: folder) {
      try invitation.invited.checkKeeps(installed, as: invitation.machine, file: path)
    }
    if isChecked, let old = Files.text(of: bundle), old != text {
      try checkRevocations(of: path, text, against: old)
      // A machine whose authority has expired has no connections to lose.
      if !Certificate.all(in: old).prefix(2).contains(where: \.hasExpired) {
        try checkPeers(of: invitation, accept: trial, from: path)
      }
    }
    if let warning = certificates.map(\.expiry).min().flatMap(Certificate.warning) {
      printToStderr("warning: a certificate in \(path) \(warning); see `borealis certs --help`")
    }

    // The need to restart etcd is recorded in a file, so that the next run still restarts etcd if this run is
    // interrupted.
    let (authorities, restartMark) = (certificates.dropFirst().map(\.text).joined(), folder + "/restart-etcd")
    let isTrustChanged =
      Files.text(of: folder + "/authority.crt") != authorities || Files.text(of: folder + "/revoked.crl") != lists.first
    if isInstalled, isTrustChanged, invitation.isService != true { try Files.write("", to: restartMark, mode: 0o600) }
    if !isInstalled, invitation.isService != true, !invitation.etcdMachines.contains(invitation.own) {
      try Files.write("", to: noEtcdMark, mode: 0o644)
    }
    try Files.write(authorities, to: folder + "/authority.crt", mode: 0o644)
    // A bundle can have several authorities, each with a revocation list, but etcd reads only one list. The first
    // suffices, because every list names all revoked certificates.
    if let list = lists.first { try Files.write(list, to: folder + "/revoked.crl", mode: 0o644) }
    try Files.move(trial, to: bundle)
    var file = environment
    invitation.apply(
      to: &file, in: folder, etcdData: "\(prefix)/var/lib/borealis/\(cluster).etcd", hasRevocations: !lists.isEmpty)
    try invitation.identity?.save(in: folder)
    try save(file)
    guard invitation.isService != true else { return }
    guard Files.exists(restartMark) else { return }
    if try !systemctl("try-restart", unit("etcd")), !Files.exists(noEtcdMark) {
      print("If etcd is running, restart it now, because it reads the authorities only at its start.")
    }
    unlink(restartMark)
  }

  /// Refuses an outdated invitation, with which revoked certificates would become valid again.
  private func checkRevocations(of path: String, _ new: String, against old: String) throws(ControlError) {
    let known = Certificate.all(in: old).dropFirst()
    guard Certificate.revokedCount(in: old) > Certificate.revokedCount(in: new),
      Certificate.all(in: new).contains(where: known.contains)
    else { return }
    throw ControlError(
      "\(path) is older than the installed bundle, and would make revoked certificates valid again; copy the current "
        + "file from the directory of `borealis certs`, or pass --force")
  }
  /// Refuses a bundle that a running machine rejects, or that rejects the certificate of a running machine.
  private func checkPeers(of invitation: Invitation, accept trial: String, from path: String) throws {
    let name = invitation.isService == true ? "" : cluster
    let transport = try TCPTransport(TCPOptions(cluster: name, security: .mutualTLS(bundle: trial)))
    defer { transport.stop() }
    let others = invitation.machines.filter { $0 != invitation.own }.map {
      TCPAddress(host: $0.address, port: Invitation.node)
    }
    for other in others { transport.dial(other) }
    let deadline = ContinuousClock.now + .seconds(5)
    while .now < deadline,
      others.contains(where: { transport.trouble(with: $0) == nil && transport.peers(at: $0).isEmpty })
    { ThreadSignal().wait(milliseconds: 20) }
    guard let refusal = others.compactMap(transport.trouble).first(where: { $0.code == .refused }) else { return }
    throw ControlError(
      "with \(path), this machine could not connect to \(refusal). Nothing was changed. Complete the previous step "
        + "on that machine first, or pass --force")
  }

  // MARK: Services

  func unit(_ service: String) -> String { "borealis-\(service)@\(cluster).service" }
  var target: String { "borealis-machine@\(cluster).target" }

  /// Runs `systemctl`, or returns false if systemd does not manage this machine's services.
  @discardableResult
  func systemctl(_ arguments: String...) throws -> Bool {
    guard prefix.isEmpty, Files.exists("/run/systemd/system") else { return false }
    _ = try ChildProcess.run(
      Program(path: try installedProgram("systemctl"), arguments: arguments), milliseconds: 300_000,
      failing: SystemError.self)
    return true
  }
  /// Throws if the disk that used to hold a data directory is not mounted.
  ///
  /// The directory would then look empty, and the caller would wrongly treat its data as lost.
  func checkMount(of directory: String) throws(ControlError) {
    let record = "\(prefix)/etc/borealis/mounts.d/\(directory.split(separator: "/").last ?? "root")"
    if Files.exists(record), let problem = MountGuard(directory, record: record).problem() {
      throw ControlError(problem)
    }
  }
}
