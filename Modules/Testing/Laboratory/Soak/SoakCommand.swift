import ArgumentParser
import BorealisControl
import BorealisDemo
import Foundation

/// `borealis soak`.
struct SoakCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "soak", abstract: "Inject faults into a PostgreSQL cluster under load, and verify every commit.",
    discussion: """
      Some clients transfer money between accounts through the cluster endpoint, while others read the total \
      through the reader endpoint. Every 10 to 20 seconds, the writer, a reader, a storage node or a zone fails, or \
      a reader is added or removed. The test verifies that every acknowledged transfer is present, that the totals \
      are correct, that memory and disk usage do not grow, and that pg_amcheck finds no corruption. Ctrl-C ends the \
      test early and still produces the report. The exit code is 1 if a problem was found.

      Example:
        borealis soak --minutes 10 --report .
      """)

  @Option(help: "The duration of the test, in minutes.") var minutes = 60.0
  @Option(help: "The number of clients that write.") var clients = 8
  @Option(help: "The number of accounts. Each takes about 150 bytes.") var accounts = 200_000
  @Option(help: "The random seed that determines the faults and their times.") var seed: UInt64 = 1
  @Option(help: "The directory in which to create temporary files, which are removed afterwards.") var directory =
    "/tmp"
  @Option(help: ArgumentHelp("The directory in which to write the report, Soak.md and Soak.svg.", valueName: "dir"))
  var report: String?

  func validate() throws {
    guard minutes > 0, clients > 0, accounts > 1 else {
      throw ValidationError("--minutes and --clients must be greater than 0, and --accounts greater than 1")
    }
  }
  func run() throws {
    let path = try makeWorkDirectory(in: directory, "borealis-soak")
    // This removes the empty directory that would otherwise remain if the cluster was never started.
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
