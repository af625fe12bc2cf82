import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisLifecycle
import BorealisParsing
import BorealisService
import BorealisSystem
import Foundation

/// `borealis maintenance`.
struct MaintenanceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "maintenance", abstract: "Check whether this machine may be taken down now.",
    discussion: """
      The exit code is 0 if the cluster keeps working without the machine, 1 if it would not, and 2 if the cluster \
      could not be asked. The output gives the reasons.

      Use --reserve in automated jobs. Without it, two machines that ask at the same moment both get the exit code 0.

      Examples:
        borealis maintenance /var/lib/borealis/orders
        borealis maintenance /var/lib/borealis/orders --wait 1h --reserve 5m && systemctl reboot
      """)
  @Argument(help: "The directory of a running service, host or Region.") var directory: String
  @Option(help: ArgumentHelp("Ask for another machine, by its name or address.", valueName: "name"))
  var machine: String?
  @Option(help: ArgumentHelp("Wait up to this long until the machine may be taken down.", valueName: "duration"))
  var wait: String?
  @Option(
    help: ArgumentHelp(
      "If the machine may be taken down, refuse the same to all other machines for this long.", valueName: "duration"))
  var reserve: String?
  @Flag(help: "End the machine's reservation, or give up the lock of its unfinished upgrade.") var release = false

  func validate() throws {
    if release, wait != nil || reserve != nil {
      throw ValidationError("--release cannot be combined with --wait or --reserve")
    }
    _ = (try span(wait, "wait"), try span(reserve, "reserve"))
  }
  func run() throws {
    let (waiting, reservation) = (ProgressWait(timeout: try span(wait, "wait") ?? .zero), try span(reserve, "reserve"))
    var (verdict, isKnown) = ("", false)
    let obstacles: [String]
    do throws(ControlError) {
      let group: MachineGroup? = try machineGroup(in: directory)
      guard group != nil || reservation == nil && !release && machine == nil else {
        throw ControlError("--machine, --reserve and --release need a host of a multi-host cluster, or a service")
      }
      if release, let group { return try end(group) }
      obstacles = try waiting.until { () throws(ControlError) in
        do throws(ControlError) {
          let found: Answer =
            if let group { try ask(group, reservation) } else { ask(try MaintenanceCheck(observing: directory)) }
          (verdict, isKnown) = (found.verdict, true)
          return found.obstacles
        } catch {
          isKnown = false
          return [error.description]
        }
      }
    } catch {
      printToStderr("Error: \(printable(error.description))")
      throw ExitCode(2)
    }
    guard !obstacles.isEmpty else { return print(printable(verdict)) }
    print(isKnown ? "The machine must not be taken down now:" : "The cluster could not be checked:")
    for obstacle in obstacles { print("  \(printable(obstacle))") }
    throw ExitCode(isKnown ? 1 : 2)
  }

  private typealias Answer = (verdict: String, obstacles: [String])
  /// Decides whether a machine of a multi-host cluster or a service may be taken down.
  ///
  /// With a `reservation`, it also takes the maintenance lock, which lets only one machine go down at a time.
  private func ask(_ group: MachineGroup, _ reservation: Duration?) throws(ControlError)
    -> Answer
  {
    let (check, lock): (MachineGroup.Condition, MaintenanceLock) = (try group.observe(machine), group.lock)
    var obstacles = check.obstacles
    guard obstacles.isEmpty else { return ("", obstacles) }
    var (holder, verdict) = (try lock.holder(), "Machine \(check.machine) may be taken down.")
    if let reservation {
      let wanted = MaintenanceLock.Holder(
        machine: check.machine,
        until: SystemClock.wallClock + min(reservation, .days(365)).wholeMilliseconds * 1_000_000
      )
      holder = try lock.take(wanted)
      // Check again, because another machine may have gone down after `check` was made and before the lock was taken.
      if holder == wanted {
        obstacles = try group.observe(machine).obstacles
        if !obstacles.isEmpty { try lock.release(of: check.machine) }
      }
      verdict += holder?.until.map { " It is reserved until \(utc($0))." } ?? ""
    }
    if let holder, holder.machine != check.machine { obstacles.append(holder.description) }
    if check.runsWriter {
      verdict += " It runs the writer, which moves to another machine when its host is stopped."
    }
    if check.runsLastReader {
      verdict += " It runs the only available reader, so all reads will go to the writer meanwhile."
    }
    return (verdict, obstacles)
  }
  /// Decides whether this machine may be taken down, for a cluster or a Region that runs in a single process.
  private func ask(_ check: MaintenanceCheck) -> Answer {
    guard let global = check.global else { return ("", ["it runs all instances of the cluster"]) }
    guard global.primary != global.region else {
      return ("", ["it runs the primary Region; run `borealis global switchover` first"])
    }
    return (
      "Region \(global.region) may be taken down. Its readers are unavailable meanwhile.",
      check.obstacles(toStoppingRegion: global.region)
    )
  }
  private func end(_ group: MachineGroup) throws(ControlError) {
    var name = machine ?? ""
    // A name that matches the lock's holder is used as it is. Looking it up among the cluster's machines would fail if
    // the holder has left the cluster.
    if try group.lock.holder()?.machine != name { name = try group.observe(machine).machine }
    let remaining = try group.lock.release(of: name)
    print("Machine \(name) does not hold the maintenance lock" + (remaining.map { ", but \($0)." } ?? " any more."))
  }
}

/// `borealis upgrade`.
struct UpgradeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "upgrade", abstract: "Upgrade Borealis without downtime, or PostgreSQL to another major version.",
    discussion: """
      To upgrade Borealis in a service, a multi-host cluster or a global database, install the new package, which restarts \
      nothing, and run `borealis upgrade DIRECTORY` on every machine. You can roll back until you run `borealis \
      upgrade finish DIRECTORY`.

      To upgrade PostgreSQL, install the new version on all machines, and run `borealis upgrade DIRECTORY \
      --engine-version VERSION` once.
      """,
    subcommands: [Apply.self, Finish.self], defaultSubcommand: Apply.self)

  struct Apply: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Restart this machine's services with the installed release, or upgrade the database.",
      discussion: """
        The command waits until the cluster can spare this machine, moves the writer away, restarts the systemd \
        services, and returns when the machine has caught up. You can start it on all machines at once, because they \
        take turns. If it is interrupted, run it again.

        A primary Region waits until all secondary Regions are upgraded, switches over for its restart, and then \
        switches back.

        With --engine-version, the command instead rehearses `pg_upgrade` on a clone, takes a snapshot, and upgrades \
        the database in place. The cluster accepts no connections meanwhile, and the clients of its proxy wait. A \
        backtrack to the snapshot undoes the upgrade.
        """)
    @Argument(help: "The directory of this machine's service, host or Region.") var directory: String
    @Option(help: ArgumentHelp("The maximum total time to wait. Default: 1h.", valueName: "duration"))
    var timeout: String?
    @Option(help: ArgumentHelp("Upgrade PostgreSQL to this major version.", valueName: "version"))
    var engineVersion: Int?
    @Flag(help: "With --engine-version, only rehearse the upgrade on a clone.") var rehearse = false

    func validate() throws {
      if rehearse, engineVersion == nil { throw ValidationError("--rehearse requires --engine-version") }
      if timeout != nil, engineVersion != nil { throw ValidationError("--timeout does not apply to --engine-version") }
    }
    func run() throws {
      if let engineVersion { return try upgradeEngine(to: engineVersion) }
      let timeout = try span(timeout, "timeout") ?? .seconds(3600)
      print(printable(try RollingUpgrade.run(in: directory, of: machineGroup(in: directory), timeout: timeout)))
    }
    private func upgradeEngine(to version: Int) throws {
      let file = try clusterFile(in: directory)
      let upgrade = EngineUpgrade(directory, to: version) { printToStderr(printable($0)) }
      guard !rehearse else {
        return print(
          "The rehearsal has succeeded. The clone was unavailable for \(try upgrade.rehearse().milliseconds) ms.")
      }
      try ControlClient.checkIsNotManaged(directory, insteadUse: "modify-db-cluster")
      let (report, word) = (try upgrade.run(), ShellWord.quoted(directory))
      print("PostgreSQL was upgraded from \(report.from) to \(version), with a downtime of \(report.milliseconds) ms.")
      print("Update extensions with ALTER EXTENSION … UPDATE. To go back, which undoes all later commits:")
      print(
        file.region == nil
          ? "  borealis backtrack \(word) --to snapshot:\(report.snapshot)"
          : "  borealis restore \(word) NEW_DIRECTORY --to snapshot:\(report.snapshot)")
      if let warning = report.warning { printToStderr("warning: \(printable(warning))") }
    }
  }
  struct Finish: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Raise the format level, which enables new features and prevents a rollback.",
      discussion: """
        The command is refused while a machine is unreachable or a process runs an older release. In a service, it \
        applies to all clusters, and a stopped or paused one gets the level at its next start.
        """)
    @Argument(help: "The directory of a running cluster, host or service.") var directory: String

    func run() throws {
      if ServiceCheck.isService(directory) { return print(try UpgradeFinish.run(in: directory)) }
      guard !ControlClient.isManaged(directory) else {
        throw ControlError("the cluster in \(directory) belongs to a service; specify the directory of that service")
      }
      print(try RollingUpgrade.finish(in: directory, file: try clusterFile(in: directory)))
    }
  }
}

private func machineGroup(in directory: String) throws(ControlError) -> MachineGroup? {
  do {
    return try LeaderClient(directory: directory)?.machineGroup()
      ?? MachineGroup(clusterFile(in: directory), in: directory)
  } catch { throw ControlError("\(error)") }
}
private func clusterFile(in directory: String) throws(ControlError) -> ClusterFile {
  guard let file = try ClusterFile.load(from: directory) else {
    throw ControlError("\(directory) holds no cluster that this user can read; check the path")
  }
  return file
}
private func span(_ text: String?, _ option: String) throws -> Duration? {
  guard let text else { return nil }
  guard let span = DurationParser.duration(text, defaultUnit: .seconds(1)), span > .zero else {
    throw ValidationError("invalid value '\(text)' for --\(option): specify a duration above 0, such as 90s or 10min")
  }
  return span
}
