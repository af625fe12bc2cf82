import Borealis
import BorealisService
import BorealisSystem
import Foundation

/// Injects a sequence of random faults into a PostgreSQL cluster under load, and verifies all acknowledged commits.
struct Soak: Sendable {
  struct Settings: Sendable {
    var minutes: Double
    var clients: Int
    var accounts: Int
    var seed: UInt64
  }
  private static let readers = 2
  /// The default instance class of `borealis up`, whose caches fill so quickly that later memory growth suggests a
  /// leak.
  static let size = InstanceClass.localSmall
  /// The maximum size of a node's log in bytes, which is a quarter of the default.
  ///
  /// Under load, disk usage grows until a node's log is half full and coalescing begins. With the default size that
  /// takes most of an hour, during which a leak of disk space would look like normal growth.
  static let logLimit: UInt64 = 256 << 20
  /// The interval between samples of throughput, memory and disk usage.
  private static let sampleSeconds = 5.0

  private let settings: Settings
  private let directory: String
  private let bench: BenchCluster
  private let load: TransferLoad
  private let interruption: Interruption
  private var cluster: Cluster { bench.cluster }

  /// Runs the soak test, and removes the cluster's files afterwards.
  static func run(_ settings: Settings, in directory: String, interruption: Interruption) async throws -> SoakResult {
    var nodes = Storage.defaultNodes
    nodes.logLimit = logLimit
    // Each zone has a spare, which replaces a node after a long outage.
    return try await BenchCluster.with(
      interruption, in: directory, spares: 3, readers: readers, size: size, nodes: nodes
    ) { bench in
      let load = TransferLoad(
        bench.cluster, clients: settings.clients, accounts: settings.accounts, seed: settings.seed)
      try await load.prepare()
      let soak = Soak(
        settings: settings, directory: directory, bench: bench, load: load, interruption: interruption)
      return try await soak.run()
    }
  }

  private func run() async throws -> SoakResult {
    let begin = ContinuousClock.now
    var result = SoakResult(settings: settings, began: Date())
    let running = Task { await load.run(readers: 2) }
    let sampling = Task { await sample(since: begin) }
    var problems: [String] = []
    do { try await injectFaults(since: begin, &result.faults) } catch { problems.append("\(error)") }
    // Sampling stops before the load does, so that the last sample shows a cluster under load.
    sampling.cancel()
    result.samples = await sampling.value
    load.stop()
    await running.value
    do {
      try await load.audit()
      guard let address = cluster.writer.target()?.address else {
        throw BenchError("the cluster has no writer at the end of the run")
      }
      printToStderr("pg_amcheck")
      problems += try await bench.clients.on(address).amcheck().map { "pg_amcheck: \($0)" }
    } catch { problems.append("\(error)") }
    result.totals = load.totals
    result.failovers = await cluster.failoverReports
    result.problems = load.totals.problems + problems + result.growth
    return result
  }

  private func injectFaults(
    since begin: ContinuousClock.Instant, _ faults: inout [SoakResult.Fault]
  ) async throws {
    var random = DeterministicGenerator(seed: settings.seed)
    let end = begin + .seconds(settings.minutes * 60)
    var auditedAt = begin
    try await settle("the first transfers")
    while ContinuousClock.now < end, !interruption.isRaised {
      try await Task.sleep(for: .milliseconds(Int(random.within(5000...15_000))))
      let fault = SoakFault.next(readers: cluster.reader.members.count { $0.role == .reader }, &random)
      let at = (ContinuousClock.now - begin).seconds
      let failovers = await cluster.failoverReports.count
      load.forgetPauses()
      do { try await fault.happen(to: cluster, &random) } catch {
        throw BenchError("after \(Int(at)) s: \(fault.rawValue): \(error)")
      }
      try await settle(fault.rawValue, failovers: failovers + (fault.endsWriter ? 1 : 0))
      let pause = load.longestPause
      faults.append(SoakResult.Fault(at: at, kind: fault, pause: pause))
      let problems = load.totals.problems
      printToStderr(
        note(
          "%5.0f s  %7d transfers, %d problems  %@: %.0f ms", at, load.totals.acknowledged, problems.count,
          fault.rawValue, pause))
      if ContinuousClock.now - auditedAt > .seconds(60) {
        try await load.audit()
        auditedAt = .now
      }
    }
  }
  /// Waits until the failover count reaches `failovers`, all instances are available, and each client commits.
  private func settle(_ what: String, failovers: Int = 0) async throws {
    let deadline = ContinuousClock.now + .seconds(180)
    var before = load.counts
    while true {
      if await cluster.failoverReports.count < failovers { before = load.counts }
      let status = await cluster.status()
      let isHealthy = status.instances.allSatisfy(\.isAvailable) && !cluster.writer.members.isEmpty
      if isHealthy, zip(load.counts, before).allSatisfy({ $0 > $1 + 3 }) { return }
      guard ContinuousClock.now < deadline else {
        let states = status.instances.map { "\($0.identifier) \($0.role) \($0.state)" }.joined(separator: ", ")
        throw BenchError("the cluster has not recovered three minutes after '\(what)': \(states)")
      }
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  private func sample(since begin: ContinuousClock.Instant) async -> [SoakResult.Sample] {
    var samples: [SoakResult.Sample] = []
    var (count, last) = (load.totals.acknowledged, ContinuousClock.now)
    while !Task.isCancelled {
      do { try await Task.sleep(for: .seconds(Soak.sampleSeconds)) } catch { break }
      let (now, new) = (ContinuousClock.now, load.totals.acknowledged)
      let (servers, disk) = await onThread { (residentBytesOfChildren(), allocatedBytes(in: directory + "/volume")) }
      func mebibytes(_ bytes: UInt64) -> Double { Double(bytes) / 1_048_576 }
      samples.append(
        SoakResult.Sample(
          at: (now - begin).seconds, rate: Double(new - count) / (now - last).seconds,
          memory: mebibytes(anonymousBytes()), servers: mebibytes(servers), disk: mebibytes(disk.all),
          logs: mebibytes(disk.logs)))
      (count, last) = (new, now)
    }
    return samples
  }
}

/// Returns the disk space of all files below a directory, and that of the storage nodes' logs alone.
private func allocatedBytes(in directory: String) -> (all: UInt64, logs: UInt64) {
  var sum: (all: UInt64, logs: UInt64) = (0, 0)
  for path in (try? FileManager.default.subpathsOfDirectory(atPath: directory)) ?? [] {
    var status = stat()
    if lstat(directory + "/" + path, &status) == 0, status.st_mode & S_IFMT == S_IFREG {
      let bytes = UInt64(status.st_blocks) * 512
      sum.all += bytes
      if path.hasSuffix("/\(StorageFile.log)") { sum.logs += bytes }
    }
  }
  return sum
}
