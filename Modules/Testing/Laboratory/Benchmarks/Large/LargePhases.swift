import Borealis
import BorealisControl
import BorealisService
import BorealisSystem
import Foundation

/// The measurements of one loaded deployment of a `LargeComparison`.
///
/// The log of the load makes a base backup due, which begins ten minutes after the latest start of `borealis up`. The
/// restarts that switch the local cache therefore also postpone it from the reads to the transactions.
struct LargePhases: Sendable {
  typealias Figure = SustainedComparison.Figure
  typealias Phase = LargeComparison.Phase
  private static let cacheSetting: String = "localCache"
  private static let cacheBytes: String = "borealis_local_cache_bytes"
  private static let readCounters: [(metric: String, text: String)] = [
    ("borealis_local_cache_hits_total", "local cache hits"), ("borealis_read_ios_total", "pages from the nodes"),
  ]
  /// The uptime before which no base backup begins, with a margin.
  private static let secondsWithoutBase: Int = 580

  let run: LargeRun
  let deployment: any LargeComparison.Deployment
  var cluster: DeployedCluster?
  /// The processes before any restart.
  let firstRoles: Roles
  /// The address of the reader while there is one.
  var reader: EngineAddress?

  var roles: Roles { cluster?.roles ?? firstRoles }
  private var comparison: LargeComparison { run.comparison }
  private var waitSeconds: Int { comparison.effort(comparison.options.largeWaitSeconds) }

  /// Waits for the work that the load has deferred.
  mutating func settle() async throws {
    var seconds: Int = 2 * waitSeconds
    if let uptime = cluster?.uptimeSeconds {
      if uptime + waitSeconds > Self.secondsWithoutBase { try await restart(hasCache: true) }
      seconds = min(seconds, Self.secondsWithoutBase - (cluster?.uptimeSeconds ?? 0))
    }
    run.announce("waiting at most \(seconds) seconds for deferred work")
    try await comparison.sustained.settle(deployment, secondsMax: seconds)
  }

  mutating func runAll() async throws {
    if cluster == nil {
      // The peer has no local cache, so one measurement is the baseline of both cases.
      try await read(as: [.uncachedReads, .cachedReads])
      try await scan(as: [.uncachedScan, .cachedScan])
    } else {
      if comparison.wants(.uncachedReads, .uncachedScan) { try await restart(hasCache: false) }
      try await read(as: [.uncachedReads])
      try await scan(as: [.uncachedScan])
      let usesWriter: Bool = comparison.wants(.cachedReads, .cachedScan, .iops3000, .iops1000, .writes)
      if usesWriter || comparison.wants(.readerReads) { try await restart(hasCache: true) }
      if usesWriter { try await fillCache() }
      try await read(as: [.cachedReads])
      try await scan(as: [.cachedScan])
    }
    try await readWithLimit(as: .iops3000, iops: 3000, bytesPerSecond: 125_000_000)
    try await readWithLimit(as: .iops1000, iops: 1000, bytesPerSecond: 42_000_000)
    if comparison.wants(.readerReads) { try await readOnReader() }
    if comparison.wants(.writes) { try await LargeWrites(run: run, deployment: deployment, cluster: cluster).measure() }
  }

  private mutating func restart(hasCache: Bool) async throws {
    guard let old = cluster else { return }
    run.announce("restarting `borealis up` \(hasCache ? "with" : "without") the local cache")
    var arguments: [String] = ["--set", "\(Self.cacheSetting)=\(hasCache ? "default" : "off")"]
    if try await !old.hasSetting(Self.cacheSetting) {
      printToStderr("note: this `borealis` has no setting \(Self.cacheSetting), so all phases run with its defaults")
      arguments = []
    }
    cluster = try await old.restarted(adding: arguments)
  }
  /// Scans the tables and their indexes until the local cache has stopped growing.
  private func fillCache(on reader: EngineAddress? = nil) async throws {
    guard let cluster, try await cluster.hasSetting(Self.cacheSetting) else { return }
    let end: ContinuousClock.Instant = .now + .seconds(waitSeconds)
    let data: Double = try await deployment.databaseBytes()
    let first: Double = try await cluster.metrics([Self.cacheBytes])[0] ?? 0
    var before: Double = first
    repeat {
      _ = try await deployment.scan(on: reader)
      try await deployment.scanIndexes(on: reader)
      let now: Double = try await cluster.metrics([Self.cacheBytes])[0] ?? 0
      run.announce(note("the local cache has gained %.2f times the size of the database", (now - first) / data))
      if now - before < data / 100 { return }
      before = now
    } while ContinuousClock.now < end
    printToStderr("note: the local cache was still growing; raise --large-wait-seconds")
  }

  private mutating func readOnReader() async throws {
    if cluster != nil {
      run.announce("adding a reader to the writer's machine, which gets the memory of two")
      try await limitWritersMachine(to: 2 * comparison.options.memoryBytes)
    }
    reader = try await deployment.reader()
    // This read waits until the reader answers.
    _ = try await deployment.read(on: reader, seconds: 1)
    try await fillCache(on: reader)
    try await read(as: [.readerReads], on: reader)
    guard let cluster, comparison.wants(.writes) else { return }
    try await cluster.removeReader()
    reader = nil
    try await limitWritersMachine(to: comparison.options.memoryBytes)
  }
  private func limitWritersMachine(to bytes: UInt64) async throws {
    let machines: LimitedMachines = run.machines
    try await onThread(throwing: { try machines.limitMemory(of: machines.machines[0], to: bytes) })
  }
  private func readWithLimit(as phase: Phase, iops: Int, bytesPerSecond: Int) async throws {
    guard comparison.wants(phase) else { return }
    let machines: LimitedMachines = run.machines
    try await onThread(throwing: { try machines.limitReads(to: (iops, bytesPerSecond)) })
    try await read(as: [phase])
    try await onThread(throwing: { try machines.limitReads(to: nil) })
  }
  /// Reads at random until the rate has stopped rising, and then measures it.
  private func read(as phases: [Phase], on reader: EngineAddress? = nil) async throws {
    let selected: [Phase] = phases.filter { comparison.wants($0) }
    guard let first = selected.first else { return }
    run.announce("\(first.rawValue): warming up")
    var best: Double = 0
    for slice in 0..<(comparison.effort.isTrial ? 0 : 8) {
      let rate: Double = try await deployment.read(on: reader, seconds: min(3, comparison.options.largeReadSeconds))
      if slice >= 2, rate <= best * 1.03 { break }
      best = max(best, rate)
    }
    let (seconds, machines): (Int, LimitedMachines) = (
      comparison.effort(comparison.options.largeReadSeconds), run.machines
    )
    let counted: [Double?] = try await cluster?.metrics(Self.readCounters.map(\.metric)) ?? []
    let before: [Double] = await onThread { machines.diskReads() }
    let (result, cpu) = try await roles.measure("") {
      let rate: Double = try await deployment.read(on: reader, seconds: seconds)
      return SustainedComparison.Run(rates: [rate], count: rate * Double(seconds), p99: 0)
    }
    let reads: [String] = zip(await onThread { machines.diskReads() }, before).map { "\(Int($0 - $1) / seconds)" }
    var notes: [String] = ["disk reads/s of the machines: " + reads.joined(separator: ", ")]
    for (i, now) in (try await cluster?.metrics(Self.readCounters.map(\.metric)) ?? []).enumerated() {
      guard let now else { continue }
      notes.append(note("%.2f %@ per read", (now - (counted[i] ?? 0)) / result.count, Self.readCounters[i].text))
    }
    if let backup = try await backupNote() { notes.append(backup) }
    let own: Double = cpu.first { $0.name == "cpu-writer-machine" }?.value ?? 0
    let nodes: Double = cpu.filter { $0.name.hasPrefix("cpu-node-") }.map(\.value).reduce(0, +)
    var parts: String = note("without the client; the writer's processes %.0f, nodes or replicas %.0f", own, nodes)
    if let process = cpu.first(where: { $0.name == "cpu-writer-process" }) {
      parts += note("; `borealis up` alone %.0f", process.value)
    }
    for phase in selected {
      run.report(Figure(phase.names[0], result.rates[0], "1/s", note: notes.joined(separator: "; ")))
      run.report(Figure(phase.names[1], own + nodes, "us", note: parts))
    }
  }
  private func scan(as phases: [Phase]) async throws {
    let selected: [Phase] = phases.filter { comparison.wants($0) }
    guard let first = selected.first else { return }
    run.announce(first.rawValue)
    let begin: ContinuousClock.Instant = .now
    let bytes: Double = try await deployment.scan(on: nil)
    let rate: Double = bytes / 1e6 / (ContinuousClock.now - begin).seconds
    let backup: String? = try await backupNote()
    for phase in selected { run.report(Figure(phase.rawValue, rate, "MB/s", note: backup)) }
  }
  private func backupNote() async throws -> String? {
    try await cluster?.baseBackupBytes() == nil ? nil : "a base backup was running"
  }
}
