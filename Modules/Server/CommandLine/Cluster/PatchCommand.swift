import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisParsing
import BorealisService

/// `borealis patch`.
struct PatchCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "patch", abstract: "Apply a new minor version or pending parameters by restarting the servers.",
    discussion: """
      Install the new server package on all machines first. The command tries the change on a temporary reader of \
      each host, and stops there if that fails. It then restarts the servers, in a global database Region by Region \
      with the primary last. Clients of the proxy wait and stay connected; direct connections are closed.

      Example:
        borealis patch /srv/shop
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Option(
    help: ArgumentHelp(
      "How long to wait for a moment without long transactions; 0 rolls them back instead.", valueName: "duration"))
  var patience = "60s"
  @Flag(help: "Restart the servers even if nothing is pending.") var force = false

  func run() throws {
    guard let duration = DurationParser.duration(patience, defaultUnit: .seconds(1)), duration <= .days(1) else {
      throw ValidationError(
        "invalid value '\(patience)' for --patience: specify a duration of up to a day, such as 5min")
    }
    let operation = EngineOperation.patch(
      isForced: force, transactionWaitSeconds: Int((duration / .seconds(1)).rounded(.up)))
    try ClusterFile.existing(in: directory).require(.patches)
    let done = try ControlClient(directory: directory).perform(operation) { printToStderr(printable($0)) }["done"] ?? ""
    guard !done.isEmpty else { return print("No running server has an older version or a pending change.") }
    for line in done.split(separator: "\n") { print(printable(String(line))) }
  }
}
