import Borealis
import BorealisLeadership
import BorealisSystem

// Management operations between the hosts of a cluster.
extension ClusterHost {
  /// Sends an operation to the writer's host if it has to run there; returns nil if this host is to perform it.
  package func forward(operation: ManagementOperation) async throws(ManagementError) -> [String: String]? {
    let writerHost = state.withLock { $0.roll.appointment?.host }
    guard operation.runsOnWriterHost, writerHost != name else { return nil }
    guard let writerHost, let other = watch.hosts.first(where: { $0.report.state.name == writerHost }) else {
      throw ManagementError(.refused, "no reachable host runs the writer; `borealis status` shows why")
    }
    let bytes = try? await link.desk.call(other.peer, .host, bytes: HostRequest.perform(operation).json)
    // A host replies to a request that it cannot decode with an empty body.
    if bytes?.isEmpty == true { throw .unsupported(operation, by: "host \(writerHost)") }
    switch bytes.flatMap({ HostReply(json: $0) }) {
    case .performed(let results): return results
    case .failed(let error): throw error
    default:
      throw ManagementError(
        .failed, "host \(writerHost) did not reply to '\(operation.name)'; check its effect before you repeat it",
        reason: .outcomeUnknown)
    }
  }

  /// Performs an operation that another host has forwarded.
  func answer(operation: ManagementOperation) async -> HostReply {
    guard state.withLock({ $0.roll.appointment?.host }) == name else {
      return .failed(ManagementError(.refused, "host \(name) no longer runs the writer; try again"))
    }
    let service = desk.withLock { $0 } ?? ManagementService(cluster)
    do { return .performed(try await service.performHere(operation)) } catch { return .failed(error) }
  }
}
