import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import Foundation

/// `borealis scrub`.
struct ScrubCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "scrub", abstract: "Verify all data on the storage nodes now, and repair what is damaged.",
    discussion: """
      Each node reads its journal, its log and its pages from the disk at up to 100 MiB/s while the cluster keeps \
      running. The small files that a start needs are verified too. A node that finds damage repairs it from its \
      memory or from the other copies, and then reads everything again. The command shows the progress, and \
      exits with 0 only if every node is whole in the end. A node that is a member of no protection group counts only \
      if you name it. If you interrupt the command, the scrub continues.

      Examples:
        borealis scrub /srv/orders
        borealis scrub /srv/orders n0 n3
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: "The storage nodes to verify, such as n0. Default: all.") var nodes: [String] = []

  private static let progressInterval: Duration = .seconds(5)

  func run() throws {
    let client = try ControlClient(directory: directory)
    var results = try client.perform(ScrubOperation.operation(starts: true, nodes: nodes))
    var repairedBefore: [String: UInt64] = [:]
    var failed: [String] = []
    var nextProgress = ContinuousClock.now + .seconds(1)
    while true {
      let showsProgress = ContinuousClock.now >= nextProgress
      if showsProgress { nextProgress = .now + Self.progressInterval }
      var waiting: [String] = []
      for (node, answer) in try ScrubOperation.answers(in: results) {
        switch answer {
        case .failure(let reason):
          print("\(node) was not verified: \(reason)")
          failed.append(node)
        case .report(let report):
          // The count starts again at 0 if the node restarts.
          let total = report.repaired ?? 0
          let before = min(repairedBefore[node] ?? total, total)
          repairedBefore[node] = before
          if report.fastPercent == nil, report.isUnverified != true {
            print("\(node) is whole" + (total > before ? "; damaged blocks repaired: \(total - before)" : ""))
          } else if report.fastPercent == nil, report.unrepairedSeconds != nil {
            let problem = report.unappliedProblem ?? "has damage that could not be repaired; \(ScrubReport.remedy)"
            print("\(node) \(problem)")
            failed.append(node)
          } else {
            if showsProgress { print("\(node): \(report.activity)") }
            waiting.append(node)
          }
        }
      }
      fflush(nil)
      if waiting.isEmpty { break }
      Thread.sleep(forTimeInterval: 0.5)
      results = try client.perform(ScrubOperation.operation(starts: false, nodes: waiting))
    }
    for node in failed.isEmpty || !nodes.isEmpty ? [] : try unusedNodes(client) where failed.contains(node) {
      print("\(node) is ignored, because it is a member of no protection group")
      failed.removeAll { $0 == node }
    }
    guard failed.isEmpty else {
      throw ControlError(
        "these storage nodes are not known to be whole: \(failed.joined(separator: ", ")); see `borealis check`")
    }
  }

  private func unusedNodes(_ client: ControlClient) throws -> [String] {
    var unused: [String] = []
    try client.ask(ControlRequest(.status)) { reply in
      if case .status(let status) = reply { unused = status.nodes.filter(status.isUnused).map(\.identifier) }
    }
    return unused
  }
}
