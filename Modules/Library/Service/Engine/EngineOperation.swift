import Borealis

/// The operations behind `borealis patch` and `borealis upgrade --engine-version`.
package enum EngineOperation {
  static let (patchName, upgradeName) = ("patch", "upgrade-engine")
  /// The internal operations with which the coordinating process runs a step on another host or in another Region.
  static let (hostStepName, regionStepName) = ("engine-host-step", "engine-region-step")

  /// Restarts the instances that have an older version or pending parameters, or all of them if `isForced`.
  ///
  /// The result `done` has one line for each step, and is empty if nothing had to be done.
  package static func patch(isForced: Bool = false, transactionWaitSeconds: Int = 60) -> ManagementOperation {
    ManagementOperation(patchName, arguments: ["force": "\(isForced)", "patience": "\(transactionWaitSeconds)"])
  }
  /// Checks that a major upgrade is possible; the result `from` is the current major version.
  static func checkUpgrade(to version: Int) -> ManagementOperation {
    ManagementOperation(upgradeName, arguments: ["version": "\(version)", "check": "true"], runsOnWriterHost: true)
  }
  /// Upgrades in place; the result `milliseconds` is the time for which the cluster had no writer.
  static func upgrade(to version: Int, snapshot: String?) -> ManagementOperation {
    var arguments = ["version": "\(version)"]
    arguments["snapshot"] = snapshot
    return ManagementOperation(upgradeName, arguments: arguments, runsOnWriterHost: true)
  }
}
