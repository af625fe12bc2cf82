import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import BorealisSystem
import Foundation

/// Restarts this machine's systemd services with the installed release, when the cluster can run without them.
///
/// A maintenance lock in etcd lets only one machine restart at a time. The running processes may be as old as release
/// 0.6.0, so an upgrade sends only requests that they understand. Every step is derived from the current state, so a
/// run that was interrupted continues when it is repeated. All calls block.
package struct RollingUpgrade {
  let directory: String
  let services: SystemdServices
  /// The installed release, which is older than the running one in a rollback.
  let target: String
  private let waiting: ProgressWait

  /// Upgrades or rolls back this machine, and returns a summary with the next step.
  ///
  /// `group` is nil for a Region that runs in one process.
  package static func run(in directory: String, of group: MachineGroup?, timeout: Duration) throws(ControlError)
    -> String
  {
    let file: ClusterFile? = try ClusterFile.load(from: directory)
    if file != nil { try refuseObsoleteProcesses(in: directory) }
    guard group != nil || file?.region != nil else {
      throw ControlError(
        "\(directory) is neither a host of a multi-host cluster nor a Region, so no other machine can take over; "
          + "restart the cluster to upgrade it")
    }
    let exclusion = open(directory + "/upgrade.lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard exclusion >= 0 else { throw ControlError("cannot write \(directory)/upgrade.lock: \(Files.reason())") }
    defer { Files.closeLocked(exclusion) }
    guard flock(exclusion, LOCK_EX | LOCK_NB) == 0 else {
      throw ControlError("another `borealis upgrade` is running for \(directory)")
    }
    let services = SystemdServices(group?.units ?? ["borealis"], directory: directory)
    let main: Int32? = try services.process(of: services.units[0])
    let holder: Int32 = if case .held(let process) = ClusterLease.state(of: directory) { process } else { 0 }
    if file == nil ? main == nil : holder > 0 && holder != main {
      throw ControlError(
        "\(directory) is not run by \(services.units[0]); restart its processes yourself, when `borealis maintenance` "
          + "allows it")
    }
    let upgrade = RollingUpgrade(
      directory: directory, services: services, target: try services.installedRelease(),
      waiting: ProgressWait(timeout: timeout))
    if let group { return try upgrade.upgradeMachine(of: group) }
    return try upgrade.upgradeRegion(ClusterFile.existing(in: directory))
  }

  /// Throws if the cluster in a directory responds, and has a process that is too old for a rolling upgrade.
  private static func refuseObsoleteProcesses(in directory: String) throws(ControlError) {
    let probe: HealthProbe = HealthProbe(directory: directory, timeout: .seconds(10), awaitsTransitions: false)
    if case .observed(let seen) = probe.observe() { try refuse(seen.status.obsoleteProcesses) }
  }
  private static func refuse(_ obsolete: [ObsoleteProcess]) throws(ControlError) {
    guard let first = obsolete.first else { return }
    let others: String = obsolete.dropFirst().map(\.title).joined(separator: ", ")
    throw ControlError("nothing was changed, because \(first)" + (others.isEmpty ? "" : ". Do the same for \(others)"))
  }

  // MARK: Steps

  /// Waits until `observe` succeeds and `obstacles` returns no more reasons to wait.
  @discardableResult
  func wait<Seen>(
    until goal: String, _ observe: () throws(ControlError) -> Seen, _ obstacles: (Seen) throws(ControlError) -> [String]
  ) throws(ControlError) -> Seen {
    var last: Seen?
    let remaining = try waiting.until { () throws(ControlError) in
      do throws(ControlError) {
        let seen: Seen = try observe()
        last = seen
        return try obstacles(seen)
      } catch { return [error.description] }
    }
    guard remaining.isEmpty, let last else { throw timeout(goal, remaining) }
    return last
  }
  private func timeout(_ goal: String, _ obstacles: [String]) -> ControlError {
    ControlError(
      "the timeout expired before \(goal): \(obstacles.joined(separator: "; ")). Correct that and run the command "
        + "again; `journalctl -u \(services.units[0])` shows the log of this machine")
  }
  /// Restarts the outdated services, and waits until none of their former processes runs.
  func restart() throws(ControlError) {
    let units = try services.outdated()
    guard !units.isEmpty else { return }
    printToStderr("restarting \(units.joined(separator: ", ")) with release \(target)")
    try services.restart(units)
    let remaining = try waiting.until { () throws(ControlError) in
      var pending = try services.outdated().map { "\($0) is stopping" }
      for unit in units where try services.process(of: unit) == nil { pending.append("\(unit) is starting") }
      return pending
    }
    guard remaining.isEmpty else { throw timeout("the services had restarted", remaining) }
  }
  func request(_ request: ManagementRequest) throws(ControlError) {
    try ControlClient(directory: directory).ask(ControlRequest(request), within: 600) { reply in
      if case .event(_, _, let text) = reply { printToStderr("waiting: \(printable(text))") }
    }
  }

  // MARK: A machine of a multi-host cluster or of a service

  private func upgradeMachine(of group: MachineGroup) throws(ControlError) -> String {
    func observe() throws(ControlError) -> MachineGroup.Condition { try group.observe(nil) }
    let lock: MaintenanceLock = group.lock
    let first = try wait(until: "this machine's host responded", observe) { _ in [] }
    try Self.refuse(first.obsolete)
    let own = MaintenanceLock.Holder(machine: first.machine, until: nil)
    var holdsLock = false
    try wait(until: "this machine could be stopped", observe) { check throws(ControlError) in
      holdsLock = try lock.holder() == own
      if try services.outdated().isEmpty { return [] }
      let obstacles = try prepare(check, own, group, keepsLock: holdsLock)
      holdsLock = holdsLock || obstacles.isEmpty
      return obstacles
    }
    guard holdsLock else { return "Machine \(own.machine) already runs release \(target)." + advice(first.status) }
    try restart()
    let last = try wait(until: "this machine had caught up", observe) { check throws(ControlError) in
      if check.shortfalls.isEmpty { try lock.release(of: own.machine) }
      return check.shortfalls
    }
    return "Machine \(own.machine) runs release \(target) and has caught up." + advice(last.status)
  }
  /// Takes the lock and moves the writer away if this machine may stop, or else returns why it may not.
  ///
  /// If this machine must wait, a lock that this call has taken is released, because the wait may be for another
  /// machine that needs the lock. `keepsLock` means that the lock was already held before the call, and must stay held.
  private func prepare(
    _ check: MachineGroup.Condition, _ own: MaintenanceLock.Holder, _ group: MachineGroup, keepsLock: Bool
  ) throws(ControlError) -> [String] {
    func obstacles(_ check: MachineGroup.Condition) -> [String] { check.outages + check.obstacles }
    let lock: MaintenanceLock = group.lock
    if let holder = try lock.holder(), holder.machine != own.machine { return [holder.description] }
    var found = obstacles(check)
    guard found.isEmpty else { return found }
    if let holder = try lock.take(own), holder != own { return [holder.description] }
    do throws(ControlError) {
      // Observe again, because another machine may have been restarted after `check` was made and before the lock was
      // taken.
      var current = try group.observe(nil)
      if obstacles(current).isEmpty, current.runsWriter {
        printToStderr("moving the writer to another machine")
        try request(.failover(to: nil))
        // The failover itself causes obstacles for a moment. Releasing the lock because of them would let another
        // machine take it and move the writer back here, so wait for them to end. The loop needs no sleep, because each
        // observation takes at least one second.
        for _ in 0..<10 {
          current = try group.observe(nil)
          if obstacles(current).isEmpty { break }
        }
      }
      found = obstacles(current)
      if found.isEmpty, current.runsWriter { found = ["the writer runs on this machine"] }
    } catch { found = [error.description] }
    if !found.isEmpty, !keepsLock { try lock.release(of: own.machine) }
    return found
  }
  private func advice(_ status: ClusterStatus?) -> String {
    guard let status, let processes = status.processes else { return "" }
    let others = processes.filter { $0.release != target }.map(\.title)
    guard others.isEmpty else { return " These processes run another release: \(others.joined(separator: ", "))." }
    guard (status.formatLevel ?? FormatLevel.first) < processes.map(\.highestFormatLevel).min() ?? 0 else { return "" }
    return " All machines are upgraded, so \(Self.adviceToFinish(in: directory))."
  }

  // MARK: Finishing

  /// The advice of `borealis check` for a cluster or a service that only waits for the end of its upgrade.
  package static func adviceToFinish(in directory: String) -> String {
    "when you no longer need to roll back, run `borealis upgrade finish \(ShellWord.quoted(directory))`"
  }
  /// Raises the format level to the highest one of this release, and returns a summary.
  package static func finish(in directory: String, file: ClusterFile) throws -> String {
    try refuseObsoleteProcesses(in: directory)
    guard file.nodes != nil else {
      let client: ControlClient = try ControlClient(directory: directory)
      var release: String?
      try client.ask(ControlRequest(.status), within: 60) {
        if case .status(let status) = $0 { release = status.release }
      }
      guard release == ProcessStatus.currentRelease else {
        throw ControlError("the cluster runs another release than the installed one; restart it, and try again")
      }
      _ = try client.perform(SecurityOperation.raiseFormatLevel)
      return "The cluster runs at format level \(FormatLevel.supported). Earlier releases can no longer open it."
    }
    let (check, level) = (try MaintenanceCheck(observing: directory), FormatLevel.supported)
    let older = (check.status.processes ?? []).filter { $0.highestFormatLevel < level }
    var obstacles = check.outages(besides: nil) + older.map { "\($0.title) runs release \($0.release)" }
    if let holder = try MaintenanceLock(file, in: directory)?.holder() { obstacles.append(holder.description) }
    let wasFinished = (check.status.formatLevel ?? FormatLevel.first) >= level
    guard !wasFinished else { return "The cluster already runs at format level \(check.status.formatLevel ?? level)." }
    guard obstacles.isEmpty else {
      throw ControlError(
        "the upgrade cannot be finished: \(obstacles.joined(separator: "; ")). Start and upgrade all machines and "
          + "applications first")
    }
    try FormatLevel.raise(
      cluster: file.identifier, nodes: Set(check.status.nodes.compactMap(\.address)).sorted(),
      security: file.security(in: directory))
    return "The cluster runs at format level \(level). Releases that do not support this level can no longer join it."
  }
}
