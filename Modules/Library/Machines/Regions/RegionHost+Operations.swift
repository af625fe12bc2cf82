import Borealis
import BorealisGlobal
import BorealisSystem

/// The handler of an operation that one Region requests from another.
package struct RegionOperation: Sendable {
  fileprivate let handler: ManagementOperation.Handler
  package init(_ handler: @escaping ManagementOperation.Handler) { self.handler = handler }
}

// Patches and major upgrades of the engine proceed one Region at a time. The coordinating Region uses these calls to
// run each step in the other Regions.
extension RegionHost {
  /// The names of all Regions, the primary last.
  package var regionsInPatchOrder: [String] {
    guard let record else { return [name] }
    return record.members.map(\.name).filter { $0 != record.primary }.sorted() + [record.primary]
  }

  /// Performs an operation in another Region, and waits for as long as that Region reports it to be in progress.
  package func perform(_ operation: ManagementOperation, in region: String) async throws(ManagementError)
    -> [String: String]
  {
    guard let other = record.flatMap({ watch.member(region, of: $0) }) else {
      throw ManagementError(.refused, "Region \(region) is unreachable from \(name)")
    }
    switch await rpc.call(other.peer, .region, RegionRequest.perform(operation)) as HostReply? {
    case .performed(let results): return results
    case .failed(let error): throw error
    default:
      throw ManagementError(
        .failed, "Region \(region) did not respond, or runs an earlier release; see `borealis global status`",
        reason: .outcomeUnknown)
    }
  }
  func answer(_ operation: ManagementOperation) async -> HostReply {
    guard let known = operations.withLock({ $0[operation.name] }) else {
      return .failed(.unsupported(operation, by: "Region \(name)"))
    }
    // Use a separate task, so that the caller's cancellation cannot interrupt the change.
    return await Task { [cluster] in
      do { return .performed(try await known.handler(operation.arguments, cluster)) } catch {
        return .failed(ManagementError(error))
      }
    }.value
  }
}
