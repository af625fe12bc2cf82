import Borealis
import BorealisSystem
import BorealisTCP

// Raising the format level, which the storage machines keep in `node.json`. All calls block.
extension NodeLink {
  /// The highest level that this process and all storage machines are known to support.
  var commonFormatLevel: Int {
    (FormatLevel.first...FormatLevel.supported).last { obstacles(toFormatLevel: $0).isEmpty } ?? FormatLevel.first
  }
  /// Returns the reasons why the storage machines cannot run at a level.
  func obstacles(toFormatLevel level: Int) -> [String] {
    let reports = recentReports()
    return addresses.compactMap { address in
      guard let state = reports[address]?.state else { return unreachableReason(of: address) }
      guard (state.process?.highestFormatLevel ?? FormatLevel.first) < level else { return nil }
      return "\(address) runs release \(state.process?.release ?? FormatLevel.firstRelease)"
    }
  }
  /// Raises every machine to a level.
  ///
  /// If the call fails after one machine has stored the level, the others take the level from that machine.
  func raiseFormatLevel(of volume: String, to level: Int) throws(MachinesError) {
    for address in addresses { try ask(address, .raiseFormatLevel(level, volume: volume)) }
  }
}

extension FormatLevel {
  /// Raises a cluster to `supported`, provided that all of its storage machines respond and support that level.
  ///
  /// The caller must first check that the hosts, failover controllers and applications support the level too. The call
  /// blocks.
  package static func raise(cluster: String, nodes: [String], security: TCPOptions.Security) throws(MachinesError) {
    let link = try NodeLink(cluster: cluster, nodes, security)
    defer { link.rpc.close() }
    let deadline = SystemClock.now.advanced(byMilliseconds: 20_000)
    func isAwaited(_ address: TCPAddress) -> Bool {
      link.recentReports()[address] == nil && link.rpc.transport.connectionError(with: address)?.code != .nobodyListens
    }
    while link.addresses.contains(where: isAwaited), SystemClock.now < deadline {
      ThreadSignal().wait(milliseconds: 20)
    }
    let obstacles = link.obstacles(toFormatLevel: supported)
    guard obstacles.isEmpty else {
      throw MachinesError(
        .network, "the format level cannot be raised: " + obstacles.joined(separator: "; "),
        advice: "start and upgrade all machines first")
    }
    guard let volume = link.recentReports().values.compactMap({ $0.state.membership?.roster.volume }).min() else {
      throw MachinesError(.invalidArgument, "the storage nodes hold no volume")
    }
    try link.raiseFormatLevel(of: volume, to: supported)
  }
}
