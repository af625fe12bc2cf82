import BorealisComputeEngine
import BorealisSystem
import CBorealisPQ

/// The outside server that a standby cluster follows, and how to log in to it.
package struct StandbySource: Sendable {
  /// One address of the source.
  struct Host: Equatable, Sendable, CustomStringConvertible {
    let name: String
    let port: UInt16
    var description: String { "\(name):\(port)" }
  }
  /// The name under which the standby appears in the source's `pg_stat_replication`.
  static let application: String = "borealis_standby"
  /// The name of the password's file among the cluster's secrets, which neither the backup nor other machines get.
  package static let passwordName: String = "source-password"
  /// The connection parameters that name a file.
  static let fileKeys: [String] = ["sslcert", "sslcrl", "sslkey", "sslrootcert"]
  private static let storedKeys: [String] = ["host", "port", "user", "dbname", "sslmode", "channel_binding"] + fileKeys
  /// The parameters that only help to find the stored ones, or that the cluster chooses itself.
  private static let transientKeys: [String] = ["password", "passfile", "service", "target_session_attrs"]
  /// The parameters of a URI that was made for an application, which affect neither security nor the choice of server.
  private static let harmlessKeys: [String] = [
    "application_name", "client_encoding", "connect_timeout", "fallback_application_name", "keepalives",
    "keepalives_count", "keepalives_idle", "keepalives_interval", "load_balance_hosts", "options", "tcp_user_timeout",
  ]

  private let values: [String: String]
  let hosts: [Host]
  package let slot: String?
  package var password: String?
  /// Whether the text from which the source was parsed has the password.
  package let hasInlinePassword: Bool
  /// The parameters of that text that have no effect.
  package let ignoredKeys: [String]

  /// Parses a connection string or URI.
  ///
  /// - Parameter isFromUser: Whether libpq completes the text from its environment variables and its password file.
  package init(_ text: String, slot: String?, isFromUser: Bool) throws(ServerError) {
    // No error quotes the text, and the message of libpq is not requested, because either could reveal a password.
    func invalid(_ reason: String) -> ServerError { ServerError(.refusedParameter, "the source", reason) }
    let syntax: ServerError = invalid(
      "write it like postgresql://USER@HOST:PORT/DATABASE, with a TCP host, and percent-encode special characters")
    guard let given = Self.values(of: PQconninfoParse(text, nil)), given["dbname"]?.contains("@") != true else {
      throw syntax
    }
    ignoredKeys = Self.harmlessKeys.filter { given[$0] != nil }
    let known: [String] = Self.storedKeys + Self.transientKeys + Self.harmlessKeys
    let refused: [String] = given.keys.filter { !known.contains($0) }.sorted()
    guard refused.isEmpty else {
      throw invalid(
        "remove \(refused.joined(separator: ", ")), and specify only these connection parameters: "
          + Self.storedKeys.joined(separator: ", "))
    }
    guard slot.map({ $0.wholeMatch(of: /[a-z0-9_]{1,63}/) != nil }) ?? true else {
      throw invalid("the name of a slot has at most 63 lowercase letters, digits and underscores")
    }
    var values: [String: String] = given.merging(["dbname": "postgres"]) { own, _ in own }
    if isFromUser { values = Self.completed(values) }
    (password, hasInlinePassword, self.slot) = (values["password"], given["password"] != nil, slot)
    values = values.filter { Self.storedKeys.contains($0.key) && !$0.value.isEmpty }
    for key in Self.fileKeys { values[key] = values[key].map(Self.absolute) }
    guard let hosts = Self.hosts(in: values), values["user"] != nil else { throw syntax }
    guard values["sslmode"]?.hasPrefix("verify") != true || values["sslrootcert"] != nil else {
      throw invalid("this sslmode needs the parameter sslrootcert; specify the file of the certificate authority")
    }
    (self.values, self.hosts) = (values, hosts)
  }

  /// Returns the values of an array of libpq's options, and frees the array.
  private static func values(of options: UnsafeMutablePointer<PQconninfoOption>?) -> [String: String]? {
    guard var option = options else { return nil }
    defer { PQconninfoFree(options) }
    var found: [String: String] = [:]
    while let keyword = option.pointee.keyword {
      if let value = option.pointee.val { found[String(cString: keyword)] = String(cString: value) }
      option += 1
    }
    return found
  }
  /// Returns the values with which libpq would connect; the source need not be running.
  private static func completed(_ given: [String: String]) -> [String: String] {
    func lookUp(_ values: [String: String]) -> [String: String] {
      let connection: OpaquePointer? = PQconnectStart(text(of: values))
      defer { PQfinish(connection) }
      var found: [String: String] = Self.values(of: PQconninfo(connection)) ?? values
      found["password"] = PQpass(connection).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
      return found
    }
    var values: [String: String] = lookUp(given)
    // A password file names the database `replication` for a standby.
    values["password"] = values["password"] ?? lookUp(given.merging(["dbname": "replication"]) { $1 })["password"]
    return values
  }
  private static func absolute(_ path: String) -> String {
    guard !path.hasPrefix("/"), path != "system", let folder = getcwd(nil, 0) else { return path }
    defer { free(folder) }
    return String(cString: folder) + "/" + path
  }
  private static func hosts(in values: [String: String]) -> [Host]? {
    let names: [Substring] = (values["host"] ?? "").split(separator: ",", omittingEmptySubsequences: false)
    let ports: [Substring] = (values["port"] ?? "").split(separator: ",", omittingEmptySubsequences: false)
    guard ports.count == 1 || ports.count == names.count else { return nil }
    let hosts: [Host] = names.enumerated().compactMap { index, name in
      let port: Substring = ports[min(index, ports.count - 1)]
      guard name.wholeMatch(of: /[A-Za-z0-9._:%-]+/) != nil, let number = port.isEmpty ? 5432 : UInt16(port) else {
        return nil
      }
      return Host(name: String(name), port: number)
    }
    return hosts.count == names.count ? hosts : nil
  }
  private static func text(of values: [String: String]) -> String {
    values.sorted(by: <).map { "\($0.key)=\(ConnectionTarget.quoted($0.value))" }.joined(separator: " ")
  }

  /// The connection string, which has no password.
  package var text: String { Self.text(of: values) }
  /// The addresses, for messages.
  package var title: String { hosts.map(\.description).joined(separator: ",") }
  /// The paths of the certificates and the key, by their connection parameters.
  var files: [String: String] { values.filter { Self.fileKeys.contains($0.key) && $0.value.hasPrefix("/") } }

  /// Returns the parameters for one host, with which libpq reads no file in a home directory.
  private func values(for host: Host) -> [String: String] {
    var all: [String: String] = [
      "application_name": Self.application, "gssencmode": "disable", "target_session_attrs": "any",
      "keepalives_idle": "5", "keepalives_interval": "2", "keepalives_count": "3", "tcp_user_timeout": "15000",
    ]
    for key in Self.fileKeys + ["passfile"] { all[key] = "/dev/null/none" }
    return all.merging(values) { $1 }.merging(["host": host.name, "port": "\(host.port)"]) { $1 }
  }
  /// Returns the target of a connection of this process.
  func target(_ host: Host, database: String? = nil, isReplication: Bool = false) -> ConnectionTarget {
    var all: [String: String] = values(for: host)
    (all["password"], all["dbname"]) = (password, database ?? all["dbname"])
    if isReplication { all["replication"] = "true" }
    var target: ConnectionTarget = ConnectionTarget(host: host.name, port: host.port, user: "")
    target.custom = ConnectionString(values: all, title: "\(host)")
    return target
  }
  /// Returns `primary_conninfo`; `files` has the paths under which the server can read `passfile` and the other files.
  func primaryConnection(to host: Host, files: [String: String]) -> String {
    // The source waits for this timeout when it shuts down while the standby hangs.
    let own: [String: String] = ["connect_timeout": "5", "options": "-c wal_sender_timeout=15s"]
    return Self.text(of: values(for: host).merging(own) { $1 }.merging(files) { $1 })
  }

  /// Returns whether a value of `synchronous_standby_names` could select this standby.
  static func isSelected(by names: String) -> Bool { names.contains("*") || names.lowercased().contains(application) }
  static let synchronousProblem: String =
    "its synchronous_standby_names could select this standby, and its commits would then depend on it; list the "
    + "source's own standbys there by name, without * or \(application)"
}
