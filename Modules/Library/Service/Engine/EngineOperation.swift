import Borealis

/// The operations behind `borealis patch` and `borealis upgrade --engine-version`.
package enum EngineOperation {
  /// The beginning of the status message that says why the running writer must not be restarted.
  package static let unrestartable: String = "the writer would not start again on its machine"
  static let (patchName, upgradeName) = ("patch", "upgrade-engine")
  /// The internal operations with which the process that coordinates a patch or an upgrade runs a step on another host
  /// or in another Region.
  static let (hostStepName, regionStepName) = ("engine-host-step", "engine-region-step")

  /// Restarts the instances that run an older minor version than the installed one, or whose parameter changes wait for
  /// a restart.
  ///
  /// With `isForced`, all instances are restarted.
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
