import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSQLShell
import Foundation

/// What one machine needs to join a cluster: a line of JSON in front of its bundle, which readers of PEM pass over.
struct Invitation: Codable, Equatable {
  /// A machine, whose name is that of its zone and of its host, too.
  struct Machine: Codable, Equatable {
    var name: String
    var address: String

    func at(_ port: UInt16) -> String { TCPAddress(host: address, port: port).description }
  }
  private static let mark = "borealis-invitation "
  /// The ports of the storage nodes, the host, etcd's clients and its members, and of a server engine's writer
  /// endpoint.
  private static let (node, host, etcd, etcdPeers, endpoint): (UInt16, UInt16, UInt16, UInt16, UInt16) = (
    7400, 7401, 7402, 7403, 5432
  )

  var format = 1
  var cluster: String
  var engine: String
  var backupTo: String?
  var machines: [Machine]
  /// The name of the one that is invited.
  var machine: String

  var line: String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    return Self.mark + String(decoding: (try? encoder.encode(self)) ?? Data(), as: UTF8.self) + "\n"
  }

  /// Refuses what could not stand as words in the file that systemd reads.
  func check() throws(ControlError) {
    guard format == 1 else {
      throw ControlError(
        "the invitation has format \(format), but this release supports only format 1; upgrade Borealis")
    }
    for name in [cluster] + machines.map(\.name) {
      if let problem = IdentifierRules.problem(of: name) {
        throw ControlError("'\(name)' is not a valid name: it \(problem)")
      }
    }
    for other in machines where (try? TCPAddress(other.at(Self.node)))?.host != other.address {
      throw ControlError("'\(other.address)' is not a valid host name or IP address")
    }
    guard machines.count == 3, Set(machines.map(\.name)).count == 3, Set(machines.map(\.address)).count == 3,
      machines.contains(where: { $0.name == machine })
    else {
      throw ControlError(
        "specify three machines with different names and addresses, for example a=10.0.0.1 b=10.0.0.2 c=10.0.0.3")
    }
    guard ["sqlite", "postgresql"].contains(engine) else {
      throw ControlError("unknown engine '\(engine)'; use sqlite or postgresql")
    }
    guard (backupTo ?? "").allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "/:._-?=&+".contains($0)) }) else {
      throw ControlError("the backup destination may contain only letters, digits and / : . _ - ? = & +")
    }
  }

  /// The variables of the four services, for a machine that keeps its keys in `folder` and etcd's data in `data`.
  func environment(in folder: String, etcdData data: String) -> String {
    guard let own = machines.first(where: { $0.name == machine }) else { return "" }
    let (bundle, authority) = (folder + "/bundle.pem", folder + "/authority.crt")
    let common =
      "--name \(cluster) --bundle \(bundle) --nodes \(machines.map { $0.at(Self.node) }.joined(separator: ",")) "
      + "--etcd \(machines.map { $0.at(Self.etcd) }.joined(separator: ","))"
    let server = engine == "sqlite" ? "" : " --engine \(engine) --port \(Self.endpoint)"
    // etcd listens on numbers only.
    let bound = Machine(
      name: "", address: own.address.contains { $0.isLetter } && !own.address.contains(":") ? "0.0.0.0" : own.address)
    let values: KeyValuePairs = [
      "NODE_OPTIONS": "--listen \(own.at(Self.node)) --zone \(own.name) --bundle \(bundle)",
      "HOST_OPTIONS": "\(common) --host-name \(own.name) --listen \(own.at(Self.host))\(server)"
        + (backupTo.map { " --backup-to \($0)" } ?? ""),
      "CONTROL_OPTIONS": common, "ETCD_NAME": own.name, "ETCD_DATA_DIR": data,
      "ETCD_LISTEN_CLIENT_URLS": "https://\(bound.at(Self.etcd))",
      "ETCD_ADVERTISE_CLIENT_URLS": "https://\(own.at(Self.etcd))",
      "ETCD_LISTEN_PEER_URLS": "https://\(bound.at(Self.etcdPeers))",
      "ETCD_INITIAL_ADVERTISE_PEER_URLS": "https://\(own.at(Self.etcdPeers))",
      "ETCD_INITIAL_CLUSTER": machines.map { "\($0.name)=https://\($0.at(Self.etcdPeers))" }.joined(separator: ","),
      "ETCD_INITIAL_CLUSTER_TOKEN": cluster, "ETCD_HEARTBEAT_INTERVAL": "50", "ETCD_ELECTION_TIMEOUT": "500",
      "ETCD_PRE_VOTE": "true", "ETCD_AUTO_COMPACTION_RETENTION": "1", "ETCD_CERT_FILE": bundle, "ETCD_KEY_FILE": bundle,
      "ETCD_TRUSTED_CA_FILE": authority, "ETCD_CLIENT_CERT_AUTH": "true", "ETCD_PEER_CERT_FILE": bundle,
      "ETCD_PEER_KEY_FILE": bundle, "ETCD_PEER_TRUSTED_CA_FILE": authority, "ETCD_PEER_CLIENT_CERT_AUTH": "true",
    ]
    return "# Written by `borealis join`; the services of \(cluster) read it.\n"
      + values.map { "\($0)=\($1)\n" }.joined()
  }

  /// Reads a machine's file, as whatever editor or mail program has left it.
  static func read(_ path: String) throws(ControlError) -> (invitation: Invitation, bundle: String, authority: String) {
    let data = FileHandle(forReadingAtPath: path).flatMap { try? $0.read(upToCount: 1 << 16) }
    guard let text = data.flatMap(ScriptText.decode) else { throw ControlError("\(path) cannot be read") }
    let lines = text.split(whereSeparator: \.isNewline).map { $0.trimmingCharacters(in: .whitespaces) }
    guard let head = lines.firstIndex(where: { $0.hasPrefix(mark) }),
      let invitation = try? JSONDecoder().decode(Invitation.self, from: Data(lines[head].dropFirst(mark.count).utf8)),
      let last = lines.lastIndex(of: "-----BEGIN CERTIFICATE-----"), last > head
    else { throw ControlError("\(path) is not a machine file created by `borealis certs`") }
    try invitation.check()
    return (
      invitation, lines[(head + 1)...].joined(separator: "\n") + "\n", lines[last...].joined(separator: "\n") + "\n"
    )
  }
}
