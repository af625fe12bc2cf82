import Borealis
import BorealisService
import BorealisSystem
import Foundation

/// Compares a cluster with a replicated server (the peer) on data that exceeds the memory of their machines.
///
/// Each side loads its data once, and is removed before the other one starts. The peer runs first, so that each result
/// of the cluster is printed with its ratio as soon as it is known.
struct LargeComparison: Sendable {
  typealias Figure = SustainedComparison.Figure

  /// A running deployment that has its data.
  protocol Deployment: SustainedComparison.Deployment {
    /// A shell command that connects to the writer.
    var login: String { get }
    /// Reads all rows on a reader, or on the writer if `reader` is nil, and returns the size of the tables in bytes.
    func scan(on reader: EngineAddress?) async throws -> Double
    func scanIndexes(on reader: EngineAddress?) async throws
    /// Runs transactions, and calls `onRate` after each interval.
    func write(seconds: Int, interval: Int, onRate: @escaping @Sendable (Double) -> Void) async throws
  }
  /// The beginnings of the names of the results.
  enum Phase: String, CaseIterable, Sendable {
    case uncachedReads = "large-uncached-reads"
    case uncachedScan = "large-uncached-scan"
    case cachedReads = "large-cached-reads"
    case cachedScan = "large-cached-scan"
    case readerReads = "large-reader-reads"
    case iops3000 = "large-iops-3000"
    case iops1000 = "large-iops-1000"
    case writes = "large-writes"
    case memory = "large-memory"

    var names: [String] {
      switch self {
      case .uncachedScan, .cachedScan: [rawValue]
      case .writes: ["-tps", "-worst", "-backup"].map { rawValue + $0 }
      case .memory: ["-writer-machine", "-node-machine", "-kills"].map { rawValue + $0 }
      default: [rawValue, rawValue + "-cpu"]
      }
    }
  }
  static let names: [String] = Phase.allCases.flatMap(\.names)

  let options: LargeOptions
  let effort: Effort
  let interruption: Interruption
  let isWanted: @Sendable (String) -> Bool
  var targets: [String: String] = [:]

  /// The same comparison for its `settle`.
  var sustained: SustainedComparison {
    SustainedComparison(seconds: 0, rounds: 1, effort: effort, interruption: interruption)
  }
  func wants(_ phases: Phase...) -> Bool { phases.flatMap(\.names).contains(where: isWanted) }

  /// Calls `deploy` for each side of each round, which must start that side, load it and call `LargeRun.measure`.
  func run(in work: String, _ deploy: (LargeRun) async throws -> Void) async throws -> [Measurement] {
    let sides: [LargeOptions.Side] = options.largeSide.map { [$0] } ?? [.peer, .cluster]
    let rounds: Int = effort(options.largeRounds)
    try await onThread(throwing: { try checkRequirements(in: work) })
    var (ours, theirs): ([[Figure]], [[Figure]]) = ([], [])
    for round in 1...rounds {
      for side in sides {
        printToStderr("round \(round) of \(rounds): the \(side.rawValue), with \(options.largeMemory) MiB per machine")
        let figures = try await LimitedMachines.with(memoryBytes: options.memoryBytes, in: work) { machines in
          let run = LargeRun(
            comparison: self, side: side, machines: machines, directory: work, peer: theirs.last ?? [],
            isKept: options.largeKeep && round == rounds && side == sides.last)
          try await run.watchingMemory { try await deploy(run) }
          return run.figures.withLock { $0 }
        }
        if side == .cluster { ours.append(figures) } else { theirs.append(figures) }
      }
    }
    return measurements(ours, peer: theirs)
  }
  /// Pairs the figures of the sides; without any of a cluster, it returns those of the peer, which have no targets.
  func measurements(_ ours: [[Figure]], peer: [[Figure]]) -> [Measurement] {
    let own: [[Figure]] = ours.isEmpty ? peer : ours
    return zip(SustainedComparison.measurements(own, peer: ours.isEmpty ? [] : peer), own.last ?? []).map {
      line, last in
      var line: Measurement = line
      let notes: [String?] = [ours.isEmpty ? "the peer alone" : nil, own.count > 1 ? line.note : nil, last.note]
      let text: String = notes.compactMap(\.self).joined(separator: "; ")
      (line.target, line.note) = (ours.isEmpty ? nil : targets[line.name], text.isEmpty ? nil : text)
      return line
    }
  }

  private func checkRequirements(in work: String) throws {
    try LimitedMachines.checkRequirements(
      memoryBytes: options.memoryBytes, limitsReads: wants(.iops3000, .iops1000), in: work)
    let (data, free): (Double, Double) = (Double(effort(options.dataBytes)) / 1e9, Self.freeBytes(in: work) / 1e9)
    let advice: String = note("%.1f GB are free; use another --directory, or less data", free)
    guard free >= 3.5 * data else {
      throw BenchError(note("three copies of the data and their logs need at least %.1f GB, but ", 3.5 * data) + advice)
    }
    if free < 9 * data, options.largeSide != .peer {
      printToStderr(note("note: the cluster with its backup and caches can take %.1f GB, but ", 9 * data) + advice)
    }
  }
  static func freeBytes(in directory: String) -> Double {
    var disk = statvfs()
    return statvfs(directory, &disk) == 0 ? Double(disk.f_bavail) * Double(disk.f_frsize) : 0
  }
}
