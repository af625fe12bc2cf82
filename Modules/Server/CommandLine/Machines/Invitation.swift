import BorealisLifecycle
import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisParsing
import BorealisService
import Foundation

/// The description of a cluster that a machine needs to join it.
///
/// It is stored as a line of JSON before the machine's bundle, where PEM parsers ignore it.
struct Invitation: Codable, Equatable {
  typealias Machine = InvitedMachines.Machine

  private static let mark = "borealis-invitation "
  /// The ports of the storage nodes, the host, etcd's client API, and the traffic between etcd members.
  static let (node, host, etcd, etcdPeers): (UInt16, UInt16, UInt16, UInt16) = (7400, 7401, 7402, 7403)

  /// The file format: 3 for a service on several machines, 2 if release 0.2.0 would misread the file, and otherwise 1.
  var format = 1
  var cluster: String
  var engine: String
  var backupTo: String?
  /// The name of the key that encrypts the cluster at rest.
  var key: String?
  /// Further names for the certificates of the database servers.
  var serverNames: [String]?
  /// Whether the machines run `borealis serve` instead of one cluster; nil for no.
  var isService: Bool?
  var machines: [Machine]
  /// The zones that a service calls a, b and c; nil for a cluster and in the files of releases up to 0.5.0.
  var zones: [String]?
  /// The name of the machine that this invitation is for.
  var machine: String

  var own: Machine { machines.first { $0.name == machine } ?? Machine(name: machine, address: "") }
  /// The machines that run an etcd member: the first of each zone.
  var etcdMachines: [Machine] { invited.founders }
  var invited: InvitedMachines {
    get { InvitedMachines(machines, zones: zones) }
    set { (machines, zones) = (newValue.machines, newValue.zones) }
  }
  /// The machine's identity for `borealis serve`, in which the zones are renamed to a, b and c; nil unless `isService`.
  var identity: MachineIdentity? { isService == true ? invited.identity(of: machine, in: cluster) : nil }
  var line: String { Self.mark + JSONText.encode(self) + "\n" }

  /// Validates the invitation, whose values must be safe to write unquoted into a systemd environment file.
  func check() throws(ControlError) {
    guard (1...3).contains(format) else {
      throw ControlError(
        "the invitation has format \(format), but this release supports only formats 1 to 3; upgrade Borealis")
    }
    for name in [cluster] + machines.map(\.name) + machines.compactMap(\.zone) {
      if let problem = IdentifierRules.problem(of: name) {
        throw ControlError("'\(name)' is not a valid name: it \(problem)")
      }
    }
    for other in machines where (try? TCPAddress(other.at(Self.node)))?.host != other.address {
      throw ControlError("'\(other.address)' is not a valid host name or IP address")
    }
    try ClusterFile.check(serverNames: serverNames ?? [])
    guard etcdMachines.count == 3, Set(machines.map(\.name)).count == machines.count,
      Set(machines.map(\.address)).count == machines.count, machines.contains(where: { $0.name == machine }),
      zones.map({ $0.sorted() == etcdMachines.map(\.effectiveZone).sorted() }) ?? true
    else {
      throw ControlError(
        "specify three machines with different names and addresses, for example a=10.0.0.1 b=10.0.0.2 c=10.0.0.3; "
          + "a further machine needs --zone with the name of one of the first three")
    }
    _ = try EngineKind.named(engine)
    guard isService != true || backupTo != nil && serverNames == nil && engine == EngineKind.standard.name else {
      throw ControlError("a service needs --backup-to, and takes neither --engine nor --server-names")
    }
    if let key {
      _ = try KeyName.provider(key)
      guard key.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "/:._-".contains($0)) }) else {
        throw ControlError("the name of the key may contain only letters, digits and / : . _ -")
      }
    }
    guard (backupTo ?? "").allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "/:._-?=&+".contains($0)) }) else {
      throw ControlError("the backup destination may contain only letters, digits and / : . _ - ? = & +")
    }
  }

  /// Sets the options that identify the machine and the cluster, and adds defaults for those that are missing.
  ///
  /// `file` is the machine's systemd environment file. Everything else in it is the operator's, and stays as it is.
  func apply(to file: inout EnvironmentFile, in folder: String, etcdData data: String, hasRevocations: Bool) {
    defer { applyEtcd(to: &file, in: folder, data: data, hasRevocations: hasRevocations) }
    guard isService != true else { return applyService(to: &file, in: folder) }
    let bundle = folder + "/bundle.pem"
    file.setOptions(
      ["--listen": own.at(Self.node), "--zone": own.effectiveZone, "--bundle": bundle], in: "NODE_OPTIONS")
    for variable in ["HOST_OPTIONS", "CONTROL_OPTIONS"] {
      let nodes = machines.map { $0.at(Self.node) }.joined(separator: ",")
      file.setOptions(["--name": cluster, "--bundle": bundle, "--nodes": nodes], in: variable)
      // An `--etcd` list with a port other than `Self.etcd` refers to an etcd that the operator runs, so it is kept.
      if listed(file.option("--etcd", in: variable) ?? "").allSatisfy({ $0.hasSuffix(":\(Self.etcd)") }) {
        file.setOptions(["--etcd": etcdMachines.map { $0.at(Self.etcd) }.joined(separator: ",")], in: variable)
      }
    }
    let port = (try? EngineKind.named(engine))?.defaultPort.map { file.option("--port", in: "HOST_OPTIONS") ?? "\($0)" }
    file.setOptions(
      [
        "--host-name": own.name, "--zone": own.zone, "--listen": own.at(Self.host),
        "--engine": port == nil ? nil : engine,
        "--port": port,
        "--backup-to": backupTo, "--key": key,
        "--server-names": serverNames.map { $0.isEmpty ? "none" : $0.joined(separator: ",") },
      ], in: "HOST_OPTIONS")
  }
  /// Sets the options of `borealis serve`, and warns about each value in which the machine and the invitation differ.
  ///
  /// An operator changes the key and the destination on the machines, so a renewal of the certificates must not revert
  /// them. They are replaced only if the invitation's value is another one than at the previous `join`.
  private func applyService(to file: inout EnvironmentFile, in folder: String) {
    let (used, joined): (String, String) = ("BOREALIS_SERVE_OPTIONS", "BOREALIS_JOINED_OPTIONS")
    file.setOptions(["--machine": folder], in: used)
    let values: KeyValuePairs<String, String?> = ["--backup-to": backupTo, "--key": key]
    for case (let option, let value?) in values {
      let (current, previous): (String?, String?) = (file.option(option, in: used), file.option(option, in: joined))
      file.setOptions([option: value], in: joined)
      if current == nil || previous != value { file.setOptions([option: value], in: used) }
      guard let current, current != value else { continue }
      let (new, old): (String, String) = ("\(option) \(value)", "\(option) \(printable(current))")
      printToStderr(
        previous == value
          ? "warning: this machine keeps \(old), but a new one would get \(new) from its file; run "
            + "`borealis certs DIRECTORY \(old)` to update the files"
          : "warning: \(new) has replaced \(old) in \(folder)/environment; if the service still uses the former "
            + "value, put it back before you restart the machine")
    }
  }
  private func applyEtcd(to file: inout EnvironmentFile, in folder: String, data: String, hasRevocations: Bool) {
    let (bundle, authority) = (folder + "/bundle.pem", folder + "/authority.crt")
    let revocations = hasRevocations ? folder + "/revoked.crl" : nil
    // etcd can listen only on IP addresses, so a machine with a host name listens on all of its addresses.
    let bound = Machine(
      name: "", address: own.address.contains { $0.isLetter } && !own.address.contains(":") ? "0.0.0.0" : own.address)
    let fixed: KeyValuePairs<String, String?> = [
      "ETCD_NAME": own.name, "ETCD_LISTEN_CLIENT_URLS": "https://\(bound.at(Self.etcd))",
      "ETCD_ADVERTISE_CLIENT_URLS": "https://\(own.at(Self.etcd))",
      "ETCD_LISTEN_PEER_URLS": "https://\(bound.at(Self.etcdPeers))",
      "ETCD_INITIAL_ADVERTISE_PEER_URLS": "https://\(own.at(Self.etcdPeers))",
      "ETCD_INITIAL_CLUSTER": etcdMachines.map { "\($0.name)=https://\($0.at(Self.etcdPeers))" }.joined(separator: ","),
      "ETCD_INITIAL_CLUSTER_TOKEN": cluster, "ETCD_CERT_FILE": bundle, "ETCD_KEY_FILE": bundle,
      "ETCD_TRUSTED_CA_FILE": authority, "ETCD_CLIENT_CERT_AUTH": "true", "ETCD_CLIENT_CRL_FILE": revocations,
      "ETCD_PEER_CERT_FILE": bundle, "ETCD_PEER_KEY_FILE": bundle, "ETCD_PEER_TRUSTED_CA_FILE": authority,
      "ETCD_PEER_CLIENT_CERT_AUTH": "true", "ETCD_PEER_CRL_FILE": revocations,
    ]
    for (name, value) in fixed { file[name] = value }
    let defaults: KeyValuePairs = [
      "ETCD_DATA_DIR": data, "ETCD_HEARTBEAT_INTERVAL": "50", "ETCD_ELECTION_TIMEOUT": "500", "ETCD_PRE_VOTE": "true",
      "ETCD_AUTO_COMPACTION_RETENTION": "1",
      // A machine with several addresses may connect from one that its certificate does not list, so etcd must not
      // check the source address against the certificate. That is safe: the certificate is still verified, and its
      // holder has full access through the client port in any case.
      "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION": "true",
    ]
    for (name, value) in defaults where file[name] == nil { file[name] = value }
  }

  /// Reads an invitation file, tolerating the changes of encoding and white space that editors and mail programs make.
  static func read(_ path: String) throws(ControlError) -> (invitation: Invitation, bundle: String) {
    let data = FileHandle(forReadingAtPath: path).flatMap { try? $0.read(upToCount: 1 << 20) }
    guard let data else { throw ControlError("\(path) cannot be read") }
    guard let text = TextFile.text(data) else { throw ControlError("\(path) \(TextFile.refusal)") }
    let lines = text.split(whereSeparator: \.isNewline).map { $0.trimmingCharacters(in: .whitespaces) }
    guard let head = lines.firstIndex(where: { $0.hasPrefix(mark) }),
      let invitation = try? JSONDecoder().decode(Invitation.self, from: Data(lines[head].dropFirst(mark.count).utf8)),
      let last = lines.lastIndex(of: "-----BEGIN CERTIFICATE-----"), last > head
    else { throw ControlError("\(path) is not a machine file created by `borealis certs`") }
    try invitation.check()
    return (invitation, lines[(head + 1)...].joined(separator: "\n") + "\n")
  }
}

extension Invitation.Machine {
  func at(_ port: UInt16) -> String { TCPAddress(host: address, port: port).description }
}
