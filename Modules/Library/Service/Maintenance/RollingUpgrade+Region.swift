import Borealis
import BorealisClusterDirectory
import BorealisSystem

// Upgrades a single-process Region by restarting it, so that it runs the installed release of Borealis.
//
// Each Region performs its own upgrade. The Regions share no etcd, so they cannot take turns through a lock, and follow
// a fixed order instead: the primary waits until every secondary runs the new release. It then switches over, restarts
// and switches back. The Region that takes over has already been upgraded, so it does not restart while it is the
// primary.
extension RollingUpgrade {
  /// The file that records that this Region has switched over only for its restart.
  ///
  /// It holds the *generation* after that switchover, a number that increases with every change of the primary.
  private var switchbackPath: String { directory + "/upgrade.generation" }

  func upgradeRegion(_ file: ClusterFile) throws(ControlError) -> String {
    func observe() throws(ControlError) -> MaintenanceCheck { try MaintenanceCheck(observing: directory) }
    let name = file.region?.name ?? ""
    guard try !services.outdated().isEmpty || Files.exists(switchbackPath) else {
      try wait(until: "this Region responded", observe) { _ in [] }
      return "Region \(name) already runs release \(target)."
    }
    try wait(until: "this Region could be stopped", observe) { check throws(ControlError) in
      try services.outdated().isEmpty ? [] : prepare(check, name)
    }
    try restart()
    try wait(until: "this Region had caught up", observe) { check throws(ControlError) in try resume(check, name) }
    Files.removeAll(switchbackPath)
    return "Region \(name) runs release \(target) and has caught up."
  }

  /// Makes this Region a secondary that may stop, or returns why it may not stop yet.
  private func prepare(_ check: MaintenanceCheck, _ name: String) throws(ControlError) -> [String] {
    let obstacles = check.obstacles(toStoppingRegion: name)
    guard obstacles.isEmpty, let global = check.global else { return obstacles }
    let isPrimary = global.primary == name
    // With a recovery point objective, commits wait unless a secondary is replicating, so the secondaries restart one
    // at a time, in the order of their names.
    let predecessors = global.regions.filter {
      $0.name != global.primary && (isPrimary || global.recoveryPointMilliseconds != nil && $0.name < name)
    }
    let pending = predecessors.compactMap { region -> String? in
      guard region.state == .following else { return "Region \(region.name) is not following the primary" }
      guard let release = region.release else { return "Region \(region.name) is unreachable" }
      return release == target ? nil : "Region \(region.name) goes first, and still runs release \(release)"
    }
    guard pending.isEmpty, isPrimary else { return pending }
    do { try Files.write("\(global.generation + 1)\n", to: switchbackPath, mode: 0o644) } catch {
      throw ControlError("\(error)")
    }
    printToStderr("switching over to another Region for the restart")
    try request(.global(.switchover(to: nil)))
    return ["the new primary Region is being checked"]
  }

  /// Returns the reasons to keep waiting after the restart.
  ///
  /// If this Region has switched over only for its restart, the call switches back once the Region has caught up.
  private func resume(_ check: MaintenanceCheck, _ name: String) throws(ControlError) -> [String] {
    guard let global = check.global, let state = global.regions.first(where: { $0.name == name })?.state,
      state == .following || state == .writing
    else { return ["Region \(name) is not following the primary yet"] }
    // If the generation differs from the one in the file, an operator has changed the primary since the switchover, so
    // this Region does not switch back.
    guard state == .following, Files.text(of: switchbackPath) == "\(global.generation)\n" else {
      return check.startingInstances
    }
    guard check.startingInstances.isEmpty else { return check.startingInstances }
    printToStderr("switching back to Region \(name)")
    try request(.global(.switchover(to: name)))
    return ["the new primary Region is being checked"]
  }
}
