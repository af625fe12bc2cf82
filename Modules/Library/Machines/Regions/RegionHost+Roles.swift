public import Borealis
import BorealisGlobal
import BorealisSystem

// Switchover, failover and detach. Any Region accepts these requests, and forwards them if necessary.
extension RegionHost {
  /// The timeouts for the successor to catch up in a switchover, and for a new writer to start, in milliseconds.
  private static let (catchUpTimeout, writerStartTimeout): (UInt64, UInt64) = (10_000, 300_000)

  /// Promotes a secondary Region to primary.
  ///
  /// No acknowledged commit is lost.
  ///
  /// Transactions in progress get a limited time to finish, and are rolled back after that.
  ///
  /// - Parameter region: The new primary. If nil, it is this Region if that is a secondary, and otherwise the most
  ///   up-to-date secondary.
  /// - Returns: The result, after the new writer has started to accept connections.
  /// - Throws: `.refused` if either Region is unreachable or the secondary does not catch up within 10 seconds, in
  ///   which case the primary is unchanged; `.notFound` for an unknown name; `.failed` if no writer starts.
  @discardableResult
  public func switchover(to region: String? = nil) async throws(ManagementError) -> RegionChange {
    try change(in: try await handle(.switchover(to: region)))
  }
  /// Promotes a secondary Region without waiting for the primary.
  ///
  /// Commits that were not replicated are lost.
  ///
  /// The old primary becomes a secondary when it learns of the failover.
  ///
  /// A failover to the primary itself makes it accept writes if it waits for an unreachable secondary, or has returned
  /// with older data than a secondary has. That secondary then saves its data in a snapshot, and follows the primary.
  ///
  /// - Parameters:
  ///   - region: The new primary. If nil, it is the most up-to-date secondary that is reachable.
  ///   - allowingLoss: If false, nothing changes, and the error describes what would be lost.
  /// - Returns: The result, after the new writer has started to accept connections.
  /// - Throws: `.refused` if loss is not allowed, or if the new primary is unreachable or its copy of the data is
  ///   incomplete; `.notFound` for an unknown name; `.failed` if the new writer fails to start.
  @discardableResult
  public func failover(to region: String? = nil, allowingLoss: Bool) async throws(ManagementError) -> RegionChange {
    try change(in: try await handle(.failover(to: region, allowsLoss: allowingLoss)))
  }
  /// Turns a secondary Region into a standalone database, or removes an unreachable one from the global database.
  ///
  /// - Parameter region: The secondary. If nil, it is this Region.
  /// - Throws: `.notFound` for an unknown name; `.refused` for the primary, or before the initial copy is complete.
  public func detach(_ region: String? = nil) async throws(ManagementError) { _ = try await handle(.detach(region)) }
  /// Sets the recovery point objective (RPO), or removes it if `bound` is nil.
  ///
  /// The setting is durable on return.
  ///
  /// Commits wait while no secondary is within the bound, which has a resolution of one millisecond. With a bound of
  /// zero, every commit waits for a secondary.
  ///
  /// - Throws: `.refused` if the primary is unreachable.
  public func setRecoveryPoint(_ bound: Duration?) async throws(ManagementError) {
    _ = try await handle(.recoveryPoint(milliseconds: bound?.wholeMilliseconds))
  }
  private func change(in reply: ManagementReply) throws(ManagementError) -> RegionChange {
    guard case .regionChange(let change) = reply else {
      throw ManagementError(
        .failed, "the other Region sent an unexpected reply; compare the releases in `borealis global status`")
    }
    return change
  }

  /// Performs a request that concerns the global database, and returns nil for a purely local request.
  package func forward(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply? {
    switch request {
    case .global(let request): return try await handle(request)
    case .failover where record?.primary != name:
      throw ManagementError(
        .refused, "\(name) is a secondary Region; run `borealis global switchover` to make it the primary")
    default: return nil
    }
  }
  /// Routes a request to the Region that has to perform it.
  private func handle(_ request: GlobalRequest) async throws(ManagementError) -> ManagementReply {
    if request == .status { return .global(status) }
    let record = if let record = holder?.report.record { record } else { try joined().record }
    switch request {
    case .switchover(let wanted):
      let target = try successor(wanted ?? (record.primary == name ? nil : name), record)
      try checkHasStorage(target)
      return try await ask(record.primary, .switchover(to: target), record)
    case .failover(let wanted, let allowsLoss):
      let target = try successor(wanted, record)
      try checkHasStorage(target)
      return try await ask(target, .failover(to: target, allowsLoss: allowsLoss), record)
    case .detach(let wanted):
      let target = wanted ?? name
      let isThere = target == name || watch.member(target, of: record) != nil
      return try await ask(isThere ? target : record.primary, .detach(target), record)
    case .status, .recoveryPoint: return try await ask(record.primary, request, record)
    }
  }
  private func checkHasStorage(_ region: String) throws(ManagementError) {
    guard options.regionsWithoutStorage.contains(region) else { return }
    throw ManagementError(
      .refused,
      "Region '\(region)' cannot become the primary of a durable database, because its volume is in memory; "
        + "name another Region, or list a `Storage` inside this one")
  }
  private func joined() throws(ManagementError) -> RegionState {
    guard let state = replicator.view.state else {
      guard record == nil else {
        throw ManagementError(.refused, "the writer of \(name) is moving to another host; try again in a moment")
      }
      throw ManagementError(.refused, "\(name) has not joined the global database yet")
    }
    return state
  }
  private func check(_ region: String, isIn record: GlobalRecord) throws(ManagementError) {
    guard !record.members.contains(where: { $0.name == region }) else { return }
    throw ManagementError(
      .notFound,
      "there is no Region '\(region)'; the Regions are: \(record.members.map(\.name).joined(separator: ", "))")
  }
  private func ask(_ region: String, _ request: GlobalRequest, _ record: GlobalRecord) async throws(ManagementError)
    -> ManagementReply
  {
    // `holder` is set if another host of this Region has the volume open, and must therefore perform the request.
    guard region != name || holder != nil else { return try await performLocally(request) }
    try check(region, isIn: record)
    guard let other = watch.member(region, of: record) else {
      let advice = region == record.primary ? "; if it is lost, run `borealis global failover`" : ""
      throw ManagementError(.refused, "\(region) is unreachable from \(name)\(advice)")
    }
    switch await rpc.call(other.peer, .region, RegionRequest.carryOut(request)) as HostReply? {
    case .managed(let reply): return reply
    case .failed(let error): throw error
    case .secrets, .performed, nil:
      throw ManagementError(
        .failed, "\(region) did not respond; check `borealis global status` to see whether the request took effect")
    }
  }
  func answer(_ request: RegionRequest) async -> HostReply {
    switch request {
    case .secrets: return await onThread { [secrets] in secrets?.reply() ?? .secrets([:]) }
    case .password(let password):
      await secrets?.consider(offered: password)
      return .managed(.done(""))
    case .definition(let text): return await definitionReceiver.answer(text)
    case .perform(let operation): return await answer(operation)
    case .carryOut(let request):
      // Use a separate task, so that the caller's cancellation cannot interrupt the change.
      return await Task { [self] in
        do throws(ManagementError) {
          return .managed(
            try await audit.withLock { $0 }.run(.request(.global(request))) { () async throws(ManagementError) in
              try await performLocally(request)
            })
        } catch { return .failed(error) }
      }.value
    }
  }

  // MARK: Local requests

  private func performLocally(_ request: GlobalRequest) async throws(ManagementError) -> ManagementReply {
    let began = SystemClock.now
    let state = try joined()
    var (successor, loss): (String, String?)
    switch request {
    case .status: return .global(status)
    case .recoveryPoint(let milliseconds):
      let bound = milliseconds.map { min($0, 1 << 40) * 1_000_000 }
      try await changeRecord { $0.recoveryPoint = bound }
      return .done("")
    case .detach(let region): return .done(try await leave(region ?? name, state))
    case .switchover(let target):
      (successor, loss) = (target ?? name, nil)
      try checkEngineVersions(in: successor)
      try await driver.serialized { [successor] in try await handOver(to: successor) }
    case .failover(_, let allowsLoss):
      (successor, loss) = (name, try describeLoss(state))
      try checkEngineVersions(in: successor)
      guard allowsLoss else {
        throw ManagementError(.refused, "a failover to \(name) needs --allow-data-loss. \(loss ?? "")")
      }
      let isHistorySplit: Bool = !regionsAhead(in: state.record).isEmpty
      try await driver.serialized {
        // A primary that only waits keeps its term, because a new one could supersede that of its successor.
        if !state.isPrimary || state.isBehind {
          try await replicator.perform { machine throws(VolumeError) in
            try machine.record(.failover)
            try machine.promote(isHistorySplit: isHistorySplit)
          }
        }
        await driver.endWait(of: self)
      }
    }
    try await awaitWriter(in: successor)
    let milliseconds = SystemClock.now.nanoseconds(since: began) / 1_000_000
    return .regionChange(
      RegionChange(from: state.record.primary, to: successor, milliseconds: milliseconds, loss: loss))
  }
  private func changeRecord(_ body: @escaping @Sendable (inout GlobalRecord) -> Void) async throws(ManagementError) {
    guard try joined().isPrimary else { throw ManagementError(.refused, "\(name) is no longer the primary") }
    do { try await replicator.perform { machine throws(VolumeError) in try machine.change(body) } } catch {
      throw ManagementError(error)
    }
  }
  private func awaitWriter(in region: String) async throws(ManagementError) {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.writerStartTimeout)
    while true {
      let record = try joined().record
      let other = region == name ? report : watch.member(region, of: record)?.report
      if other?.record?.term == record.term, other?.writer?.isAvailable == true { return }
      guard let other, record.primary == region, other.trouble == nil, SystemClock.now < deadline, !rpc.isClosed else {
        throw ManagementError(
          .failed, "\(region) is now the primary, but has no writer yet: \(other?.trouble ?? "it is unreachable")")
      }
      await onThread { _ = ThreadSignal().wait(milliseconds: 5) }
    }
  }

  private func handOver(to successor: String) async throws {
    let state = try joined()
    try check(successor, isIn: state.record)
    guard state.isPrimary, successor != name else {
      throw ManagementError(.refused, "\(state.record.primary) is already the primary")
    }
    if let reason = reasonForWaiting { throw ManagementError(.refused, "a switchover needs a writer. \(reason)") }
    guard watch.member(successor, of: state.record) != nil, replicator.view.secondaries[successor]?.position != nil
    else {
      throw ManagementError(
        .refused, "\(successor) is unreachable or has not finished its initial copy; see `borealis global status`")
    }
    await cluster.prepareHandover()
    // Keep serving clients until the successor has nearly caught up.
    try await awaitCommits(in: successor, upTo: replicator.view.vdl)
    let following = replicator.view.secondaries.filter { $0.value.isConnected && $0.value.position != nil }.keys
    try await cluster.holdingClients { try await driver.stopWriter() }
    guard let end = cluster.openedVolume?.vdl else { throw ClusterError.stopped }
    try await awaitCommits(in: successor, upTo: end)
    // Wait briefly for the other secondaries, because one that lacks a commit has to compare all its pages with the
    // successor's. A timeout costs only that comparison.
    for other in following where other != successor { try? await awaitCommits(in: other, upTo: end, milliseconds: 500) }
    try await replicator.perform { machine throws(VolumeError) in try machine.handOver(to: successor, after: end) }
  }
  private func awaitCommits(in region: String, upTo lsn: LSN, milliseconds: UInt64 = catchUpTimeout) async throws {
    let deadline = SystemClock.now.advanced(byMilliseconds: milliseconds)
    while true {
      let view = replicator.view
      if view.epoch == cluster.openedVolume?.epoch, view.secondaries[region]?.position?.lsn ?? 0 >= lsn.value { return }
      guard SystemClock.now < deadline else {
        throw ManagementError(
          .refused, "\(region) did not catch up within \(milliseconds / 1000) s; \(name) remains the primary")
      }
      try await Task.sleep(for: .milliseconds(2))
    }
  }

  private func leave(_ region: String, _ state: RegionState) async throws(ManagementError) -> String {
    try check(region, isIn: state.record)
    guard region != state.record.primary else {
      throw ManagementError(
        .refused, "\(region) is the primary and cannot be detached; detach the other Regions, or switch over first")
    }
    guard region == name else {
      try await changeRecord { $0.members.removeAll { $0.name == region } }
      return "\(region) was removed from the global database; if it comes back, it rejoins as a secondary"
    }
    guard state.position != nil else { throw ManagementError(.refused, "\(name) has not finished its initial copy") }
    let address = report.address
    try await driver.serialized {
      try await replicator.perform { machine throws(VolumeError) in
        try machine.record(.detach)
        try machine.found(at: address)
      }
    }
    // The primary adds every Region whose reports name the primary's global database, so it would undo a removal that
    // came too early. Once the writer runs here, this Region's reports name its new standalone database instead.
    try await awaitWriter(in: name)
    let isForgotten = (try? await ask(state.record.primary, .detach(name), state.record)) != nil
    let rest =
      isForgotten
      ? "" : "; \(state.record.primary) is unreachable, so run `borealis global detach DIRECTORY \(name)` there"
    return "\(name) is now a standalone database and accepts writes\(rest)"
  }
}
