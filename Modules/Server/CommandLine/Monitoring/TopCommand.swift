import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMetrics
import BorealisParsing
import BorealisService
import BorealisSystem
import Foundation

/// `borealis top`.
struct TopCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "top", abstract: "Show the database load by wait event and statement, and where commits spend time.",
    discussion: """
      The load is the average number of active sessions, which a running cluster samples once a second. The history \
      reaches back 7 days and contains no literals. In a terminal, the view is refreshed every second until you press \
      Ctrl-C. The command does not resume a paused cluster.

      Examples:
        borealis top /srv/shop
        borealis top /srv/shop --last 6h --by user --once
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Option(help: ArgumentHelp("The time to summarize.", valueName: "duration")) var last = "1m"
  @Option(help: "The grouping of the second table.") var by = LoadDimension.statement
  @Option(help: ArgumentHelp("Show only this instance.", valueName: "name")) var instance: String?
  @Flag(help: "Print the view once. This is the default if the output is not a terminal.") var once = false

  func run() throws {
    guard let span = DurationParser.duration(last, defaultUnit: .seconds(1)), span >= .seconds(1),
      span <= .seconds(ActivityHistory.retention)
    else { throw ValidationError("invalid value '\(last)' for --last: specify a duration from 1s to 7d") }
    guard let file = try ClusterFile.load(from: directory) else {
      throw ControlError("\(directory) does not contain a cluster; check the path")
    }
    let history = ActivityHistory(ofClusterIn: directory)
    let known = Set(history.instances + file.instances.map(\.identifier)).sorted()
    if let instance, !known.contains(instance) {
      throw ControlError("there is no instance '\(instance)'; use one of \(known.joined(separator: ", "))")
    }
    let isLive = !once && isatty(STDOUT_FILENO) == 1
    var (before, pause) = (SystemReading(), 0.25)
    repeat {
      Thread.sleep(forTimeInterval: pause)
      let (reading, now, seconds) = (
        SystemReading(), Int(SystemClock.wallClock / 1_000_000_000), Int(span / .seconds(1))
      )
      // Long ranges are aligned to minutes, so that they can be read from per-minute totals instead of single samples.
      let unit = seconds >= 3600 ? 60 : 1
      let (start, period) = ((now - seconds) / unit * unit, (seconds / unit + 59) / 60 * unit)
      var view = LoadView(dimension: by)
      view.lines = [
        "\(file.identifier) (\(file.engineKind.title)), the last \(last) until \(utc(SystemClock.wallClock))"
      ]
      let profiles = (instance.map { [$0] } ?? history.instances).map {
        ($0, history.profile(of: $0, during: start..<now, period: period, now: now))
      }
      view.add(profiles.filter { $0.1.load != nil })
      // A cluster that is stopped or does not respond has no current figures.
      _ = try? ControlClient(directory: directory, duringStart: false, seconds: 2).ask(
        ControlRequest(.status), within: 2
      ) {
        if case .status(let status) = $0 { view.lines += status.localCacheLines(of: instance) }
      }
      view.add(reading.sample(since: before, ofClusterIn: directory))
      show(view.lines.map(printable), isLive: isLive)
      (before, pause) = (reading, 1)
    } while isLive
  }

  private func show(_ lines: [String], isLive: Bool) {
    var size = winsize()
    guard isLive, ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_row > 1 else {
      return lines.forEach { print($0) }
    }
    // The cursor goes to the top left corner; the rest of each line and of the screen is erased.
    let visible = lines.prefix(Int(size.ws_row) - 1).map { $0.prefix(Int(size.ws_col)) + "\u{1B}[K\n" }
    print("\u{1B}[H" + visible.joined() + "\u{1B}[J", terminator: "")
    fflush(nil)
  }
}

extension LoadDimension: ExpressibleByArgument {}

/// The text of `borealis top`.
private struct LoadView {
  private static let (barWidth, rowsMax) = (20, 6)
  let dimension: LoadDimension
  var lines: [String] = []

  mutating func add(_ profiles: [(instance: String, profile: LoadProfile)]) {
    if profiles.isEmpty { lines += ["", "There are no samples. The cluster may be stopped or paused."] }
    for (instance, profile) in profiles {
      let load = profile.load ?? 0
      lines += ["", "\(instance): \(fixed(load, 2)) active sessions  \(Self.sparkline(profile.series.map(\.load)))"]
      for shown in load == 0 ? [] : dimension == .wait ? [.wait] : [LoadDimension.wait, dimension] {
        lines.append("  " + "load".padding(toLength: Self.barWidth + 8, withPad: " ", startingAt: 0) + shown.rawValue)
        lines += profile.groups(by: shown.value).prefix(Self.rowsMax).map {
          Self.row($0.load, of: load, $0.key.isEmpty ? "(none)" : String($0.key.prefix(200)))
        }
      }
      if let commits = profile.commits { add(commits) }
    }
  }
  private mutating func add(_ commits: CommitBreakdown) {
    lines.append("  commit latency: \(fixed(commits.total, 2)) ms")
    let layers = [
      ("engine", commits.engine), ("mount", commits.mount), ("network", commits.network), ("disk", commits.disk),
    ]
    for case (let name, let time?) in layers { lines.append(Self.row(time, of: commits.total, name)) }
    let slow = commits.nodes.filter(\.isSlow)
    for node in slow.isEmpty ? Array(commits.nodes.prefix(1)) : slow {
      let disk = node.disk.map { ", and \(fixed($0, 2)) ms for a disk flush" } ?? ""
      let verdict = node.isSlow ? "is slow" : "is the slowest of the \(commits.nodes.count) that responded"
      lines.append("  storage node \(node.name) \(verdict): \(fixed(node.acknowledgement, 2)) ms for a write\(disk)")
    }
  }
  mutating func add(_ system: SystemSample) {
    let memory = ["MemAvailable", "MemTotal"].map { ByteCount(UInt64(system.memoryKibibytes[$0] ?? 0) << 10) }
    lines += [
      "",
      "machine: \(fixed(system.busyPercent, 0)) % of \(system.processors) CPUs, "
        + "\(fixed(system.cpuPercent["wait"] ?? 0, 0)) % I/O wait, \(memory[0]) of \(memory[1]) memory available, "
        + "\(ByteCount(system.diskFreeBytes)) of disk space free",
    ]
    let rows = system.processes.prefix(Self.rowsMax).map {
      ["\($0.id)", "\(fixed($0.cpuPercent, 1)) %", "\(ByteCount($0.residentBytes))", $0.instance ?? "", $0.name]
    }
    if !rows.isEmpty { lines += table(["PID", "CPU", "memory", "instance", "process"], rows).map { "  " + $0 } }
  }

  private static func row(_ value: Double, of total: Double, _ label: String) -> String {
    let (number, filled) = (
      fixed(value, 2), total > 0 ? min(barWidth, Int((value / total * Double(barWidth)).rounded())) : 0
    )
    let bar = String(repeating: "█", count: filled) + String(repeating: "·", count: barWidth - filled)
    return "  \(number.padding(toLength: max(6, number.count), withPad: " ", startingAt: 0)) \(bar) \(label)"
  }
  /// Draws one character for each value, and a space where there is none.
  private static func sparkline(_ values: [Double?]) -> String {
    let (levels, top) = (Array("▁▂▃▄▅▆▇█"), max(1, values.compactMap(\.self).max() ?? 0))
    return String(values.map { value in value.map { levels[Int(($0 / top * 7).rounded(.up))] } ?? " " })
  }
}
