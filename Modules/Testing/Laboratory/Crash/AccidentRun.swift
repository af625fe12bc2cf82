import BorealisDemo
import Foundation

/// Runs a fault scenario in a child process, kills it, and verifies all acknowledged commits in a new child.
struct AccidentRun {
  /// The time after which a step counts as stalled; on an idle machine, each takes at most a few seconds.
  private static let stepTimeout = Duration.seconds(180)
  /// The size of the file system that is filled.
  private static let diskBytes = 256 << 20

  private let accident: Accident
  private let work: String
  private let options: [String]
  private let isJSON: Bool
  /// The last transaction of each client that was acknowledged.
  private var acknowledged = [Int](repeating: 0, count: AccidentLoad.clients)
  private var problems: [String] = []

  init(_ accident: Accident, directory: String, changes: Int, lie: String?, isJSON: Bool) throws {
    if accident == .fullDisk, geteuid() != 0 {
      throw BenchError("--accident full-disk mounts a small file system, which requires root; run it as root")
    }
    self.accident = accident
    self.isJSON = isJSON
    work = try makeWorkDirectory(in: directory, "borealis-accident")
    options = ["--changes", String(changes)] + (lie.map { ["--lie", $0] } ?? [])
  }

  /// Runs the scenario, and returns true if no problem was found.
  mutating func run() throws -> Bool {
    let start = ContinuousClock.now
    if accident == .fullDisk { try mountSmallDisk() }
    do {
      defer { if accident == .fullDisk { unmountSmallDisk() } }
      try runPhase(.first, until: "survived")
      if accident == .fullDisk, problems.isEmpty { try startOnFullDisk() }
      if problems.isEmpty { try runPhase(.last, until: "stopped") }
    }
    report(seconds: (ContinuousClock.now - start).seconds)
    if problems.isEmpty { try? FileManager.default.removeItem(atPath: work) }
    return problems.isEmpty
  }

  /// Runs a child until it prints a line that begins with `word`, then kills it and returns that line.
  @discardableResult private mutating func runPhase(_ life: AccidentChild.Phase, until word: String) throws -> String? {
    let child = try ChildOfTool(["accident-child", work, accident.rawValue, life.rawValue] + options)
    defer {
      child.kill()
      while let line = child.readLine(until: .now + .seconds(10)) { take(line) }
    }
    var (step, deadline) = ("launch", ContinuousClock.now + Self.stepTimeout)
    while problems.isEmpty {
      guard let line = child.readLine(until: deadline) else {
        let hasEnded = ContinuousClock.now < deadline
        problems.append("the cluster \(hasEnded ? "exited" : "stalled") at step: \(step)")
        break
      }
      if line.hasPrefix(word) { return line }
      if line.hasPrefix("step ") { (step, deadline) = (String(line.dropFirst(5)), .now + Self.stepTimeout) }
      take(line)
    }
    return nil
  }

  private mutating func take(_ line: String) {
    let words = line.split(separator: " ")
    let numbers = words.dropFirst().compactMap { Int($0) }
    switch words.first {
    case "step": break
    case "acked" where numbers.count == 2: acknowledged[numbers[0]] = max(acknowledged[numbers[0]], numbers[1])
    case "found" where numbers.count == 2:
      guard numbers[1] < acknowledged[numbers[0]] else { break }
      problems.append(
        "client \(numbers[0]): its last transaction is \(numbers[1]), but \(acknowledged[numbers[0]]) was acknowledged")
    default: problems.append(line)
    }
  }

  // MARK: A full disk

  /// Checks that the cluster reports the full disk, either at startup or when its preallocated log space is exhausted.
  ///
  /// The cluster is started twice. The first start uses up the nodes' preallocated log space, so the second has none.
  private mutating func startOnFullDisk() throws {
    let ballast = work + "/ballast"
    for _ in 0..<2 where problems.isEmpty {
      try fill(ballast)
      guard let line = try runPhase(.cramped, until: "hindered") else { break }
      if !isJSON { print("  \(line)") }
      let isNamed = ["no space left", "disk is full"].contains { line.lowercased().contains($0) }
      if !isNamed { problems.append("the cluster did not report the full disk: \(line)") }
    }
    try FileManager.default.removeItem(atPath: ballast)
  }

  private func fill(_ path: String) throws {
    let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    defer { close(descriptor) }
    let zeros = [UInt8](repeating: 0, count: 1 << 20)
    while write(descriptor, zeros, zeros.count) > 0 {}
    guard errno == ENOSPC else {
      throw BenchError("could not fill the disk with \(path): \(String(cString: strerror(errno)))")
    }
  }

  private func mountSmallDisk() throws {
    #if os(Linux)
      if mount("borealis-accident", work, "tmpfs", 0, "size=\(Self.diskBytes),mode=0711") == 0 { return }
    #endif
    let reason = String(cString: strerror(errno))
    rmdir(work)
    throw BenchError("cannot mount a tmpfs on \(work) (\(reason)); --accident full-disk requires permission to mount")
  }
  private func unmountSmallDisk() {
    #if os(Linux)
      umount2(work, Int32(MNT_DETACH))
    #endif
  }

  private func report(seconds: Double) {
    let count = acknowledged.reduce(0, +)
    for problem in problems.prefix(20) { print("PROBLEM \(problem)") }
    if isJSON {
      print(#"{"accident":"\#(accident.rawValue)","acknowledged":\#(count),"problems":\#(problems.count)}"#)
    } else {
      print(
        "\(accident.rawValue), then kill -9: \(count) transactions acknowledged, \(problems.count) problems"
          + note(" in %.0f s", seconds))
    }
    if !problems.isEmpty, accident != .fullDisk { print("the files are kept in \(work)") }
  }
}
