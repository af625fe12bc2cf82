import Borealis
import BorealisDatabaseServer
import BorealisParsing

/// The part of a request for a clone that makes it a branch.
package struct BranchRequest: Sendable {
  private let lifetime: Duration?

  /// Reads the value of `BranchRecord.tag`.
  package init(_ text: String) throws(LifecycleError) {
    lifetime = DurationParser.duration(text, defaultUnit: .seconds(1))
    // A number needs a unit, because a lifetime that is shorter than intended would delete data.
    guard text == BranchRecord.unlimited || lifetime.map(BranchRecord.lifetimes.contains) == true,
      text.last?.isLetter == true
    else {
      throw LifecycleError(
        .invalidValue, .cluster,
        "The lifetime in the tag \(BranchRecord.tag) must be \(BranchRecord.unlimited), or from 1s to 365d.")
    }
  }

  /// Turns the record of a new clone into that of a branch, before the request's settings are applied; blocks.
  func prepare(_ cluster: inout ClusterRecord, of parent: ClusterRecord, in catalog: Catalog, _ supervisor: Supervisor)
    throws(LifecycleError)
  {
    // A machine that does not respond is no obstacle, because no earlier release serves the branch too soon.
    if let process = supervisor.driver?.status(of: catalog, countsClusters: false).obsoleteProcesses.first {
      throw LifecycleError(.invalidCombination, nil, "No branch was created, because \(process).")
    }
    (cluster.parameterGroup, cluster.securityGroups) = (parent.parameterGroup, parent.securityGroups)
    cluster.pendingPassword = ServerDirectories.randomPassword()
  }

  /// Completes that record after the settings have been applied.
  func complete(_ cluster: inout ClusterRecord, of parent: ClusterRecord, _ supervisor: Supervisor)
    throws(LifecycleError)
  {
    guard lifetime == nil || !cluster.hasDeletionProtection else {
      throw LifecycleError(
        .invalidCombination, .cluster, "A branch cannot have both a lifetime and deletion protection. Omit one.")
    }
    cluster.becomeBranch(of: parent.identifier, expires: lifetime.map { supervisor.end(ofLifetime: $0) })
  }
}
