import ArgumentParser
import BorealisDemo

/// `borealis demo`: runs a cluster on files under load, and injects failures.
struct DemoCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "demo",
    abstract: "Watch a cluster run SQL while it loses a storage node, a zone and its writer.")

  @Option(help: "The directory in which to create temporary files, which are removed afterwards.") var directory =
    "/tmp"
  @Option(help: "The duration of each stage, in seconds.") var act = 2.0

  func run() async throws {
    guard try await ClusterDemo(directory: directory, act: act).run() else { throw ExitCode.failure }
  }
}
