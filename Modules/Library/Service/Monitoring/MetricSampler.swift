import Borealis
import BorealisMachines
import BorealisMetrics
import BorealisParsing
import BorealisSystem
import Foundation

/// Samples a cluster's metrics into its `MetricHistory` once a second, or every 30 s while the cluster is paused.
package struct MetricSampler: Sendable {
  /// The operation whose result `samples` is the JSON array of the current `MetricSample` values.
  package static let operation = ManagementOperation("current-metrics")
  /// The same operation, whose result also has the instances of the other hosts.
  package static let operationForAllHosts = ManagementOperation(operation.name, arguments: ["hosts": "all"])
  private static let (writeInterval, pausedInterval) = (Duration.seconds(2.5), Duration.seconds(30))

  private enum Counter: Hashable {
    case commits, commitNanoseconds, readIOs, writeIOs, recordBytes, quorums, quorumNanoseconds, pagesPruned, bytesSaved
  }
  private struct InstanceState {
    var rises = CounterRises<Counter>()
    /// The instance's generation, which changes when it restarts, and the time at which that generation was first seen.
    ///
    /// The uptime is measured from that time.
    var available: (generation: UInt64, since: ContinuousClock.Instant)?
    var seenAt = ContinuousClock.now
  }

  private var samples = MetricHistory.Samples()
  private var current = CurrentMetrics()
  private var instances: [String: InstanceState] = [:]
  private var volumeRises = CounterRises<Counter>()
  private var totalIOs: (reads: UInt64, writes: UInt64) = (0, 0)
  /// The time of the current sample in seconds since the Unix epoch, and the seconds by which the counters' increases
  /// are divided to get rates.
  private var (time, seconds) = (0, 1.0)

  /// Registers `operation`, and returns a task that samples until it is canceled.
  ///
  /// The caller need not await the task after canceling it.
  static func start(
    _ cluster: Cluster, _ deployment: Deployment, _ activity: ActivitySampler, directory: String,
    with hooks: inout ManagementService.Hooks
  ) -> Task<Void, Never> {
    let published = Guarded(CurrentMetrics())
    hooks.operations[operation.name] = { arguments, _ in
      var samples: [MetricSample] = published.withLock { $0 }.samples
      let host = arguments == operationForAllHosts.arguments ? deployment.host : nil
      for reply in await host?.performOnOtherHosts(within: 1000, { _ in operation }) ?? [] {
        // The health check reports a host that does not reply. A moving instance has two hosts, but may appear once.
        let (text, known) = ((try? reply.result.get())?["samples"] ?? "", Set(samples.map(\.instance)))
        let theirs: [MetricSample] = (try? JSONDecoder().decode([MetricSample].self, from: Data(text.utf8))) ?? []
        samples += theirs.filter { $0.instance != nil && !known.contains($0.instance) }
      }
      return ["samples": try JSONText.checked(samples)]
    }
    return Task { await run(cluster, deployment, activity, directory: directory, publishingTo: published) }
  }
  private static func run(
    _ cluster: Cluster, _ deployment: Deployment, _ activity: ActivitySampler, directory: String,
    publishingTo published: Guarded<CurrentMetrics>
  ) async {
    let history = MetricHistory(ofClusterIn: directory)
    var (sampler, isFailing, wasPaused) = (MetricSampler(), false, false)
    var (wokeAt, sampledAt, writtenAt) = (ContinuousClock.now, ContinuousClock.now, ContinuousClock.now - writeInterval)
    while true {
      let now = ContinuousClock.now
      if !Task.isCancelled, !wasPaused || !cluster.isDormant || now >= sampledAt + pausedInterval {
        let reading = await cluster.reading
        (sampler.time, sampler.seconds) = (
          Int(SystemClock.wallClock / 1_000_000_000), max(1, (now - wokeAt) / .seconds(1))
        )
        let loads = Task.isCancelled ? [:] : activity.sample(reading, of: cluster, at: sampler.time)
        sampler.sample(reading, loads, deployment.region?.status)
        published.withLock { [current = sampler.current] in $0 = current }
        sampledAt = now
        wasPaused = reading.instances.contains(where: \.isPaused)
      }
      wokeAt = now
      if Task.isCancelled || sampledAt == now && (wasPaused || now >= writtenAt + writeInterval) {
        let isWritten = await onThread { [samples = sampler.samples] in history.append(samples) }
        if !isWritten, !isFailing, !Task.isCancelled {
          LineWriter.errors.add("warning: cannot write to \(directory)/metrics, so the history of metrics has a gap")
        }
        sampler.samples = MetricHistory.Samples()
        writtenAt = now
        isFailing = !isWritten
        if Task.isCancelled { return await activity.finish() }
      }
      // Waking at the middle of each second of the wall clock gives every second exactly one sample.
      try? await Task.sleep(for: .nanoseconds(1_500_000_000 - SystemClock.wallClock % 1_000_000_000))
    }
  }

  private mutating func add(_ value: Double?, to metric: ClusterMetric, of source: MetricSource, weight: Double = 1) {
    samples.add(value, to: metric, of: source, at: time)
    if let value { current.add(value, weight: weight, to: metric, of: source) }
  }
  private mutating func addRate(_ rise: Double?, to metric: ClusterMetric, of source: MetricSource) {
    add(rise.map { $0 / seconds }, to: metric, of: source, weight: seconds)
  }
  private mutating func sample(
    _ reading: ClusterReading, _ loads: [String: ActivitySampler.Load], _ global: GlobalStatus?
  ) {
    current.beginSample { [instances] in instances[$0] != nil }
    for instance in reading.instances {
      let source = instance.isWriter ? MetricSource.writer(instance.name) : .reader(instance.name)
      sampleGauges(of: instance, source)
      sampleCounters(of: instance, source)
      if instance.isWriter, !instance.isPaused { sampleWriter(reading, source) }
      if let replication = instance.externalReplication, !replication.contains(where: { $0.state == .unknown }) {
        add(Double(replication.count { $0.state == .failed }), to: .externalReplicationFailures, of: .cluster)
        if let lag = replication.first?.lagMilliseconds { add(lag / 1000, to: .standbyLag, of: .cluster) }
      }
      guard let load = loads[instance.name] else { continue }
      add(Double(load.all), to: .load, of: source)
      add(Double(load.cpu), to: .loadCPU, of: source)
      add(Double(load.all - load.cpu), to: .loadNonCPU, of: source)
    }
    sampleParallelQuery(reading)
    instances = instances.filter { $0.value.seenAt > .now - .seconds(3600) }
    add(reading.storageBytes > 0 ? Double(reading.storageBytes) : nil, to: .volumeBytes, of: .cluster)
    add(reading.backupBytes.map { Double($0) }, to: .backupBytes, of: .cluster)
    add(Double(reading.totalIOs.reads) - Double(totalIOs.reads), to: .volumeReads, of: .cluster)
    add(Double(reading.totalIOs.writes) - Double(totalIOs.writes), to: .volumeWrites, of: .cluster)
    totalIOs = reading.totalIOs
    guard let global else { return }
    let secondaries = global.regions.filter {
      $0.name != global.primary && (global.region == global.primary || $0.name == global.region)
    }
    add(secondaries.compactMap(\.lagMilliseconds).max(), to: .globalLag, of: .cluster)
  }
  private mutating func sampleGauges(of instance: ClusterReading.Instance, _ source: MetricSource) {
    let (limit, acu) = (instance.capacityMax, instance.isPaused ? 0 : instance.capacity.acu)
    if !instance.isProvisioned {
      add(acu, to: .capacity, of: source)
      add(acu / limit.acu * 100, to: .capacityUtilization, of: source)
    }
    guard !instance.isPaused else { return add(0, to: .cpuUtilization, of: source) }
    add(Double(instance.clients), to: .connections, of: source)
    add(instance.lagMilliseconds, to: .replicaLag, of: source)
    guard let usage = instance.usage else { return }
    let processors = min(limit.processors, SystemInfo.usableProcessors)
    add(min(100, usage.processors / processors * 100), to: .cpuUtilization, of: source)
    add(max(0, Double(limit.memory.value) - Double(usage.memoryBytes)), to: .freeableMemory, of: source)
  }
  private mutating func sampleCounters(of instance: ClusterReading.Instance, _ source: MetricSource) {
    var state = instances[instance.name] ?? InstanceState()
    state.seenAt = .now
    defer { instances[instance.name] = state }
    guard !instance.isPaused else { return }
    if state.available?.generation != instance.generation { state.available = (instance.generation, state.seenAt) }
    add(state.available.map { ((state.seenAt - $0.since) / .seconds(1)).rounded() }, to: .uptime, of: source)
    let (statistics, run) = (instance.statistics, instance.run)
    let commits = state.rises.rise(of: .commits, to: statistics.commits, life: run)
    let nanoseconds = state.rises.rise(of: .commitNanoseconds, to: statistics.commitNanoseconds, life: run)
    addRate(commits, to: .commitThroughput, of: source)
    if let commits, let nanoseconds, nanoseconds > 0 {
      add(nanoseconds / commits / 1e6, to: .commitLatency, of: source, weight: commits)
    }
    let reads = instance.usage.flatMap { state.rises.rise(of: .readIOs, to: $0.readIOs, life: $0.order) }
    addRate(reads, to: .readIOPS, of: source)
  }
  /// Records the Parallel Query metrics as sums for the cluster.
  ///
  /// They cannot be recorded for each instance, because the file format of `MetricHistory` limits the number of metrics
  /// per instance, and the other metrics already reach that limit.
  private mutating func sampleParallelQuery(_ reading: ClusterReading) {
    var (pages, bytes) = ([Double?](), [Double?]())
    for instance in reading.instances where !instance.isPaused {
      guard let counts = instance.statistics.parallelQuery else { continue }
      pages.append(instances[instance.name]?.rises.rise(of: .pagesPruned, to: counts.pagesPruned, life: instance.run))
      bytes.append(instances[instance.name]?.rises.rise(of: .bytesSaved, to: counts.bytesSaved, life: instance.run))
    }
    for (metric, rises) in [
      (ClusterMetric.pagesPruned, pages.compactMap(\.self)), (.bytesSaved, bytes.compactMap(\.self)),
    ] {
      addRate(rises.isEmpty ? nil : rises.reduce(0, +), to: metric, of: .cluster)
    }
  }
  private mutating func sampleWriter(_ reading: ClusterReading, _ source: MetricSource) {
    let lags = reading.instances.compactMap(\.lagMilliseconds)
    add(lags.max(), to: .replicaLagMaximum, of: source)
    add(lags.min(), to: .replicaLagMinimum, of: source)
    guard let (epoch, volume) = reading.volume else { return }
    let writes = volumeRises.rise(of: .writeIOs, to: volume.writeIOs, life: epoch)
    let bytes = volumeRises.rise(of: .recordBytes, to: volume.recordBytes, life: epoch)
    let quorums = volumeRises.rise(of: .quorums, to: volume.quorums, life: epoch)
    let nanoseconds = volumeRises.rise(of: .quorumNanoseconds, to: volume.quorumNanoseconds, life: epoch)
    addRate(writes, to: .writeIOPS, of: source)
    addRate(bytes, to: .writeThroughput, of: source)
    if let quorums, let nanoseconds, quorums > 0 {
      add(nanoseconds / quorums / 1e9, to: .writeLatency, of: source, weight: quorums)
    }
  }
}
