import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisParsing
import BorealisSystem
import Foundation
import Synchronization

/// Prints the slow steps and the problems of a start, then how to connect, and then the events of the cluster.
final class TerminalReport: Sendable {
  /// How long a step of the start must last to be printed, and the interval at which it is then repeated, in ms.
  private static let (firstDelay, laterDelay): (UInt64, UInt64) = (1500, 15_000)

  private let directory: String
  /// When the cluster began to run, in nanoseconds since 1970.
  private let runningSince = Mutex<UInt64?>(nil)
  private let tasks = Mutex<(steps: Task<Void, Never>, events: Task<Void, Never>)?>(nil)

  init(_ directory: String) { self.directory = directory }

  /// Adjusts a process whose only job is to run the cluster.
  func prepareProcess() {
    // When this process is root, the database servers run as another user, who must be able to enter the directories
    // that this process creates. Secrets stay private, because they are created with stricter permissions.
    if geteuid() == 0 { umask(0o022) }
    MemoryScore.protect()
    ResourceGroup.acceptDelegation()
  }
  func observe(_ start: ClusterStart) {
    let steps = Task {
      var printed = (step: "", next: Self.firstDelay)
      while (try? await Task.sleep(for: .milliseconds(200))) != nil {
        let step = start.step
        if step != printed.step { printed.next = Self.firstDelay }
        guard start.stepMilliseconds >= printed.next else { continue }
        printed = (step, start.stepMilliseconds + Self.laterDelay)
        LineWriter.output.add("starting, \(start.milliseconds / 1000) s so far: \(step)")
      }
    }
    let events = Task { [self, stream = start.events] in
      for await event in stream where isPrinted(event) { LineWriter.output.add(line(event)) }
    }
    // A standby cluster starts a second time if it is promoted during its start.
    tasks.withLock { exchange(&$0, with: (steps, events)) }?.steps.cancel()
  }
  private func isPrinted(_ event: ClusterEvent) -> Bool {
    if event.level != .info { return true }
    if case .volume = event.kind { return false }
    if event.type == .standbyCopied { return true }
    return runningSince.withLock { since in since.map { event.time >= $0 } ?? false }
  }
  func startWasCanceled() {
    LineWriter.output.add(
      "Startup was canceled. Run `borealis up \(ShellWord.quoted(directory))` to start the cluster again.")
  }
  func started(_ status: ClusterStatus, _ file: ClusterFile, _ engine: ServerEngine?, nameServer: EngineAddress?) async
  {
    let steps = tasks.withLock { $0?.steps }
    steps?.cancel()
    await steps?.value
    let help = engine.map { connections(status, $0, nameServer) } ?? ""
    LineWriter.output.add(status.picture + "\n" + advice(file) + greeting(help, file))
    runningSince.withLock { $0 = SystemClock.wallClock }
  }
  /// Waits until the last event has been printed.
  func finish() async {
    let tasks = tasks.withLock { $0 }
    tasks?.steps.cancel()
    await tasks?.events.value
    await LineWriter.output.finish(milliseconds: 10_000)
    await LineWriter.errors.finish()
  }

  /// Returns the commands that connect a client to the endpoints, or an empty text for a managed cluster.
  ///
  /// Commands for the instances are included unless other hosts have endpoints too or the setting `listen` is used.
  private func connections(_ status: ClusterStatus, _ engine: ServerEngine, _ nameServer: EngineAddress?) -> String {
    guard engine.network == nil else { return "" }
    let hasSeveral = status.endpoints.contains { $0.addresses != nil }
    var lines = status.endpoints.compactMap { endpoint in
      EngineAddress(reported: endpoint.address).map { address in
        let all = endpoint.addresses == nil ? nil : endpoint.connectionString
        return "endpoint \(endpoint.name):\n  \(engine.adapter.command(engine, address, connectionString: all))\n"
      }
    }
    for instance in status.instances where !hasSeveral && engine.listenNames.isEmpty {
      guard let address = EngineAddress(reported: instance.address) else { continue }
      lines.append("instance \(instance.identifier):\n  \(engine.command(address))\n")
    }
    if let nameServer, !hasSeveral {
      lines.append("DNS names: dig @\(nameServer.host) -p \(nameServer.port) \(engine.cluster).cluster.local\n")
    }
    return "Connect with any \(engine.kind.title) client:\n" + lines.joined()
  }
  private func advice(_ file: ClusterFile) -> String {
    let backup =
      file.host == nil
      ? "The backup is in the cluster directory and would be lost with it; use `--backup-to` to store it elsewhere."
      : "Each host backs up to its own directory while it runs the writer; for a single backup, use the same "
        + "`--backup-to s3://…` on all hosts."
    let takeover = file.storage.map {
      "If this machine fails, run `borealis up DIRECTORY --storage \($0)` on another one to take over."
    }
    return [takeover, file.backupTo == nil ? backup : nil, adviceOnCopies(file)].compactMap { $0.map { "  \($0)\n" } }
      .joined()
  }
  /// Returns advice if the volume has several copies and all are on one disk.
  ///
  /// The device of each node's log is checked, because a node's folder may be a link to another disk.
  private func adviceOnCopies(_ file: ClusterFile) -> String? {
    guard let copies = BuiltInPolicies.named(file.replication)?.copies, copies > 1 else { return nil }
    func folders(in path: String, _ prefix: String) -> [String] {
      Files.names(in: path).filter { $0.hasPrefix(prefix) }.map { path + "/" + $0 }
    }
    let nodes = folders(in: directory, "zone-").flatMap { folders(in: $0, "node-") }
    let devices = nodes.compactMap { Files.device(of: $0 + "/log") }
    guard devices.count >= copies, Set(devices).count == 1 else { return nil }
    return "All \(copies) copies are on one disk, which receives each write \(copies) times; "
      + "consider `--replication single` for a single disk."
  }
  private func greeting(_ help: String, _ file: ClusterFile) -> String {
    let (word, isRegion) = (ShellWord.quoted(directory), file.region != nil)
    var lines = [
      ("sql --cluster \(word)", "run SQL on the writer"),
      ("sql --cluster \(word) --endpoint reader", "run SQL on a reader"),
      ("status \(word)", "show the status"), ("add-reader \(word)", "add a reader"),
      isRegion
        ? ("global status \(word)", "show the status of the Regions")
        : ("chaos \(word) kill-writer", "test a failover"),
    ]
    if file.standbyOf != nil {
      lines = [
        ("sql --cluster \(word)", "run a query"), ("status \(word)", "show the status and the lag"),
        ("clone \(word) DIRECTORY", "create a writable copy"), ("promote \(word)", "take over from the stopped source"),
      ]
    }
    let width = lines.map(\.0.count).max() ?? 0
    let shown = lines.map { "  borealis \($0.padding(toLength: width, withPad: " ", startingAt: 0))    \($1)" }
    return "\nThe cluster runs. \(help)In another terminal:\n\(shown.joined(separator: "\n"))\nCtrl-C stops it.\n"
  }
}

/// One line of an event, with its time.
package func line(_ event: ClusterEvent) -> String {
  line(time: event.time, level: event.level.rawValue, text: event.description)
}
package func line(time: UInt64, level: String, text: String, host: String? = nil) -> String {
  // The time is local, because that is how commands read a time without an offset.
  let seconds = Int(time / 1_000_000_000)
  let local = TimestampFormatter.dateAndTime(seconds, offset: TimeZoneRules.local.offset(seconds).seconds)
  let clock = String(local.suffix(8)) + String(format: ".%03d", Int(time / 1_000_000 % 1000))
  return "\(clock)  \(host.map { "[\(printable($0))] " } ?? "")\(level == "info" ? "" : level + ": ")\(printable(text))"
}
