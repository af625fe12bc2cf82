/// The contents of a running server's `postgresql.conf`, to which a writer adds its `CommitDelay`.
///
/// The file belongs to one server and is not on the volume, so no copy of the database inherits the delay.
struct SettingsFile: Sendable {
  /// The cluster's parameters and those of the user.
  var parameters: [ServerParameter]
  /// The adopted values, which replace only the cluster's own.
  var adopted: [String: String] = [:]
  /// Whether `full_page_writes` is on, unless the user has set it.
  var logsPageImages: Bool = false
  /// The automatic `commit_delay` in microseconds, or 0 for none.
  var commitDelay: UInt64 = 0
  /// Whether `ALTER SYSTEM` has set `commit_delay`.
  var hasAlteredDelay: Bool = false
  /// The server from which a standby cluster may stream, and its `primary_conninfo`.
  var upstream: (host: StandbySource.Host, connection: String)?

  /// All parameters of the file.
  ///
  /// A user who has chosen a delay gets no automatic `commit_siblings` either, which would change what that delay does.
  var all: [ServerParameter] {
    var parameters: [ServerParameter] = parameters.map { logsPageImages && $0 == .noPageImages ? .pageImages : $0 }
    parameters.removeAll { adopted[$0.name] != nil && $0.reason != ServerParameter.usersReason }
    for (name, value) in adopted.sorted(by: <) where !parameters.contains(where: { $0.name == name }) {
      parameters.append(ServerParameter(name: name, value: value, reason: AdoptedParameters.reason))
    }
    if let value = upstream?.connection {
      return parameters + [ServerParameter(name: "primary_conninfo", value: value, reason: "the cluster's source")]
    }
    let names: [String] = parameters.map(\.name)
    guard commitDelay > 0, !hasAlteredDelay, !names.contains("commit_delay") else { return parameters }
    let added: [ServerParameter] = [
      ServerParameter(
        name: "commit_delay", value: "\(commitDelay)",
        reason: "follows the latency of the write quorum, so that more commits share a sync"),
      ServerParameter(
        name: "commit_siblings", value: "0", reason: "a client that is between two transactions is not counted"),
    ]
    return parameters + added.filter { !names.contains($0.name) }
  }
}
