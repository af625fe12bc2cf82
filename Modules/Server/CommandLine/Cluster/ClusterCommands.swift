import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisLifecycle
import BorealisMount
import BorealisParsing
import BorealisService
import Foundation

/// `borealis status`.
struct StatusCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show the instances, storage nodes, machines and endpoints of a running cluster.",
    discussion: """
      The status also shows for how long the writer was unavailable in the last 30 days. For a cluster on several \
      machines, it shows each etcd member and whether the loss of each machine would be survived.

      Examples:
        borealis status /srv/orders --watch
        borealis status /srv/orders --json
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Flag(help: "Print the status as a JSON object.") var json = false
  @Flag(help: "Refresh the status every second until you press Ctrl-C.") var watch = false

  func run() throws {
    let client = try connect()
    repeat {
      try client.ask(ControlRequest(.status), within: 2 * ControlClient.timeoutSeconds) { reply in
        guard case .status(let status) = reply else { return }
        if json {
          print(JSONText.encode(status, .escapingSlashes))
        } else {
          if watch, isatty(1) == 1 { print("\u{1B}[2J\u{1B}[H", terminator: "") }
          print(status.picture)
          if let pair = try? BlueGreen.Record.load(from: directory) {
            print("\nblue/green: production is \(pair.production), and the standby is \(pair.standby)")
          }
        }
      }
      fflush(nil)
      if watch { Thread.sleep(forTimeInterval: 1) }
    } while watch
  }
  /// Connects to the cluster; for one of a service on several machines, an error names the machine that can answer.
  private func connect() throws(ControlError) -> ControlClient {
    do { return try ControlClient(directory: directory) } catch {
      guard ServicePart(of: directory) == .standIn,
        let service = try? LeaderClient(directory: ServicePart.service(of: directory))?.status(),
        let leader = service.machines.first(where: \.isLeader)?.record
      else { throw error }
      throw ControlError("the leader is machine \(leader.name) (\(leader.address)); \(error)", error.reason)
    }
  }
}

/// `borealis add-reader`.
struct AddReaderCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "add-reader", abstract: "Add a reader (read replica) to a running cluster.",
    discussion: """
      The reader shares the cluster volume, so no data is copied.

      Example:
        borealis add-reader /srv/orders --name reports --class local.medium
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Option(help: "The name of the new instance.") var name: String?
  @Option(
    name: .customLong("class"), help: "The instance class, or a serverless capacity range such as 'serverless 0.5-16'.")
  var size = InstanceClass
    .localSmall.name
  @Option(help: "The promotion tier, from 0 (promoted first) to 15 (promoted last).") var tier = PromotionTier.standard
    .value
  @Option(help: "The zone in which the instance runs.") var zone: String?

  func run() throws {
    let client = try ControlClient(changing: directory, insteadUse: "create-db-instance")
    let start = ContinuousClock.now
    let added = try client.change(.addReader(name: name, size: size, tier: tier, zone: zone))
    print("\(added) takes connections after \(Int((ContinuousClock.now - start) / .milliseconds(1))) ms")
  }
}

/// `borealis remove`.
struct RemoveInstanceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "remove", abstract: "Remove an instance from a running cluster.",
    discussion: """
      If the instance is the writer, the cluster fails over to a reader first.
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: "The name of the instance to remove.") var instance: String

  func run() throws {
    let client = try ControlClient(changing: directory, insteadUse: "delete-db-instance")
    print("\(try client.change(.removeInstance(instance))) was removed")
  }
}

/// `borealis modify`.
struct ModifyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "modify", abstract: "Change the class or promotion tier of an instance in a running cluster.",
    discussion: """
      Example:
        borealis modify /srv/orders demo-2 --class 'serverless 0.5-16' --tier 0
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: "The name of the instance to modify.") var instance: String
  @Option(
    name: .customLong("class"),
    help: "The new instance class, or a serverless capacity range such as 'serverless 0.5-16'.") var size: String?
  @Option(help: "The new promotion tier, from 0 (promoted first) to 15 (promoted last).") var tier: Int?

  func validate() throws {
    if size == nil, tier == nil { throw ValidationError("no change was requested; specify --class, --tier or both") }
  }
  func run() throws {
    let client = try ControlClient(changing: directory, insteadUse: "modify-db-instance")
    print("\(try client.change(.modifyInstance(instance, size: size, tier: tier))) was changed")
    guard size != nil, (try? ClusterFile.load(from: directory))?.engineKind.isServer == true else { return }
    print(
      "Its server's own memory settings and connection limit change with `borealis patch \(ShellWord.quoted(directory))`."
    )
  }
}

/// `borealis reboot`.
struct RebootCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "reboot", abstract: "Restart an instance in its current role, without a failover.")
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: "The name of the instance.") var instance: String

  func run() throws {
    _ = try ControlClient(directory: directory).perform(.reboot(instance)) {
      printToStderr("waiting: \(printable($0))")
    }
    print("\(printable(instance)) was rebooted")
  }
}

/// `borealis failover`.
struct FailoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "failover", abstract: "Promote a reader to writer in a planned failover.",
    discussion: """
      Examples:
        borealis failover /srv/orders
        borealis failover /srv/orders demo-2
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: "The reader to promote. Default: the reader that an automatic failover would choose.") var instance:
    String?

  func run() throws {
    let client = try ControlClient(directory: directory)
    try client.change(.failover(to: instance)) { reply in
      if case .failover(let report) = reply { print(report.timeline) }
    }
    try client.ask(ControlRequest(.status)) { reply in
      guard case .status(let status) = reply else { return }
      let readers = status.instances.filter(\.isReader)
      let late = readers.filter { !$0.isAvailable }
      guard !late.isEmpty else { return }
      print(
        """
          \(late.count) of \(readers.count) readers are not available yet; endpoints route to each one when it \
        follows the new writer
        """)
    }
  }
}

extension ControlClient {
  /// Sends a management request, and prints what the cluster is waiting for to standard error.
  @discardableResult
  fileprivate func change(
    _ request: ManagementRequest, _ body: (ControlReply) -> Void = { _ in }
  ) throws(ControlError) -> String {
    try ask(ControlRequest(request)) { reply in
      if case .event(_, _, let text) = reply { printToStderr("waiting: \(printable(text))") } else { body(reply) }
    }
  }
}

extension ManagementRequest.Fault: ExpressibleByArgument {}

/// `borealis chaos`.
struct ChaosCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "chaos", abstract: "Inject a fault into a running cluster to test its recovery.",
    discussion: """
      The following faults are available:
        kill-writer          Kill the writer, as kill -9 would.
        kill-during-commit   Kill the writer during its next commit (SQLite only).
        kill INSTANCE        Kill an instance.
        isolate INSTANCE     Fail an instance's health checks while it keeps running.
        kill-node NODE       Kill a storage node.
        start-node NODE      Restart a storage node.
        zone-down ZONE       Stop all storage nodes and instances in a zone.
        zone-up ZONE         Restart a zone.

      Examples:
        borealis chaos /tmp/orders kill-writer
        borealis chaos /tmp/orders zone-down c
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: "The fault to inject.") var fault: ManagementRequest.Fault
  @Argument(help: "The target of the fault: an instance, a storage node (such as n0) or a zone (such as a).")
  var target: String?

  func run() throws {
    let client = try ControlClient(directory: directory)
    let done = try client.ask(ControlRequest(.fault(fault, target: target)))
    print(
      "\(fault.rawValue) \(done): done; `borealis events \(ShellWord.quoted(directory))` shows the cluster's response"
    )
  }
}

/// `borealis down`.
struct DownCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "down", abstract: "Stop a running cluster, or clean up after one that was killed.")
  @Argument(help: "The cluster directory.") var directory: String

  func run() throws {
    let client: ControlClient
    do throws(ControlError) { client = try ControlClient(directory: directory, duringStart: true) } catch {
      guard error.reason == .killed else { throw error }
      return try cleanUp()
    }
    try client.ask(ControlRequest(.stop), within: ControlClient.timeoutSeconds)
    try awaitEnd(client)
    print("the cluster in \(directory) was stopped")
    if ControlClient.isManaged(directory) {
      print("`borealis serve` starts it again; use `aws rds stop-db-cluster` to keep it stopped")
    }
  }
  /// Waits for the cluster's process to exit, prints its progress, and throws after one minute.
  ///
  /// The minute starts again whenever the cluster reports that it is waiting for an instance to shut down, because that
  /// shutdown has its own timeout.
  private func awaitEnd(_ client: ControlClient) throws {
    var busyAt = ContinuousClock.now
    while !client.waitForEnd(seconds: 5) {
      let observer = try? ControlClient(directory: directory, duringStart: true)
      let progress = try? observer?.ask(ControlRequest("stop-progress"), within: ControlClient.timeoutSeconds)
      if let progress, !progress.isEmpty {
        printToStderr("stopping: \(printable(progress))")
        if progress.contains("to shut down") { busyAt = .now }
      }
      guard ContinuousClock.now - busyAt >= .seconds(60) else { continue }
      throw ControlError(
        """
        the cluster in \(directory) is still running and has reported no progress for one minute; check the output \
        of `borealis up`, or kill that process (acknowledged commits are safe)
        """)
    }
  }
  /// Cleans up after a cluster whose process exited without doing so.
  private func cleanUp() throws {
    guard let lease = try ClusterLease.take(directory) else {
      throw ControlError(
        """
        cannot clean up: the cluster in \(directory) is being restarted; check it with `borealis status \
        \(ShellWord.quoted(directory))`
        """)
    }
    let mounts = FUSEMounter.removeDeadMounts(below: directory)
    for error in mounts.failures { printToStderr("warning: \(error)") }
    lease.clear()
    let count = mounts.removed.count
    print(
      "the cluster in \(directory) was not running: its process had been killed"
        + (count == 0
          ? "" : "; removed \(count) stale mount\(count == 1 ? "" : "s")"))
  }
}
