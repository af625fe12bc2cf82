import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisParsing
import BorealisService
import Foundation

/// `borealis global`.
struct GlobalCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "global", abstract: "Show the Regions of a global database, or change its primary Region.",
    discussion: """
      `borealis up DIR --region eu` makes a cluster the primary Region, and `borealis up DIR2 --follow ADDRESS` adds a \
      secondary Region. Every subcommand accepts the directory of any running Region.
      """,
    subcommands: [Status.self, Switchover.self, Failover.self, Detach.self, SetRecoveryPoint.self])

  private static func ask(_ directory: String, _ request: GlobalRequest, json: Bool = false) throws {
    let text = try ControlClient(directory: directory).ask(ControlRequest(.global(request))) { reply in
      switch reply {
      case .reply(.global(let status)): print(json ? JSONText.encode(status, .escapingSlashes) : status.formatted)
      case .reply(.regionChange(let change)):
        print(json ? JSONText.encode(change, .escapingSlashes) : change.description)
      default: break
      }
    }
    if !text.isEmpty { print(text) }
  }

  struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Show the role, replication lag and release of each Region.")
    @Argument(help: "The directory of any running Region.") var directory: String
    @Flag(help: "Print the result as a JSON object.") var json = false

    func run() throws { try ask(directory, .status, json: json) }
  }
  struct Switchover: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Promote a secondary Region to primary without data loss.")
    @Argument(help: "The directory of any running Region.") var directory: String
    @Argument(help: "The new primary. Default: this Region if it is a secondary, otherwise the most up-to-date one.")
    var region: String?
    @Flag(help: "Print the result as a JSON object.") var json = false

    func run() throws { try ask(directory, .switchover(to: region), json: json) }
  }
  struct Failover: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Promote a secondary Region after the primary is lost.",
      discussion: """
        Without --allow-data-loss, the command only reports what would be lost. When the old primary comes back, it saves \
        its unreplicated commits in a snapshot and becomes a secondary.

        Name the primary itself to make it accept writes while it waits for an unreachable secondary, or after it has \
        returned with older data. A secondary with later commits then saves them in a snapshot, and follows it.
        """)
    @Argument(help: "The directory of any running Region.") var directory: String
    @Argument(help: "The new primary. Default: the most up-to-date secondary.") var region: String?
    @Flag(help: "Accept the loss of commits that were not replicated to the new primary.") var allowDataLoss = false
    @Flag(help: "Print the result as a JSON object.") var json = false

    func run() throws { try ask(directory, .failover(to: region, allowsLoss: allowDataLoss), json: json) }
  }
  struct Detach: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Turn a secondary Region into a standalone database, or remove a lost Region.")
    @Argument(help: "The directory of any running Region.") var directory: String
    @Argument(help: "The secondary Region. Default: this Region.") var region: String?

    func run() throws { try ask(directory, .detach(region)) }
  }
  struct SetRecoveryPoint: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "recovery-point",
      abstract: "Set the recovery point objective (RPO). Commits wait while the lag exceeds it.")
    @Argument(help: "The directory of any running Region.") var directory: String
    @Argument(help: "A duration such as 1s, 0.2s or 5min, or none. With 0s, every commit waits for a secondary.")
    var bound: String

    func run() throws {
      let span = PointInTimeParser.span(bound)
      guard span != nil || bound == "none" else {
        throw ValidationError(
          "'\(bound)' is not a valid recovery point; use a duration such as 1s, 0.2s or 5min, or none")
      }
      try ask(directory, .recoveryPoint(milliseconds: span?.wholeMilliseconds))
      print(span == nil ? "Commits do not wait for a secondary." : "A failover loses at most \(bound) of commits.")
    }
  }
}

extension GlobalStatus {
  /// The status as a table for a terminal.
  fileprivate var formatted: String {
    let bound = recoveryPointMilliseconds.map { "\($0) ms" } ?? "none"
    let rows = regions.map { region in
      [
        region.name, region.name == primary ? "primary" : "secondary", region.state.rawValue,
        region.lsn.map(String.init) ?? "",
        region.lagMilliseconds.map { String(format: "%.0f ms", $0) } ?? "",
        region.name == primary ? "" : "\(ByteCount(region.bytesSent))", region.address,
        region.release ?? "", region.highestFormatLevel.map(String.init) ?? "",
      ]
    }
    let waiting = areCommitsWaiting ? ["  commits are waiting for a secondary"] : []
    var lines = [
      "global database \(identifier)   generation \(generation)   recovery point \(bound)   "
        + "format level \(formatLevel ?? FormatLevel.first)   reported by \(region)", "",
    ]
    lines += table(
      ["region", "role", "state", "lsn", "lag", "sent", "address", "release", "highest format level"], rows)
    lines += waiting + regions.compactMap { region in region.trouble.map { "  \(region.name): \($0)" } }
    return lines.joined(separator: "\n")
  }
}
