import Borealis
import BorealisClusterDirectory

/// What the catalog records about a cluster that was created as a branch.
package struct BranchRecord: Codable, Equatable, Sendable {
  /// The tag with which a request asks for a branch.
  ///
  /// The service replaces its value with the parent and the end of the lifetime, and never reads it again.
  package static let tag: String = "borealis:branch"
  /// The beginning of that value, by which a client knows that the service has understood its request.
  package static let tagPrefix: String = "of "
  /// The value that asks for a branch without a lifetime.
  package static let unlimited: String = "unlimited"
  package static let lifetimes: ClosedRange<Duration> = .seconds(1)...(.days(365))

  /// The identifiers that the branch and its parent had at the creation.
  let name: String
  let parent: String
  /// The end of the lifetime, or nil if the branch stays until it is deleted.
  var expires: UInt64?
  /// The first commit that has nothing of the parent's logins; no earlier one can be restored.
  var firstCommit: CommitMark?

  var tagValue: String {
    Self.tagPrefix + parent + (expires.map { " until \(utc($0 / 1_000_000_000 * 1_000_000_000))" } ?? "")
  }
}

extension ClusterRecord {
  /// Whether the cluster was created as a branch.
  var isBranch: Bool { branch != nil }
  /// Whether the cluster is a branch that still has its parent's passwords, and so must get no client and no copy.
  var needsCleaning: Bool {
    get { $failure }
    set { $failure = newValue }
  }

  /// Makes a new clone a branch.
  mutating func becomeBranch(of parent: String, expires: UInt64?) {
    (branch, needsCleaning) = (BranchRecord(name: identifier, parent: parent, expires: expires), true)
    annotations.tags[BranchRecord.tag] = branch?.tagValue
  }

  /// Ends the lifetime of a branch that has been renamed or protected, so that undoing that does not bring it back.
  mutating func endLifetimeIfKept() {
    guard let old = branch, old.expires != nil, old.name != identifier || hasDeletionProtection else { return }
    branch?.expires = nil
    if annotations.tags[BranchRecord.tag] == old.tagValue { annotations.tags[BranchRecord.tag] = branch?.tagValue }
  }

  /// Throws if a client or a copy of the cluster would get the passwords of its parent.
  package func checkIsCleaned() throws(LifecycleError) {
    guard needsCleaning else { return }
    throw stateError("is a branch that has not started yet. Try again when it has an available instance.")
  }

  /// Throws if a commit is from before the cleaning, which a clock that was wrong can hide from a check of its time.
  func checkIsCleaned(at commit: CommitMark) throws(LifecycleError) {
    guard case .position(let history, let first)? = branch?.firstCommit, case .position(history, let lsn) = commit,
      lsn < first
    else { return }
    throw LifecycleError(
      .invalidValue, .cluster, "Branch \(identifier) still had the passwords of its parent then. Specify a later time.")
  }

  /// Returns the server parameters, without those that would make a branch run its parent's jobs or replication.
  func restrictingBranch(_ parameters: [String: String]) -> [String: String] {
    guard isBranch || needsCleaning else { return parameters }
    var result: [String: String] = parameters
    if needsCleaning { result.merge((try? EngineKind.named(engine))?.copyParameters ?? [:]) { $1 } }
    // The jobs of pg_partman's worker are in the parameter group, so the cleaning cannot remove them.
    let schedulers: [String] = needsCleaning ? ["pg_cron", "pg_partman_bgw"] : ["pg_partman_bgw"]
    let libraries: [String] = listed(parameters["shared_preload_libraries"] ?? "")
    let others: [String] = libraries.filter { library in !schedulers.contains { library.contains($0) } }
    if others != libraries {
      result["shared_preload_libraries"] = others.isEmpty ? nil : others.joined(separator: ",")
    }
    return result
  }
}
