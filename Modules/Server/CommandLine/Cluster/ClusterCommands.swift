import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMount
import BorealisService
import Foundation

/// `borealis status`.
struct StatusCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show a running cluster: instances, roles, loads, copies, lag, epochs.")
  @Argument(help: "The cluster's directory.") var directory: String
  @Flag(help: "As one object of JSON.") var json = false
  @Flag(help: "Again and again, until Ctrl-C.") var watch = false

  func run() throws {
    let client = try ControlClient(directory: directory)
    repeat {
      try client.ask(ControlRequest(.status), within: 2 * ControlClient.patience) { reply in
        guard case .status(let status) = reply else { return }
        if json {
          let encoder = JSONEncoder()
          encoder.outputFormatting = [.sortedKeys]
          if let data = try? encoder.encode(status) { print(String(decoding: data, as: UTF8.self)) }
        } else {
          if watch, isatty(1) == 1 { print("\u{1B}[2J\u{1B}[H", terminator: "") }
          print(status.picture)
        }
      }
      fflush(nil)
      if watch { Thread.sleep(forTimeInterval: 1) }
    } while watch
  }
}

/// `borealis events`.
struct EventsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "events", abstract: "Show what has happened in a running cluster.")
  @Argument(help: "The cluster's directory.") var directory: String
  @Flag(help: "And what happens from now on, until Ctrl-C.") var follow = false

  func run() throws {
    let client = try ControlClient(directory: directory, duringStart: true)
    try client.ask(ControlRequest("events", ["follow": follow ? "yes" : "no"])) { reply in
      guard case .event(let time, let level, let text) = reply else { return }
      print(line(time: time, level: level, text: text))
      fflush(nil)
    }
  }
}

/// `borealis add-reader`.
struct AddReaderCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "add-reader", abstract: "Add a reader to a running cluster; nothing is copied.")
  @Argument(help: "The cluster's directory.") var directory: String
  @Option(help: "Its name.") var name: String?
  @Option(name: .customLong("class"), help: "Its class, or a range: 'serverless 0.5-16'.") var size = InstanceClass
    .localSmall.name
  @Option(help: "Its promotion tier, 0 (first) to 15 (last).") var tier = PromotionTier.standard.value
  @Option(help: "Its zone.") var zone: String?

  func run() throws {
    let client = try ControlClient(directory: directory)
    let start = ContinuousClock.now
    let added = try client.change(.addReader(name: name, size: size, tier: tier, zone: zone))
    print("\(added) takes connections after \(Int((ContinuousClock.now - start) / .milliseconds(1))) ms")
  }
}

/// `borealis remove`.
struct RemoveInstanceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "remove", abstract: "Remove an instance from a running cluster; of the writer, after a failover.")
  @Argument(help: "The cluster's directory.") var directory: String
  @Argument(help: "The instance.") var instance: String

  func run() throws {
    let client = try ControlClient(directory: directory)
    print("\(try client.change(.removeInstance(instance))) was removed")
  }
}

/// `borealis modify`.
struct ModifyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "modify", abstract: "Change the class or the promotion tier of an instance of a running cluster.")
  @Argument(help: "The cluster's directory.") var directory: String
  @Argument(help: "The instance.") var instance: String
  @Option(name: .customLong("class"), help: "Its new class, or a range: 'serverless 0.5-16'.") var size: String?
  @Option(help: "Its new tier, 0 (promoted first) to 15 (last).") var tier: Int?

  func validate() throws {
    if size == nil, tier == nil { throw ValidationError("give --class, --tier or both") }
  }
  func run() throws {
    let client = try ControlClient(directory: directory)
    print("\(try client.change(.modifyInstance(instance, size: size, tier: tier))) was changed")
  }
}

/// `borealis failover`.
struct FailoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "failover", abstract: "Move the writer of a running cluster to a reader, in good order.")
  @Argument(help: "The cluster's directory.") var directory: String
  @Argument(help: "The reader; without it, the one that a failure would promote.") var instance: String?

  func run() throws {
    let client = try ControlClient(directory: directory)
    try client.change(.failover(to: instance)) { reply in
      if case .failover(let report) = reply { print(report.timeline) }
    }
    try client.ask(ControlRequest(.status)) { reply in
      guard case .status(let status) = reply else { return }
      let readers = status.instances.filter { $0.role == "reader" }
      let late = readers.filter { $0.state != "available" }
      guard !late.isEmpty else { return }
      print("  \(late.count) of \(readers.count) readers do not follow it yet; endpoints lead to each when it does")
    }
  }
}

extension ControlClient {
  /// Has the cluster changed, and tells on standard error what that waits for.
  @discardableResult
  fileprivate func change(
    _ request: ManagementRequest, _ body: (ControlReply) -> Void = { _ in }
  ) throws(ControlError) -> String {
    try ask(ControlRequest(request)) { reply in
      if case .event(_, _, let text) = reply { tell("waiting: \(printable(text))") } else { body(reply) }
    }
  }
}

extension ManagementRequest.Fault: ExpressibleByArgument {}

/// `borealis chaos`.
struct ChaosCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "chaos", abstract: "Break a part of a running cluster, and see what it does.",
    discussion: """
      kill-writer           end the writer as kill -9 would
      kill-during-commit    the same, in the middle of its next commit
      kill INSTANCE         end an instance
      isolate INSTANCE      cut an instance off from the cluster's checks: it goes on running
      kill-node NODE        end a storage node (n0)
      start-node NODE       start it again
      zone-down ZONE        take a zone away: its storage nodes and its instances
      zone-up ZONE          give it back
      """)
  @Argument(help: "The cluster's directory.") var directory: String
  @Argument(help: "What to do.") var fault: ManagementRequest.Fault
  @Argument(help: "To what: an instance, a storage node (n0) or a zone (a).") var target: String?

  func run() throws {
    let client = try ControlClient(directory: directory)
    let done = try client.ask(ControlRequest(.fault(fault, target: target)))
    print(
      "\(fault.rawValue) \(done): done; `borealis events \(ShellWord.quoted(directory))` tells what the cluster did")
  }
}

/// `borealis down`.
struct DownCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "down", abstract: "Stop a running cluster, or clear up after one that was killed.")
  @Argument(help: "The cluster's directory.") var directory: String

  func run() throws {
    let client: ControlClient
    do throws(ControlError) { client = try ControlClient(directory: directory, duringStart: true) } catch {
      guard error.reason == .killed else { throw error }
      return try clearUp()
    }
    try client.ask(ControlRequest(.stop), within: ControlClient.patience)
    guard client.waitForEnd(seconds: 60) else {
      throw ControlError(
        "the cluster in \(directory) was told to stop, and still runs after a minute: look at what its `borealis up` "
          + "says, or end that process; what was acknowledged is safe")
    }
    print("the cluster in \(directory) was stopped")
  }
  /// Nobody runs it, and its process had no time to.
  private func clearUp() throws {
    guard let lease = try ClusterLease.take(directory) else {
      throw ControlError(
        "the cluster in \(directory) is being started again; `borealis status \(ShellWord.quoted(directory))` shows it")
    }
    let mounts = FUSEMounter.removeDeadMounts(below: directory)
    for error in mounts.failures { tell("warning: \(error)") }
    lease.clear()
    let count = mounts.removed.count
    print(
      "the cluster in \(directory) did not run any more: its process had been killed"
        + (count == 0
          ? "" : "; \(count) mount\(count == 1 ? "" : "s") that it had left \(count == 1 ? "was" : "were") taken away"))
  }
}
