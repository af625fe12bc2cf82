import ArgumentParser
import Borealis
import BorealisDemo
import Foundation

/// `borealis-lab crash`: kills a writing process again and again and checks that nothing acknowledged is lost.
struct CrashCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "crash",
    abstract: "Kill a writing process repeatedly with SIGKILL, and verify its data each time.",
    discussion: """
      By default, the process writes mini-transactions to a volume on files. With --sql, it runs SQL transactions \
      on two databases, and after each crash the command verifies both databases, every acknowledged transaction \
      and the file system.

      With --accident, a complete cluster suffers the given fault under load, and is then killed and restarted \
      once. It must neither stall nor lose an acknowledged commit. The fault full-disk requires root, and \
      hung-server requires PostgreSQL.

      Examples:
        borealis-lab crash --times 50
        borealis-lab crash --sql --times 20
      """)

  @Flag(help: "Run SQL transactions instead of mini-transactions.") var sql = false
  @Option(help: "A fault scenario to run on a cluster. This option can be repeated.") var accident: [Accident] = []
  @Option(help: "The number of times that the hot-page scenario updates its row.") var changes = 4000
  @Option(help: "The number of crashes.") var times = 200
  @Option(help: "The directory in which to create temporary files, which are removed afterwards.") var directory =
    "/tmp"
  @Option(help: "The random seed that determines the crash times and the nodes that are down.") var seed: UInt64 = 1
  @Option(help: "The maximum time that the process runs after recovery, in milliseconds.") var life: UInt64 = 250
  @Flag(help: "Print the result as a JSON object.") var json = false
  @Option(help: ArgumentHelp("Plant a bug: early, half or nodes (--sql), or versions (hot-page).", visibility: .hidden))
  var lie: String?

  func validate() throws {
    if sql, !accident.isEmpty {
      throw ValidationError("--sql and --accident cannot be combined; specify only one of them")
    }
    // The hot-page scenario updates one row `changes` times, and fails if a storage node then applies at least that
    // many records to serve a new reader. A correct node stores a page version only every `changesPerVersion` changes,
    // and applies the records after that version. `changes` must therefore be much larger than that interval, or a
    // correct node could fail the scenario.
    let least = 32 * AccidentChild.changesPerVersion
    if changes < least { throw ValidationError("--changes must be at least \(least)") }
  }

  func run() throws {
    if sql {
      var harness = try SQLCrash(times: times, directory: directory, seed: seed, life: life, lie: lie, isJSON: json)
      return try harness.run()
    }
    if accident.isEmpty { return try killWriters() }
    for one in accident {
      var harness = try AccidentRun(one, directory: directory, changes: changes, lie: lie, isJSON: json)
      guard try harness.run() else { throw ExitCode.failure }
    }
  }

  private func killWriters() throws {
    let work = try makeWorkDirectory(in: directory, "borealis-crash")
    var generator = DeterministicGenerator(seed: seed)
    var acked = [UInt64](repeating: 0, count: CrashWorkload.slots)
    var highest: UInt64 = 0
    var commits = 0
    var withNodesDown = 0
    var problems: [String] = []
    for time in 1...(times + 1) {
      let isLast = time == times + 1
      // Up to two nodes are down from the start. With fewer than two, one more may stop while commits are in progress.
      var nodes = (0..<6).map { $0 }
      for i in stride(from: 5, to: 0, by: -1) { nodes.swapAt(i, generator.index(i + 1)) }
      let down = isLast ? [] : Array(nodes.prefix(generator.index(3)))
      let later = !isLast && down.count < 2 && generator.chance(1, in: 3) ? nodes[5] : -1
      if !down.isEmpty || later >= 0 { withNodesDown += 1 }
      var arguments = ["crash-child", work, "--first", String(highest + 1000), "--later=\(later)"]
      arguments += ["--down", down.map(String.init).joined(separator: ",")]
      if isLast { arguments.append("--verify") }
      let child = try ChildOfTool(arguments)
      var opened = false
      while let line = child.readLine() {
        let words = line.split(separator: " ").map(String.init)
        switch words.first {
        case "found":
          guard words.count == 3, let slot = Int(words[1]), let number = UInt64(words[2]) else { break }
          if number < acked[slot] {
            problems.append("run \(time): slot \(slot) contains \(number), but \(acked[slot]) was acknowledged")
          }
          acked[slot] = max(acked[slot], number)
          highest = max(highest, number)
          continue
        case "opened": opened = true
        case "broken": problems.append("run \(time): \(line)")
        case "failed": problems.append("run \(time): \(line)")
        default: break
        }
        if opened { break }
      }
      if !opened { problems.append("run \(time): the volume did not open (nodes down: \(down))") }
      if !isLast {
        usleep(UInt32(generator.below(life * 1000)))
        child.kill()
        while let line = child.readLine() {
          let words = line.split(separator: " ").map(String.init)
          if words.first == "failed" { problems.append("run \(time): \(line)") }
          guard words.count == 3, words[0] == "acked", let slot = Int(words[1]), let number = UInt64(words[2]) else {
            continue
          }
          acked[slot] = max(acked[slot], number)
          highest = max(highest, number)
          commits += 1
        }
      } else {
        _ = child.wait()
      }
      if !problems.isEmpty { break }
      if time % 20 == 0, !json { print("  \(time) crashes, \(commits) commits acknowledged, none lost") }
    }
    try report(problems, commits: commits, withNodesDown: withNodesDown, work: work)
  }

  private func report(_ problems: [String], commits: Int, withNodesDown: Int, work: String) throws {
    for problem in problems { print("PROBLEM \(problem)") }
    if json {
      print(
        #"{"crashes":\#(times),"acknowledged":\#(commits),"withNodesDown":\#(withNodesDown),"problems":\#(problems.count)}"#
      )
    } else {
      print(
        "\(times) times kill -9, \(withNodesDown) with nodes down: \(commits) commits acknowledged, \(problems.count) problems"
      )
    }
    if problems.isEmpty {
      try? FileManager.default.removeItem(atPath: work)
    } else {
      print("the files are kept in \(work)")
      throw ExitCode.failure
    }
  }
}
