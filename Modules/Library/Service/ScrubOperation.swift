import Borealis
import BorealisParsing
import BorealisSystem
import Foundation

/// The management operations behind `borealis scrub`.
///
/// Both ask the nodes directly, because the status can be older than the request, and would then show no scrub.
package enum ScrubOperation {
  /// What one storage node has answered.
  package enum Answer: Sendable, Codable {
    case report(ScrubReport)
    case failure(String)
  }
  static let (startName, progressName) = ("scrub", "scrub-progress")

  /// Starts a fast scrub of the named nodes, or of all if there are no names, or only asks for its progress.
  package static func operation(starts: Bool, nodes: [String]) -> ManagementOperation {
    ManagementOperation(
      starts ? startName : progressName, arguments: nodes.isEmpty ? [:] : ["nodes": nodes.joined(separator: ",")])
  }
  /// Decodes the results of either operation, in the order of the nodes' numbers.
  package static func answers(in results: [String: String]) throws -> [(node: String, answer: Answer)] {
    try results.sorted { ($0.key.count, $0.key) < ($1.key.count, $1.key) }.map {
      ($0.key, try JSONDecoder().decode(Answer.self, from: Data($0.value.utf8)))
    }
  }

  static func handler(starts: Bool) -> ManagementOperation.Handler {
    { arguments, cluster in
      guard arguments.keys.allSatisfy({ $0 == "nodes" }) else {
        throw ManagementError(.invalidArgument, "a scrub takes only the argument 'nodes'")
      }
      let fleet = cluster.fleet
      let nodes: [NodeID] = fleet.topology.map(\.node)
      let known: [String] = nodes.map(\.description)
      let names: [String] = arguments["nodes"]?.components(separatedBy: ",") ?? known
      if let unknown = names.first(where: { !known.contains($0) }) {
        throw ManagementError(
          .invalidArgument, "'\(unknown)' is not a storage node; specify one of \(known.joined(separator: ", "))")
      }
      var results: [String: String] = [:]
      for node in nodes where names.contains(node.description) {
        let answer: Answer = await onThread {
          do throws(StorageBackendError) { return .report(try fleet.scrub(node, starts: starts)) } catch {
            return .failure(error.detail)
          }
        }
        results[node.description] = try JSONText.checked(answer)
      }
      return results
    }
  }
}
