import ArgumentParser
import BorealisControl
import BorealisDemo
import Foundation

/// `borealis soak`.
struct SoakCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "soak", abstract: "Break a PostgreSQL cluster under load for an hour, and check that nothing is lost.",
    discussion: """
      Clients move money between accounts through the cluster endpoint, others read the sum through the reader endpoint, \
      and every ten to twenty seconds something breaks: the writer, a reader, storage nodes, a zone; readers come and go. \
      Each acknowledged transfer is looked for, the sums must be right, memory and disk must not grow, and pg_amcheck has \
      the last word. Ctrl-C ends it earlier, with the report. Exit code 1: something was found.
      """)

  @Option(help: "How long.") var minutes = 60.0
  @Option(help: "Clients that write.") var clients = 8
  @Option(help: "Accounts: about 150 bytes each.") var accounts = 200_000
  @Option(help: "Seed of what breaks, and when.") var seed: UInt64 = 1
  @Option(help: "Where to put the files; a new directory in it is used and removed.") var directory = "/tmp"
  @Option(help: ArgumentHelp("Where to write Soak.md and Soak.svg.", valueName: "dir")) var report: String?

  func validate() throws {
    guard minutes > 0, clients > 0, accounts > 1 else {
      throw ValidationError("--minutes and --clients must be above 0, --accounts above 1")
    }
  }
  func run() throws {
    let path = try makeWorkDirectory(in: directory, "borealis-soak")
    // Where nothing was begun, it is still there, and empty.
    defer { rmdir(path) }
    let settings = Soak.Settings(minutes: minutes, clients: clients, accounts: accounts, seed: seed)
    let result = try wait { try await Soak.run(settings, in: path, interruption: Interruption()) }
    print(result.markdown)
    if let report {
      try result.markdown.write(toFile: report + "/Soak.md", atomically: true, encoding: .utf8)
      try result.picture.write(toFile: report + "/Soak.svg", atomically: true, encoding: .utf8)
    }
    if !result.problems.isEmpty { throw ExitCode(1) }
  }
}
