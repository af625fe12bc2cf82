import Borealis
import Foundation

/// A fault or reconfiguration that the soak test applies to a running cluster.
enum SoakFault: String, CaseIterable, Sendable {
  case killWriter = "the writer is killed"
  case isolateWriter = "the writer is unreachable but still running"
  case hangWriter = "the writer's postmaster hangs and accepts no new connections"
  case failover = "a planned failover"
  case killReader = "a reader is killed"
  case addReader = "a reader is added"
  case removeReader = "a reader is removed"
  case stopNode = "a storage node is killed and restarts after a few seconds"
  case loseNode = "a storage node is down for 40 s, and a spare replaces it"
  case stopNodeAndWriter = "a storage node is killed, then the writer"
  case loseZone = "a zone fails with its instances and recovers after a few seconds"

  /// Whether a failover has to follow.
  var endsWriter: Bool { [.killWriter, .isolateWriter, .hangWriter, .stopNodeAndWriter].contains(self) }
  /// The relative frequency of this fault.
  private var weight: Int {
    switch self {
    case .killWriter, .stopNode: 3
    case .failover, .loseZone: 2
    default: 1
    }
  }
  /// Chooses a random fault, keeping the number of readers between one and four.
  static func next(readers: Int, _ random: inout DeterministicGenerator) -> SoakFault {
    let bag = allCases.flatMap { Array(repeating: $0, count: $0.weight) }
    while true {
      let fault = bag[random.index(bag.count)]
      if fault == .addReader && readers >= 4 || fault == .removeReader && readers <= 1 { continue }
      return fault
    }
  }

  /// Injects the fault, and then restarts any storage node or zone that it has stopped.
  func happen(to cluster: Cluster, _ random: inout DeterministicGenerator) async throws {
    let chaos = cluster.chaos
    let readers = cluster.reader.members.filter { $0.role == .reader }.map(\.instance)
    let some = Duration.milliseconds(Int(random.within(2000...12_000)))
    let nodes = await cluster.status().nodes.filter { $0.segments > 0 }
    let node = NodeID(UInt32(nodes[random.index(nodes.count)].identifier.dropFirst()) ?? 0)
    switch self {
    case .killWriter: try await chaos.killWriter()
    case .isolateWriter: if let writer = cluster.writer.members.first?.instance { try await chaos.isolate(writer) }
    case .hangWriter: if let writer = cluster.writer.members.first?.instance { try await HungServer(writer) }
    case .failover: try await cluster.failover()
    case .killReader: if !readers.isEmpty { try await chaos.kill(readers[random.index(readers.count)]) }
    case .addReader: try await cluster.addReader(.provisioned(Soak.size))
    case .removeReader: if !readers.isEmpty { try await cluster.remove(readers[random.index(readers.count)]) }
    case .stopNode, .loseNode:
      try await chaos.stopNode(node)
      try await Task.sleep(for: self == .loseNode ? .seconds(40) : some)
      try await chaos.startNode(node)
    case .stopNodeAndWriter:
      try await chaos.stopNode(node)
      try await Task.sleep(for: .seconds(1))
      try await chaos.killWriter()
      try await Task.sleep(for: some)
      try await chaos.startNode(node)
    case .loseZone:
      let zones = cluster.configuration.zones
      let zone = zones[random.index(zones.count)]
      try await chaos.loseZone(zone)
      try await Task.sleep(for: some)
      try await chaos.restoreZone(zone)
    }
  }
}
