import Borealis
import BorealisLeadership
import BorealisSystem

// Management operations between the hosts of a cluster.
extension ClusterHost {
  /// Sends an operation to the writer's host if it has to run there; returns nil if this host is to perform it.
  package func forward(operation: ManagementOperation) async throws(ManagementError) -> [String: String]? {
    let writerHost = state.withLock { $0.detector.appointment?.host }
    guard operation.runsOnWriterHost, writerHost != name else { return nil }
    guard let writerHost, let other = watch.hosts.first(where: { $0.report.state.name == writerHost }) else {
      throw ManagementError(.refused, "no reachable host runs the writer; `borealis status` shows why")
    }
    return try await send(operation, to: other)
  }

  /// Performs an operation on each other host that can run the writer, concurrently.
  ///
  /// - Parameters:
  ///   - milliseconds: The timeout.
  ///   - operation: Returns the operation for the host of that name.
  package func performOnOtherHosts(within milliseconds: UInt64 = 3000, _ operation: (String) -> ManagementOperation)
    async -> [(host: String, result: Result<[String: String], ManagementError>)]
  {
    let deadline = SystemClock.now.advanced(byMilliseconds: milliseconds)
    let calls = watch.hosts.filter { $0.report.state.name != name && $0.report.state.isCandidate }.map { other in
      let (host, operation) = (other.report.state.name, operation(other.report.state.name))
      let call = Task { () -> Result<[String: String], ManagementError> in
        guard SystemClock.now.nanoseconds(since: other.at) < FailureDetector.silence else {
          return .failure(ManagementError(.failed, "host \(host) is unreachable"))
        }
        do throws(ManagementError) {
          return .success(try await self.send(operation, to: other, while: { SystemClock.now < deadline }))
        } catch { return .failure(error) }
      }
      return (host, call)
    }
    var results: [(host: String, result: Result<[String: String], ManagementError>)] = []
    for (host, call) in calls { results.append((host, await call.value)) }
    return results
  }

  /// The number of hosts that can run the writer, including this one.
  package var hostCount: Int { 1 + watch.hosts.count { $0.report.state.name != name && $0.report.state.isCandidate } }
  /// The position of this host among those hosts, in the order of their names.
  package var hostIndex: Int { watch.hosts.count { $0.report.state.name < name && $0.report.state.isCandidate } }

  private func send(
    _ operation: ManagementOperation, to other: HostWatch.Received,
    while isWanted: @escaping @Sendable () -> Bool = { true }
  ) async throws(ManagementError) -> [String: String] {
    let host = other.report.state.name
    let bytes = try? await link.rpc.call(
      other.peer, .host, bytes: HostRequest.perform(operation).json, while: isWanted)
    // A host sends an empty reply if it cannot decode the request, which means that its release is too old.
    if bytes?.isEmpty == true { throw .unsupported(operation, by: "host \(host)") }
    switch bytes.flatMap({ HostReply(json: $0) }) {
    case .performed(let results): return results
    case .failed(let error): throw error
    default:
      throw ManagementError(
        .failed, "host \(host) did not reply to '\(operation.name)'; check its effect before you repeat it",
        reason: .outcomeUnknown)
    }
  }

  /// Performs an operation that another host has forwarded.
  func answer(operation: ManagementOperation) async -> HostReply {
    guard !operation.runsOnWriterHost || state.withLock({ $0.detector.appointment?.host }) == name else {
      return .failed(ManagementError(.refused, "host \(name) no longer runs the writer; try again"))
    }
    let service = managementService.withLock { $0 } ?? ManagementService(cluster)
    do { return .performed(try await service.performHere(operation)) } catch { return .failed(error) }
  }
}
