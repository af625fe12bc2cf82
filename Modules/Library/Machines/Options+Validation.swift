import Borealis

extension ClusterHost.Options: DeploymentPart {
  package func resolve(_ configuration: inout ClusterConfiguration) {
    configuration.hostName = configuration.hostName ?? name
    configuration.resolveOptions(Self.self)
  }
}

extension RegionHost.Options: DeploymentPart {
  package func resolve(_ configuration: inout ClusterConfiguration) throws {
    if let problem = IdentifierRules.problem(of: name) {
      throw ClusterError.refused("'\(name)' is not a valid Region name: it \(problem)")
    }
    configuration.resolveOptions(Self.self)
  }
}

extension ClusterConfiguration {
  /// Applies the options of a host or a Region, unless a `DeploymentStarter` decides about them.
  fileprivate mutating func resolveOptions<Options>(_: Options.Type) {
    guard !deploymentParts.contains(where: { $0 is any DeploymentStarter }) else { return }
    deploymentParts.removeAll { $0 is Options }
    listFirstInstanceAsWriter()
  }
}
