import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// Samples once a second whether the writer endpoint can commit, and keeps the result in `availability.json`.
final class AvailabilityRecorder: ClusterFeature {
  private static let operation = ManagementOperation("availability-record")

  private let cluster: Cluster
  private let deployment: Deployment
  private let path: String
  private let state = Guarded<(record: AvailabilityRecord, last: AvailabilityRecord.Sample?)>(
    (AvailabilityRecord(), nil))
  /// Whether the last attempt to write the file has failed; the lock is held during a write.
  private let isFailing = Guarded(false)
  private let tasks = Guarded<[Task<Void, Never>]>([])

  init(_ cluster: Cluster, _ deployment: Deployment, directory: String) {
    self.cluster = cluster
    self.deployment = deployment
    path = directory + "/availability.json"
  }

  /// Reads the file, and starts sampling.
  func start(with hooks: inout ManagementService.Hooks) async {
    await onThread { [self] in load() }
    await sample()
    hooks.operations[Self.operation.name] = { [self] arguments, _ in
      guard arguments.isEmpty else { throw ManagementError(.invalidArgument, "this operation takes no arguments") }
      return ["record": state.withLock { $0.record }.text]
    }
    // Sampling has its own task, so that it continues while `keep` waits for a disk or another host that hangs.
    let sampling = Task { [self] in while (try? await Task.sleep(for: .seconds(1))) != nil { await sample() } }
    let keeping = Task { [self] in await keep() }
    tasks.withLock { $0 = [sampling, keeping] }
  }
  func described(_ status: ClusterStatus) async -> ClusterStatus {
    var status: ClusterStatus = status
    let now: UInt64 = SystemClock.wallClock / 1_000_000
    // If the last sample is recent, the summary ends there, because the time since then would otherwise count as
    // unobserved.
    status.availability = state.withLock { state in
      state.record.summary(now: state.last.flatMap { now &- $0.time < 5000 ? $0.time : nil } ?? now)
    }
    return status
  }
  /// Takes a last sample and writes the file.
  func stop() async {
    for task in tasks.withLock({ $0 }) { task.cancel() }
    await sample()
    _ = await withTimeout(milliseconds: 3000) { [self] in await onThread { self.save() } }
  }

  private func sample() async {
    var (own, reported) = (await cluster.writerProgress, deployment.host?.reportedWriterEpoch)
    // `own` describes the writer in this process, if any. In a multi-host cluster, `reported` is nil if this host knows
    // of no writer that reaches a write quorum. The host's own writer then counts as unavailable even if it claims to
    // be ready, because it notices the loss of its quorum only when its connections to the storage nodes time out.
    if deployment.host != nil, reported == nil { own?.isReady = false }
    if let global = deployment.region?.status {
      // Commits that wait in order to meet the RPO count as an outage only while no secondary Region is following.
      let isHeldBack = global.areCommitsWaiting && !global.regions.contains { $0.state == .following }
      if global.primary != global.region {
        // The writer endpoint of a secondary Region forwards to the primary, so it is available while the primary
        // writes. The primary's writer is identified by `generation`, which increases with each change of the primary
        // Region.
        let isWriting = global.regions.contains { $0.name == global.primary && $0.state == .writing }
        reported = isWriting ? UInt64(global.generation) << 32 : nil
      }
      if isHeldBack {
        own?.isReady = false
        reported = nil
      }
    }
    state.withLock { [own, reported] state in
      let new = AvailabilityRecord.Sample(
        time: SystemClock.wallClock / 1_000_000, uptime: SystemClock.monotonic / 1_000_000, own: own, reported: reported
      )
      if let last = state.last { state.record.observe(from: last, to: new) }
      state.last = new
    }
  }

  /// Merges the records of the other hosts, and writes the file once a minute and soon after each outage.
  private func keep() async {
    var (savedAt, savedOutage) = (ContinuousClock.now, -1.0)
    while (try? await Task.sleep(for: .seconds(5))) != nil {
      let replies = await deployment.host?.performOnOtherHosts { _ in Self.operation } ?? []
      let records = replies.compactMap { (try? $0.result.get())?["record"].flatMap { AvailabilityRecord(text: $0) } }
      let now = SystemClock.wallClock / 1_000_000
      let outage = state.withLock { state in
        for record in records { state.record.merge(record) }
        state.record.prune(now: now)
        return state.record.summary(now: now).unavailableSeconds
      }
      guard outage != savedOutage || ContinuousClock.now > savedAt + .seconds(60) else { continue }
      savedAt = .now
      savedOutage = outage
      await onThread { [self] in save() }
    }
  }

  private func load() {
    guard Files.exists(path) else { return }
    if let record = Files.text(of: path).flatMap({ AvailabilityRecord(text: $0) }) {
      return state.withLock { $0.record = record }
    }
    // The unreadable file is renamed so that it can be inspected. If that fails, the next save overwrites it.
    try? Files.move(path, to: path + ".unreadable")
    LineWriter.errors.add("warning: \(path) cannot be read, so the record of availability starts again")
  }
  private func save() {
    isFailing.withLock { isFailing in
      do throws(SystemError) {
        try Files.write(state.withLock { $0.record }.text, to: path, mode: 0o600)
        isFailing = false
      } catch {
        if !isFailing { LineWriter.errors.add("warning: cannot write \(path): \(error.detail)") }
        isFailing = true
      }
    }
  }
}
