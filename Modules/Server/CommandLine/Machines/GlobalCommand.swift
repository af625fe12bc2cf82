import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import Foundation

/// `borealis global`.
struct GlobalCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "global", abstract: "Show the Regions of a global database, and move its writer between them.",
    discussion: """
      `borealis up DIR --region eu` makes a cluster a Region, and `borealis up DIR2 --follow ADDRESS` adds another one. \
      All of these commands take the directory of any Region that runs.
      """,
    subcommands: [Status.self, Switchover.self, Failover.self, Detach.self, SetRecoveryPoint.self])

  private static func ask(_ directory: String, _ request: GlobalRequest, json: Bool = false) throws {
    let text = try ControlClient(directory: directory).ask(ControlRequest(.global(request))) { reply in
      switch reply {
      case .reply(.global(let status)): print(json ? encoded(status) : status.picture)
      case .reply(.regionChange(let change)): print(json ? encoded(change) : change.description)
      default: break
      }
    }
    if !text.isEmpty { print(text) }
  }
  private static func encoded(_ value: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys]
    return String(decoding: (try? encoder.encode(value)) ?? Data(), as: UTF8.self)
  }

  struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show the Regions, their roles and their lag.")
    @Argument(help: "A Region's directory.") var directory: String
    @Flag(help: "As one object of JSON.") var json = false

    func run() throws { try ask(directory, .status, json: json) }
  }
  struct Switchover: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Make a secondary the primary; nothing is lost.")
    @Argument(help: "A Region's directory.") var directory: String
    @Argument(help: "The new primary. Default: this Region where it is a secondary, else the most advanced one.")
    var region: String?
    @Flag(help: "As one object of JSON.") var json = false

    func run() throws { try ask(directory, .switchover(to: region), json: json) }
  }
  struct Failover: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a secondary the primary, when the old one is lost.",
      discussion: """
        Without --allow-data-loss it only says what would be lost. The old primary follows when it comes back, and keeps \
        the commits that were lost in a snapshot.
        """)
    @Argument(help: "The directory of a Region that runs.") var directory: String
    @Argument(help: "The new primary. Default: the most advanced secondary.") var region: String?
    @Flag(help: "Go on without the commits that the new primary does not have.") var allowDataLoss = false
    @Flag(help: "As one object of JSON.") var json = false

    func run() throws { try ask(directory, .failover(to: region, allowsLoss: allowDataLoss), json: json) }
  }
  struct Detach: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a secondary a database of its own, or forget one that is gone.")
    @Argument(help: "A Region's directory.") var directory: String
    @Argument(help: "The secondary. Default: this Region.") var region: String?

    func run() throws { try ask(directory, .detach(region)) }
  }
  struct SetRecoveryPoint: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "recovery-point", abstract: "Bound what a failover may lose: commits wait rather than lose more.")
    @Argument(help: "A Region's directory.") var directory: String
    @Argument(help: "The bound, as in 1s, 0.2s or 5min; 0s has each commit wait for a secondary; none.") var bound:
      String

    func run() throws {
      let span = PointInTimeParser.span(bound)
      guard span != nil || bound == "none" else {
        throw ValidationError("'\(bound)' is no bound; give 1s, 0.2s, 5min or none")
      }
      try ask(directory, .recoveryPoint(milliseconds: span?.wholeMilliseconds))
      print(span == nil ? "Commits wait for no secondary." : "A failover loses the commits of \(bound) at most.")
    }
  }
}

extension GlobalStatus {
  /// For a terminal.
  fileprivate var picture: String {
    let bound = recoveryPointMilliseconds.map { "\($0) ms" } ?? "none"
    let rows = regions.map { region in
      [
        region.name, region.name == primary ? "primary" : "secondary", region.state.rawValue,
        region.lsn.map(String.init) ?? "",
        region.lagMilliseconds.map { String(format: "%.0f ms", $0) } ?? "",
        region.name == primary ? "" : "\(ByteCount(region.bytesSent))", region.address,
      ]
    }
    let waiting = areCommitsWaiting ? ["  commits wait for a secondary"] : []
    let lines =
      ["global database \(identifier)   generation \(generation)   recovery point \(bound)   as \(region) sees it", ""]
      + table(["region", "role", "state", "lsn", "lag", "sent", "address"], rows) + waiting
      + regions.compactMap { region in region.trouble.map { "  \(region.name): \($0)" } }
    return lines.joined(separator: "\n")
  }
}
