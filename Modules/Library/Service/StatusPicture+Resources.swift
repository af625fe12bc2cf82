import Borealis

extension ClusterStatus.Resources {
  /// The lines of `borealis status`.
  var lines: [String] {
    let available = "\(plain(processors)) CPUs and \(ByteCount(memoryBytes)) are available"
    var lines = [
      notEnforcedBecause.map { "  \(available); instance sizes are not enforced, because \($0)" }
        ?? "  \(available); instance sizes limit the CPU and the memory of their servers"
    ]
    if instanceMemoryBytes > memoryBytes {
      lines.append("  the instance sizes add up to \(ByteCount(instanceMemoryBytes)), so their caches may be smaller")
    }
    return lines
  }
}

extension ClusterStatus.Proxy {
  /// The lines of `borealis status` and `borealis proxy`.
  package var lines: [String] {
    let roles = sessionRoles.isEmpty ? "" : ", session pooling for " + sessionRoles.joined(separator: ", ")
    var lines = ["proxy \(pooler ?? "not running")   mode \(mode)\(roles)"]
    if let address {
      lines.append("  writer \(address)" + (readerAddress.map { "   readers \($0)" } ?? ""))
      lines.append(
        "  \(clients) clients, \(waitingClients) of them waiting and \(pinnedClients ?? 0) pinned   "
          + "\(serverConnections) of \(serverConnectionsMax) server connections")
    }
    lines += (pinReasons ?? [:]).sorted { $0.key < $1.key }.map { "  \($0.value) pinned by \($0.key)" }
    lines += discardedState.sorted { $0.key < $1.key }.map { role, state in
      "  warning: session state of role \(role) was discarded (\(state)); if its clients need that, run `borealis "
        + "proxy modify DIRECTORY --session-role \(role)`"
    }
    return lines + (problem.map { ["  \($0)"] } ?? [])
  }
}
