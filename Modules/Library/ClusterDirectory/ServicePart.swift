import BorealisSystem

/// The role of a directory within the directory of `borealis serve`.
package enum ServicePart: Hashable, Sendable, CaseIterable {
  /// The directory of the service, or of one of its machines.
  case root
  /// A cluster or a host whose process the service starts.
  case managed
  /// A leader's stand-in for a cluster of several machines, which has no volume and outlasts the leadership.
  case standIn

  /// Finds the role of a directory, which need not exist, or returns nil if it is not part of a service; blocks.
  package init?(of directory: String) {
    func isService(_ path: String) -> Bool { ["/disk.json", "/catalog.json"].contains { Files.exists(path + $0) } }
    if isService(directory), !Files.exists(ClusterFile.path(in: directory)) {
      self = .root
      return
    }
    let (folder, service): (String, String) = (
      Files.parent(of: DirectoryIdentity.resolved(directory)), Self.service(of: directory)
    )
    guard folder.hasSuffix("/clusters") || folder.hasSuffix("/hosts"), isService(service) else { return nil }
    let isOnMachine: Bool = folder.hasSuffix("/clusters") && Files.exists(service + "/disk.json")
    self = isOnMachine && !ManagedNetwork.exists(in: directory) ? .standIn : .managed
  }
  /// Returns the directory of the service that contains a cluster, a host or a stand-in.
  package static func service(of directory: String) -> String {
    Files.parent(of: Files.parent(of: DirectoryIdentity.resolved(directory)))
  }

  /// Returns a sentence that says who runs the clusters of a directory with this role.
  package func explanation(for directory: String) -> String {
    switch self {
    case .root:
      "\(directory) is the directory of a service; `borealis serve \(ShellWord.quoted(directory))` with the service's "
        + "options runs it"
    case .managed:
      "\(directory) belongs to a service, which starts its clusters while `borealis serve` runs; `aws rds "
        + "start-db-cluster` starts a stopped one"
    case .standIn:
      "\(directory) only stands in for a cluster of a service, and answers only on the leader while that cluster "
        + "runs; `borealis machine list \(ShellWord.quoted(Self.service(of: directory)))` names the leader, and `aws "
        + "rds describe-db-clusters` shows the cluster's state"
    }
  }
}
