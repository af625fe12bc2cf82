import Borealis
import BorealisLeadership
import BorealisSystem

// Planned moves of the writer to another host. Such a *handover* is unrelated to the handover of a protection group.
extension ClusterHost {
  /// How long a stopping host waits for the engine's checkpoint, and for the whole handover, in milliseconds.
  private static let (checkpointTimeout, stopTimeout): (UInt64, UInt64) = (15_000, 30_000)

  /// Hands the writer over to another host if this host runs it, so that stopping causes no unplanned failover.
  package func handOverBeforeStopping() async {
    // `try?` hides no error here, because `successor` then throws only for a named target. A nil result means that no
    // other host can take over.
    guard await holdsVolume, state.withLock({ $0.storeProblem == nil }), !link.rpc.isClosed,
      (try? successor(nil, isStopping: true)) != nil
    else { return }
    cluster.post(.handoverBeforeStop, "host \(name) hands the writer over to another host before it stops")
    let failure = await withTimeout(milliseconds: Self.stopTimeout) { [self] () -> String in
      do { _ = try await handOver(to: nil, isStopping: true) } catch { return "\(error)" }
      return ""
    }
    guard failure != "" else { return }
    cluster.post(
      .hosts(
        "host \(name) stops without a complete handover: \(failure ?? "it took more than \(Self.stopTimeout / 1000) s")",
        .warning))
  }

  /// Whether this host has the volume open: it runs the writer, or replicates into the volume of a secondary Region.
  private var holdsVolume: Bool {
    get async { await cluster.writerState.writer != nil || state.withLock { $0.report.state.duty == .writes } }
  }

  /// The text for the status and the event log while this host is cut off, which means that its `WriterLease` has
  /// expired.
  var cutOffMessage: String {
    let assigned = assignment?.host ?? name
    let reason =
      assigned == name
      ? "it reaches neither the cluster store nor a write quorum of storage nodes, and may have been replaced"
      : "it cannot reach a writer on host \(assigned)"
    return "host \(name) is cut off, and refuses clients of the writer endpoint: \(reason)"
  }

  /// Assigns the writer to another host, and waits until it runs there.
  ///
  /// - Returns: The failover's report, or nil if there is no successor on another host or if `isStopping` is set.
  func handOver(to target: String?, isStopping: Bool = false) async throws(ManagementError) -> FailoverReport? {
    guard let keys, let next = try successor(target, isStopping: isStopping) else { return nil }
    guard await holdsVolume, let current = assignment,
      current.host == name
    else {
      throw ManagementError(
        .refused, "a failover is already in progress; try again when `borealis status` shows a writer")
    }
    let askedAt = SystemClock.wallClock
    if isStopping {
      _ = await withTimeout(milliseconds: Self.checkpointTimeout) { [cluster] in await cluster.prepareHandover() }
    } else {
      await cluster.prepareHandover()
    }
    let new = WriterAssignment(
      term: current.term + 1, host: next.report.state.name, predecessor: name, instance: target)
    let preparedAt = try await cluster.holdingClients { () async throws(ManagementError) in
      try await assign(new, after: current, to: next, keys)
    }
    guard !isStopping,
      case .failover(var report) = try await reply(of: next.peer, to: .lastFailover, timeoutMilliseconds: 5000)
    else {
      return nil
    }
    (report.failedAt, report.detectedAt) = (askedAt, preparedAt)
    return report
  }
  /// Stores a new assignment, waits until its host runs the writer, and returns the time at which it was stored.
  private func assign(
    _ new: WriterAssignment, after current: WriterAssignment, to next: HostWatch.Received, _ keys: ClusterKeys
  )
    async throws(ManagementError) -> UInt64
  {
    try await onThread(throwing: { () throws(ManagementError) in
      do throws(MetadataStoreError) {
        let stored = try keys.storedAssignment()
        if stored.value.map({ $0 <= current }) ?? true, try keys.storeAssignment(new, after: stored.text) { return }
        // The compare-and-swap may have succeeded in an attempt whose reply was lost.
        if try keys.storedAssignment().value == new { return }
      } catch { throw ManagementError(.refused, "\(error.detail); a failover needs the cluster store") }
      throw ManagementError(.refused, "the writer was assigned to another host in the meantime")
    })
    state.withLock { $0.detector.learn(new, now: SystemClock.now) }
    changed.raise()
    driver.wake()
    let preparedAt = SystemClock.wallClock
    while !watch.hosts.contains(where: {
      $0.report.state.appointment == new && $0.report.state.duty == .writes && $0.peer == next.peer
    }) {
      guard state.withLock({ $0.detector.appointment }) == new, link.rpc.transport.isListening(next.peer),
        !watch.hosts.contains(where: { $0.peer == next.peer && $0.report.state.duty == .failed }),
        (try? await Task.sleep(for: .milliseconds(10))) != nil
      else {
        throw ManagementError(
          .failed, "host \(new.host) could not start the writer; a failover controller will choose another host")
      }
    }
    return preparedAt
  }
  /// Returns the host that is to take over the writer, or nil if there is none.
  ///
  /// This is the host of the instance `target` or, without a target, another eligible host with the lowest promotion
  /// tier. A host that yields the writer is chosen only if this one stops.
  private func successor(_ target: String?, isStopping: Bool) throws(ManagementError) -> HostWatch.Received? {
    guard let next = try candidate(target) else { return nil }
    if !isStopping, let reason = next.report.reasonToYield {
      throw ManagementError(.refused, "the writer stays off host \(next.report.state.name), because \(reason)")
    }
    return next
  }
  private func candidate(_ target: String?) throws(ManagementError) -> HostWatch.Received? {
    let able = Set(
      state.withLock { $0.detector.recentStates(now: SystemClock.now) }.filter { $0.isCandidate && $0.reachesQuorum }
        .map(
          \.name))
    guard let target else {
      return watch.hosts.filter { $0.report.state.name != name && able.contains($0.report.state.name) }
        .filter { $0.report.writerObstacle == nil }
        .min {
          ($0.report.state.tier, $0.report.state.name > name ? 0 : 1) < (
            $1.report.state.tier, $1.report.state.name > name ? 0 : 1
          )
        }
    }
    guard let other = host(of: target) else { return nil }
    if let obstacle = other.report.writerObstacle {
      throw ManagementError(.refused, "the host of '\(target)' cannot run the writer: \(obstacle)")
    }
    guard able.contains(other.report.state.name) else {
      throw ManagementError(
        .refused,
        "the host of '\(target)' cannot run the writer: it is unreachable, is read-only, or reaches too few storage nodes"
      )
    }
    return other
  }
}
