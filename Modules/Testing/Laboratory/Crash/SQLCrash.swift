import ArgumentParser
import Borealis
import BorealisDemo
import BorealisService
import Foundation

/// The parent of the SQL crash harness: starts a child, kills it at a random moment, and compares what the next child
/// finds with what was acknowledged.
struct SQLCrash {
  private struct Counts {
    var withNodesDown = 0
    var wiped = 0
    var replaced = 0
    var seen = 0
  }
  private let times: Int
  private let work: String
  private let seed: UInt64
  private let life: UInt64
  /// The name of a planted bug to enable in the child.
  private let lie: String?
  private let isJSON: Bool
  private var generator: DeterministicGenerator
  private var history = SQLCrashHistory(clients: SQLCrashChild.clients)
  private var problems: [String] = []
  private var counts = Counts()
  /// The nodes whose disks were deleted, of which at most one is still a group member.
  private var wiped: [Int] = []
  private var members: [Int] = []

  init(times: Int, directory: String, seed: UInt64, life: UInt64, lie: String?, isJSON: Bool) throws {
    self.times = times
    work = try makeWorkDirectory(in: directory, "borealis-crash-sql")
    self.seed = seed
    self.life = life
    self.lie = lie
    self.isJSON = isJSON
    generator = DeterministicGenerator(seed: seed)
  }

  mutating func run() throws {
    let start = ContinuousClock.now
    for time in 1...(times + 1) {
      if time > 1, time <= times, time % max(2, times / 4) == 0 { try loseDisk() }
      try round(time, isLast: time == times + 1)
      if !problems.isEmpty { break }
      if time % 20 == 0, !isJSON {
        print("  \(time) crashes, \(history.acknowledged) transactions acknowledged, none lost")
        fflush(nil)
      }
    }
    try report(seconds: (ContinuousClock.now - start).seconds)
  }

  /// Deletes a node's directory, so that the spare in its zone replaces the node in the following rounds.
  ///
  /// It does nothing if an earlier lost node has not been replaced yet, or if no spare is left.
  private mutating func loseDisk() throws {
    let isSettled = wiped.allSatisfy { !members.contains($0) }
    guard isSettled, let node = (0..<3).map({ $0 * 3 + wiped.count % 3 }).first(where: { members.contains($0) }),
      wiped.count < SQLCrashChild.spares
    else { return }
    try FileManager.default.removeItem(atPath: "\(work)/zone-\(ZoneID(UInt8(node % 3)))/node-\(node)")
    wiped.append(node)
    counts.wiped += 1
  }

  private struct FaultPlan {
    /// The nodes that are down when the child starts.
    var down: [Int] = []
    /// The nodes that stop while transactions are in progress.
    var later: [Int] = []
    /// The time from the opening of the databases until the child is killed, in microseconds.
    var life: UInt64
  }
  /// Chooses the faults of a round, which is the run of one child.
  ///
  /// At most two of the six copies are down or lost when the child starts, so that it has a write quorum to open the
  /// volume. More copies may fail afterwards.
  private mutating func draw() -> FaultPlan {
    var plan = FaultPlan(life: generator.below(life * 1000))
    let missing = wiped.count { members.contains($0) }
    var nodes = Array(0..<(6 + SQLCrashChild.spares)).filter { !wiped.contains($0) }
    for i in stride(from: nodes.count - 1, to: 0, by: -1) { nodes.swapAt(i, generator.index(i + 1)) }
    switch generator.below(6) {
    case 0, 1: plan.down = Array(nodes.prefix(generator.index(3 - missing)))
    case 2 where missing == 0:
      let zone = generator.index(3)
      plan.down = Array(members.filter { $0 % 3 == zone }.prefix(2))
    case 3: plan.later = Array(nodes.prefix(1 + generator.index(4)))
    case 4:
      let zone = generator.index(3)
      plan.later = nodes.filter { $0 % 3 == zone }
    default: break
    }
    // A longer round without other faults lets the repair finish.
    if missing > 0, generator.chance(1, in: 2) {
      plan.down = []
      plan.later = []
      plan.life += 300_000
    }
    return plan
  }

  private mutating func round(_ time: Int, isLast: Bool) throws {
    let plan = isLast ? FaultPlan(life: 0) : draw()
    if !plan.down.isEmpty || !plan.later.isEmpty { counts.withNodesDown += 1 }
    var arguments = ["sql-crash-child", work, "--seed", String(generator.next())]
    arguments += ["--down", plan.down.map(String.init).joined(separator: ",")]
    if !plan.later.isEmpty {
      arguments += ["--later", plan.later.map(String.init).joined(separator: ",")]
      arguments += ["--later-after", String(generator.below(plan.life / 1000 + 1))]
    }
    if let lie { arguments += ["--lie", lie] }
    if isLast { arguments.append("--verify") }
    let child = try ChildOfTool(arguments)
    var isOpened = false
    while !isOpened, let line = child.readLine() { isOpened = take(line, time) }
    if !isOpened { problems.append("run \(time): the databases did not open (nodes down: \(plan.down))") }
    if isLast {
      _ = child.wait()
    } else {
      if problems.isEmpty { child.listen(microseconds: plan.life) }
      child.kill()
      while let line = child.readLine() { _ = take(line, time) }
    }
  }

  /// Processes a line of the child's output, and returns whether it reports that the databases are open.
  private mutating func take(_ line: String, _ time: Int) -> Bool {
    let words = line.split(separator: " ")
    let numbers = words.dropFirst().compactMap { Int64($0) }
    var problem: String?
    switch words.first {
    case "begin": problem = SQLCrashTransaction(words.dropFirst()).map { history.begins($0) } ?? line
    case "acked" where numbers.count == 2:
      problem = history.acknowledges(client: Int(numbers[0]), number: numbers[1])
    case "seen" where numbers.count == 2:
      counts.seen += 1
      problem = history.acknowledges(client: Int(numbers[0]), number: numbers[1])
    case "found" where numbers.count == 3:
      problem = history.finds(client: Int(numbers[0]), number: numbers[1], weight: numbers[2])
    case "members":
      let before = wiped.count { members.contains($0) }
      members = numbers.map(Int.init)
      if wiped.count(where: { members.contains($0) }) < before { counts.replaced += 1 }
    case "opened": return true
    default: problem = line
    }
    if let problem { problems.append("run \(time): \(problem)") }
    return false
  }

  private func report(seconds: Double) throws {
    for problem in problems.prefix(20) { print("PROBLEM \(problem)") }
    if isJSON {
      print(
        #"{"crashes":\#(times),"acknowledged":\#(history.acknowledged),"foundInDoubt":\#(history.foundInDoubt),"#
          + #""goneInDoubt":\#(history.goneInDoubt),"seen":\#(counts.seen),"withNodesDown":\#(counts.withNodesDown),"#
          + #""disksLost":\#(counts.wiped),"seed":\#(seed),"problems":\#(problems.count)}"#)
    } else {
      print(
        "\(times) times kill -9, \(counts.withNodesDown) with nodes down, \(counts.wiped) disks lost (\(counts.replaced) "
          + "replaced): \(history.acknowledged) transactions acknowledged, \(history.foundInDoubt + history.goneInDoubt) "
          + "in doubt (\(history.foundInDoubt) committed completely), \(problems.count) problems"
          + note(" in %.0f s", seconds))
    }
    guard !problems.isEmpty else {
      try? FileManager.default.removeItem(atPath: work)
      return
    }
    print("the files are kept in \(work); seed \(seed)")
    throw ExitCode.failure
  }
}
