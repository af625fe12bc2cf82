import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService

/// A change of one setting, and the option that has requested it.
struct Assignment: ExpressibleByArgument {
  let name: String
  let text: String
  var option: String?

  init?(argument: String) {
    guard let sign = argument.firstIndex(of: "="), sign > argument.startIndex else { return nil }
    name = String(argument[..<sign])
    text = String(argument[sign...].dropFirst())
  }
  /// Describes the value of an option, or returns nil if the option was not specified.
  init?(_ name: String, _ value: (some CustomStringConvertible)?, from option: String) {
    guard let value else { return nil }
    self.name = name
    self.option = option
    text = value.description
  }
}

/// The option for the settings that have no option of their own.
struct SetOption: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Change any setting that `borealis set` lists, such as balancing=least-connections. You can repeat this option.",
      valueName: "name=value"))
  var set: [Assignment] = []
}

extension ClusterFile {
  /// Makes the changes that options request, or refuses them; blocks.
  mutating func apply(_ assignments: [Assignment?], in directory: String) throws {
    let old = self
    var refusals: [String] = []
    for case let change? in assignments {
      do { try assign(change.name, change.text, option: change.option) } catch { refusals.append("\(error)") }
    }
    guard refusals.isEmpty else { throw ControlError(refusals.joined(separator: ". Also ")) }
    try checkChange(from: old, in: directory)
    if let note = noteOnBackupEndpoint { printToStderr(note) }
  }
}

/// `borealis set`.
struct SetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "List or change the settings of a cluster.",
    discussion: """
      Without changes, the command lists all settings and says when each one applies. Otherwise it makes all the \
      changes or none, sends them to the other hosts and Regions that share them, and says which ones wait for a \
      restart. NAME.MEMBER changes one member of a setting, and the value "default" resets a setting or a member.

      Examples:
        borealis set /srv/shop
        borealis set /srv/shop backupDays=7 storageTier=io-optimized 'readerScaling=1-8 cpu 0.6'
        borealis set /srv/shop parameters.work_mem=64MB healthChecks.failuresMax=5 allow=default
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: ArgumentHelp("The new values.", valueName: "name=value")) var changes: [Assignment] = []

  func run() throws {
    guard !changes.isEmpty else {
      let rows = try ClusterFile.existing(in: directory).listing.map {
        [$0.name, $0.applies, $0.value.count > 70 ? "see cluster.json" : $0.value].map(printable)
      }
      return print(table(["setting", "change", "value"], rows).joined(separator: "\n"))
    }
    try ControlClient.checkIsNotManaged(directory, insteadUse: "modify-db-cluster")
    let change = try SettingsChange(in: directory, assigning: changes.map { ($0.name, $0.text) })
    let isRunning = ControlClient.isRunning(directory)
    let isHost = try ClusterFile.existing(in: directory).host != nil
    for name in (change.applied + change.pendingRestart).sorted() {
      let setting = try ClusterSetting.named(name)
      let restart = setting.effect == .live ? "waits for `borealis patch`" : "waits for a restart of the process"
      let state = !isRunning ? "applies at the next start" : change.applied.contains(name) ? "is applied" : restart
      let scope = !isHost ? "" : [.host, .file].contains(setting.scope) ? " on this host" : "; all hosts share it"
      print(printable("\(name) \(state)\(scope)."))
    }
    if change.applied.isEmpty, change.pendingRestart.isEmpty { print("The cluster already has these values.") }
    guard isRunning else { return }
    try ControlClient(directory: directory).ask(ControlRequest(.status)) { reply in
      guard case .status(let status) = reply else { return }
      for problem in status.hostTroubles ?? [] { printToStderr("warning: \(printable(problem))") }
    }
  }
}
