import BorealisService
import BorealisSystem
import Foundation

/// One side of one round of a `LargeComparison`, with its machines and its results.
struct LargeRun: Sendable {
  typealias Figure = SustainedComparison.Figure

  let comparison: LargeComparison
  let side: LargeOptions.Side
  let machines: LimitedMachines
  let directory: String
  /// The peer's results of this round, if it has run.
  let peer: [Figure]
  /// Whether the deployment keeps running after its phases, until an interruption.
  let isKept: Bool
  let figures: Guarded<[Figure]> = Guarded([])
  /// The most unreclaimable memory that each machine has had since the last call of `takePeaks`.
  private let peaks: Guarded<[Double]> = Guarded([0, 0, 0])
  private let begin: ContinuousClock.Instant = .now

  var setup: DeploymentSetup {
    let arguments: [String] = comparison.options.largeUp?.split(separator: " ").map(String.init) ?? []
    return DeploymentSetup(machines: machines, arguments: arguments, servesMetrics: true)
  }

  /// Prints what the benchmark does, with the time since this side has started.
  func announce(_ text: String) {
    let seconds: Int = Int((ContinuousClock.now - begin).seconds)
    printToStderr(note("[%@ %ld:%02ld] ", side.rawValue, seconds / 60, seconds % 60) + text)
  }
  /// Records a result, and prints it.
  func report(_ figure: Figure) {
    figures.withLock { $0.append(figure) }
    let lines: [Measurement] =
      side == .cluster
      ? comparison.measurements([[figure]], peer: [peer]) : comparison.measurements([], peer: [[figure]])
    for line in lines { announce("result: " + line.row) }
  }

  /// Samples the memory of the machines once a second while `body` runs.
  func watchingMemory(_ body: () async throws -> Void) async throws {
    let watcher = Task {
      while true {
        await sampleMemory()
        try await Task.sleep(for: .seconds(1))
      }
    }
    defer { watcher.cancel() }
    do { try await body() } catch {
      let kills: Int = Int(await onThread { machines.memoryKills() })
      guard kills > 0 else { throw error }
      throw BenchError("\(error)\nthe kernel has killed \(kills) processes for lack of memory; raise --large-memory")
    }
  }
  private func sampleMemory() async {
    let now: [Double] = await onThread { machines.unreclaimableBytes() }
    peaks.withLock { peaks in peaks = zip(peaks, now).map { max($0, $1) } }
  }
  /// Returns the highest memory use in MiB of the writer's machine and of another one, and begins a new period.
  private func takePeaks() async -> [Double] {
    await sampleMemory()
    return peaks.withLock { peaks in
      defer { peaks = [0, 0, 0] }
      return [peaks[0], max(peaks[1], peaks[2])].map { $0 / 1_048_576 }
    }
  }

  /// Runs the load of the data, and shows its progress.
  func load(_ body: () async throws -> Void) async throws {
    announce(note("loading %.2f GB", Double(comparison.effort(comparison.options.dataBytes)) / 1e9))
    let progress = Task {
      while true {
        try await Task.sleep(for: .seconds(30))
        let free: Double = await onThread { LargeComparison.freeBytes(in: directory) }
        announce(note("still loading; %.1f GB of the disk are free", free / 1e9))
      }
    }
    defer { progress.cancel() }
    try await body()
  }

  /// Runs the selected phases on a loaded deployment; `roles` are those of the cluster if there is one.
  func measure(_ deployment: any LargeComparison.Deployment, cluster: DeployedCluster?, roles: Roles) async throws {
    var phases = LargePhases(run: self, deployment: deployment, cluster: cluster, firstRoles: roles)
    let multiple: Double = try await deployment.databaseBytes() / Double(comparison.options.memoryBytes)
    announce(note("the database has %.2f times the memory of a machine", multiple))
    do {
      try await phases.settle()
      let loading: [Double] = await takePeaks()
      try await phases.runAll()
      let names: [String] = LargeComparison.Phase.memory.names
      for (i, peak) in await takePeaks().enumerated() {
        let text: String = note("the unreclaimable peak; %.0f MiB during the load", loading[i])
        report(Figure(names[i], peak, "MiB", note: text))
      }
      report(Figure(names[2], await onThread { machines.memoryKills() }, "processes"))
    } catch  where !comparison.interruption.isRaised {
      let failure = BenchError("\(error)" + (phases.cluster.map { "\n" + $0.process.recentOutput } ?? ""))
      if isKept {
        announce("failed: \(failure)")
        try await keep(phases)
      }
      throw failure
    }
    if isKept { try await keep(phases) }
  }
  private func keep(_ phases: LargePhases) async throws {
    announce("the deployment keeps running until Ctrl-C or `kill \(getpid())`")
    printToStderr("  files: \(phases.deployment.directory)\n  writer: \(phases.deployment.login)")
    if let reader = phases.reader { printToStderr("  reader: \(reader)") }
    if let cluster = phases.cluster { printToStderr("  cluster: \(cluster.home)\n  metrics: \(cluster.metricsURL)") }
    let roles: Roles = phases.roles
    printToStderr("  process of the writer: \(roles.writer)\n  processes of the nodes or replicas: \(roles.nodes)")
    for (number, groups) in zip(1..., machines.machines) {
      printToStderr("  control groups of machine \(number): \(groups.paths.joined(separator: " "))")
    }
    while !comparison.interruption.isRaised { try await Task.sleep(for: .milliseconds(200)) }
  }
}
