import Borealis
import BorealisMachines
import BorealisParsing
import Foundation

/// The recent events of all hosts of a cluster, in the order of their times.
package struct MergedEvents: Codable, Sendable {
  /// An event and the host on which it occurred.
  package struct Entry: Codable, Sendable {
    package let host: String
    /// The time on that host's clock, in nanoseconds since 1970.
    package let time: UInt64
    package let level: String
    package let text: String
  }
  private static let (allHosts, oneHost) = ("cluster-events", "host-events")

  package var entries: [Entry] = []
  /// One sentence for each host whose events are missing.
  package var omissions: [String] = []
  /// The time of each host's last event, after which the next request continues.
  package var positions: [String: String] = [:]

  /// The request for the events that follow the `positions` of an earlier reply.
  package static func request(after positions: [String: String]) -> ManagementOperation {
    ManagementOperation(allHosts, arguments: positions)
  }
  /// Reads the results of a request.
  package init?(_ results: [String: String]) {
    guard let text = results["events"], let events = try? JSONDecoder().decode(Self.self, from: Data(text.utf8)) else {
      return nil
    }
    self = events
  }
  private var results: [String: String] {
    ["events": JSONText.encode(self)]
  }

  /// Collects one host's events after a position.
  private init(of host: ClusterHost, after position: String?) {
    var events = host.cluster.recentEvents
    if let time = position.flatMap({ UInt64($0) }) {
      // Continue after the last reported event's place in the list, because later events can have earlier times if the
      // clock was set back. Only if that event has left the list are the events selected by their times.
      let index = events.lastIndex { $0.time == time }
      events = index.map { Array(events[($0 + 1)...]) } ?? events.filter { $0.time > time }
    }
    entries = events.map { Entry(host: host.name, time: $0.time, level: $0.level.rawValue, text: $0.description) }
    positions[host.name] = events.last.map { "\($0.time)" } ?? position
  }

  /// Registers the operations through which a host provides its own events and collects those of the others.
  static func serve(_ host: ClusterHost, with hooks: inout ManagementService.Hooks) {
    hooks.operations[oneHost] = { arguments, _ in
      guard arguments.keys.allSatisfy({ $0 == "after" }) else {
        throw ManagementError(.invalidArgument, "the only argument of this operation is 'after'")
      }
      return MergedEvents(of: host, after: arguments["after"]).results
    }
    hooks.operations[allHosts] = { positions, _ in await collect(through: host, after: positions).results }
  }
  private static func collect(through host: ClusterHost, after positions: [String: String]) async -> MergedEvents {
    let replies = await host.performOnOtherHosts { name in
      ManagementOperation(oneHost, arguments: positions[name].map { ["after": $0] } ?? [:])
    }
    var merged = MergedEvents(of: host, after: positions[host.name])
    for (name, result) in replies {
      if let theirs = (try? result.get()).flatMap({ MergedEvents($0) }) {
        merged.entries += theirs.entries
        merged.positions[name] = theirs.positions[name]
      } else if case .failure(let error) = result, error.reason == .unsupportedOperation {
        merged.omissions.append(
          "the events of host \(name) are missing, because it is starting; run this command there")
      } else {
        merged.omissions.append("the events of host \(name) are missing, because it did not answer")
      }
    }
    // A host that has been unreachable for ten minutes is no longer asked, so the loop above reports nothing for it. A
    // cluster usually has three hosts. If fewer than two others were asked, one may have been left out in this way, so
    // each storage machine on which no host is known is reported.
    if replies.count < 2 {
      merged.omissions += host.machinesWithoutHost.map { "no host on machine \($0) is known, so events may be missing" }
    }
    merged.positions.merge(positions) { new, _ in new }
    merged.entries.sort { $0.time < $1.time }
    return merged
  }
}
