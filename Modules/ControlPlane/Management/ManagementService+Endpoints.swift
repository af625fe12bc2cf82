import BorealisCluster
import BorealisClusterModel
import BorealisEndpointResolver

// Custom endpoints, which route to a chosen set of instances, as in Aurora's `CreateDBClusterEndpoint` and
// `ModifyDBClusterEndpoint`. `hooks.onEndpoints` opens and closes their listening ports. An addition or a modification
// is rolled back if that fails.
extension ManagementService {
  func addEndpoint(_ name: String, _ rule: ManagementRequest.EndpointRule, port: UInt16?) async throws {
    if cluster.customEndpoints.contains(where: { $0.name == name }) {
      throw ManagementError(
        .refused, "an endpoint named '\(name)' already exists; use `borealis endpoint modify` to change it")
    }
    if port == 0 { throw ManagementError(.invalidArgument, "'0' is not a valid port; use 1 to 65535") }
    try await cluster.setEndpoint(CustomEndpoint(name, rule.kind ?? .any, try members(rule) ?? .allExcept([])))
    do { try await hooks.onEndpoints(port.map { [name: $0] } ?? [:]) } catch {
      try await cluster.removeEndpoint(name)
      throw error
    }
  }
  func modifyEndpoint(_ name: String, _ rule: ManagementRequest.EndpointRule) async throws {
    let known = try endpoint(name)
    try await cluster.setEndpoint(CustomEndpoint(name, rule.kind ?? known.kind, try members(rule) ?? known.members))
    do { try await hooks.onEndpoints([:]) } catch {
      try await cluster.setEndpoint(known)
      throw error
    }
  }
  func removeEndpoint(_ name: String) async throws {
    try await cluster.removeEndpoint(try endpoint(name).name)
    try await updateListenersAfterRemoval()
  }
  /// Updates the listening ports after an endpoint or an instance was removed.
  ///
  /// If the update fails, this throws, but first saves the removal with `hooks.onChange` so that it survives a restart.
  /// The removal is not rolled back, because another process may already have taken a port that was closed.
  func updateListenersAfterRemoval() async throws {
    do { try await hooks.onEndpoints([:]) } catch {
      try await hooks.onChange()
      throw error
    }
  }

  private func endpoint(_ name: String) throws -> CustomEndpoint {
    if let found = cluster.customEndpoints.first(where: { $0.name == name }) { return found }
    let names = cluster.customEndpoints.map(\.name).joined(separator: ", ")
    throw ManagementError(
      .notFound, "there is no custom endpoint '\(name)'; there are: \(names.isEmpty ? "none" : names)")
  }
  private func members(_ rule: ManagementRequest.EndpointRule) throws -> CustomEndpoint.Members? {
    func identifiers(_ names: [String]) -> [InstanceIdentifier] {
      var seen: Set<String> = []
      return names.filter { seen.insert($0).inserted }.map { InstanceIdentifier($0) }
    }
    switch (rule.staticMembers, rule.excludedMembers) {
    case (nil, nil): return nil
    case (let list?, nil): return .only(identifiers(list))
    case (nil, let list?): return .allExcept(identifiers(list))
    case (_?, _?):
      throw ManagementError(.invalidArgument, "an endpoint can have static members or excluded members, but not both")
    }
  }
}
