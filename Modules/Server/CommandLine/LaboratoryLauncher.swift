import ArgumentParser
import BorealisService
import BorealisSystem
import Foundation

/// Runs the commands that `borealis-lab` implements, by replacing this process with that program.
enum LaboratoryLauncher {
  /// Placeholders that list the commands in the help text and in shell completions.
  static let commands: [any ParsableCommand.Type] = [
    Demo.self, VolumeDemo.self, Simulate.self, Bench.self, Crash.self, Soak.self,
  ]
  /// The hidden command with which benchmarks start their helper processes.
  private static let childCommand = "child"

  /// Replaces this process with `borealis-lab` if `arguments` name one of its commands, and otherwise returns.
  static func executeIfRequested(_ arguments: [String]) {
    let name = arguments.first == "help" ? arguments.dropFirst().first : arguments.first
    guard let name, name == childCommand || commands.contains(where: { $0.configuration.commandName == name }) else {
      return
    }
    let path = SystemInfo.sibling(named: "borealis-lab")
    // Unblock all signals. The threads of Swift's concurrency runtime block most of them, and the new program would
    // inherit this thread's signal mask.
    var noSignals = sigset_t()
    sigemptyset(&noSignals)
    pthread_sigmask(SIG_SETMASK, &noSignals, nil)
    execv(path, ([path] + arguments).map { strdup($0) } + [nil])
    let reason = String(cString: strerror(errno))
    printToStderr(
      """
      Error: 'borealis \(name)' needs the program \(path), which cannot be started: \(reason). Build it with \
      'make tool' or 'swift build --product borealis-lab', or install it in the same directory as borealis.
      """)
    exit(EXIT_FAILURE)
  }

  private struct Demo: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "demo", abstract: "Watch a cluster run SQL while it loses a storage node, a zone and its writer.")
  }
  private struct VolumeDemo: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "demo-volume", abstract: "Watch a volume lose a zone and one more node under load, and recover.")
  }
  private struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "sim", abstract: "Run the deterministic simulator, which injects faults and checks invariants.")
  }
  private struct Bench: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "bench", abstract: "Run benchmarks on this machine and compare each result with a baseline.")
  }
  private struct Crash: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "crash", abstract: "Kill a writing process repeatedly with SIGKILL, and verify its data each time.")
  }
  private struct Soak: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "soak", abstract: "Inject faults into a PostgreSQL cluster under load, and verify every commit.")
  }
}
