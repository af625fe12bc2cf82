public import Borealis
import BorealisGlobal
import BorealisSystem

// Switchover, failover and detach, which may be asked of any Region.
extension RegionHost {
  /// How long a switchover waits for the successor to have all commits, and anybody for a new writer, in milliseconds.
  private static let (catchingUp, starting): (UInt64, UInt64) = (10_000, 300_000)

  /// Makes a secondary the primary, and loses nothing: transactions under way end first, as far as they do in time.
  ///
  /// - Parameter region: nil: this one where it is a secondary, and else the most advanced one.
  /// - Returns: what happened, once the new writer takes connections.
  /// - Throws: `.refused` where either Region is not heard, or the secondary does not catch up within ten seconds; the
  ///   primary goes on then.
  @discardableResult
  public func switchover(to region: String? = nil) async throws(ManagementError) -> RegionChange {
    try change(in: try await handle(.switchover(to: region)))
  }
  /// Makes a secondary the primary with the commits that it has; the old one follows when it hears of that.
  ///
  /// - Parameters:
  ///   - region: nil: the most advanced one that is heard.
  ///   - allowingLoss: without it nothing changes, and the error says what would be lost.
  @discardableResult
  public func failover(to region: String? = nil, allowingLoss: Bool) async throws(ManagementError) -> RegionChange {
    try change(in: try await handle(.failover(to: region, allowsLoss: allowingLoss)))
  }
  /// Makes a secondary a database of its own with what it has, or has the primary forget one that is not heard.
  ///
  /// - Parameter region: nil: this one.
  public func detach(_ region: String? = nil) async throws(ManagementError) { _ = try await handle(.detach(region)) }
  /// Sets the recovery point, or takes it away; durable on return.
  public func setRecoveryPoint(_ bound: Duration?) async throws(ManagementError) {
    _ = try await handle(.recoveryPoint(milliseconds: bound?.wholeMilliseconds))
  }
  private func change(in reply: ManagementReply) throws(ManagementError) -> RegionChange {
    guard case .regionChange(let change) = reply else {
      throw ManagementError(.failed, "the Regions are of different versions")
    }
    return change
  }

  /// Carries out what concerns the global database; nil where it is this Region's own affair.
  package func forward(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply? {
    switch request {
    case .global(let request): return try await handle(request)
    case .failover where replicator.view.state?.isPrimary != true:
      throw ManagementError(
        .refused, "\(name) is a secondary Region; `borealis global switchover` brings the writer here")
    default: return nil
    }
  }
  /// Carries a request out, in the Region whose affair it is.
  private func handle(_ request: GlobalRequest) async throws(ManagementError) -> ManagementReply {
    if request == .status { return .global(status) }
    let record = try joined().record
    switch request {
    case .switchover(let wanted):
      let target = try successor(wanted ?? (record.primary == name ? nil : name), record)
      return try await ask(record.primary, .switchover(to: target), record)
    case .failover(let wanted, let allowsLoss):
      let target = try successor(wanted, record)
      return try await ask(target, .failover(to: target, allowsLoss: allowsLoss), record)
    case .detach(let wanted):
      let target = wanted ?? name
      let isThere = target == name || watch.member(target, of: record) != nil
      return try await ask(isThere ? target : record.primary, .detach(target), record)
    case .status, .recoveryPoint: return try await ask(record.primary, request, record)
    }
  }
  private func joined() throws(ManagementError) -> RegionState {
    guard let state = replicator.view.state else { throw ManagementError(.refused, "\(name) has not joined yet") }
    return state
  }
  private func check(_ region: String, isIn record: GlobalRecord) throws(ManagementError) {
    guard !record.members.contains(where: { $0.name == region }) else { return }
    throw ManagementError(
      .notFound, "there is no Region '\(region)'; there are: \(record.members.map(\.name).joined(separator: ", "))")
  }
  private func ask(_ region: String, _ request: GlobalRequest, _ record: GlobalRecord) async throws(ManagementError)
    -> ManagementReply
  {
    guard region != name else { return try await carryOut(request) }
    try check(region, isIn: record)
    guard let other = watch.member(region, of: record) else {
      let advice = region == record.primary ? "; where it is lost, `borealis global failover` goes on without it" : ""
      throw ManagementError(.refused, "\(region) is not heard in \(name)\(advice)")
    }
    switch await desk.call(other.peer, .region, RegionRequest.carryOut(request)) as HostReply? {
    case .managed(let reply): return reply
    case .failed(let error): throw error
    case .secrets, .performed, nil:
      throw ManagementError(.failed, "\(region) has not answered; `global status` shows what was done")
    }
  }
  func answer(_ request: RegionRequest) async -> HostReply {
    guard case .carryOut(let request) = request else {
      return .secrets(await onThread { [secrets] in secrets?.read() ?? [:] })
    }
    // A caller that goes away must not end a change halfway.
    return await Task { [self] in
      do throws(ManagementError) { return .managed(try await carryOut(request)) } catch { return .failed(error) }
    }.value
  }

  // MARK: This Region's part

  private func carryOut(_ request: GlobalRequest) async throws(ManagementError) -> ManagementReply {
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
      try await duty.serialized(self) { [successor] in try await handOver(to: successor) }
    case .failover(_, let allowsLoss):
      (successor, loss) = (name, try describeLoss(state))
      guard allowsLoss else {
        throw ManagementError(.refused, "a failover to \(name) needs --allow-data-loss. \(loss ?? "")")
      }
      try await duty.serialized(self) {
        try await replicator.perform { machine throws(VolumeError) in try machine.promote() }
      }
    }
    try await awaitWriter(in: successor)
    let milliseconds = SystemClock.now.nanoseconds(since: began) / 1_000_000
    return .regionChange(
      RegionChange(from: state.record.primary, to: successor, milliseconds: milliseconds, loss: loss))
  }
  private func changeRecord(_ body: @escaping @Sendable (inout GlobalRecord) -> Void) async throws(ManagementError) {
    guard try joined().isPrimary else { throw ManagementError(.refused, "\(name) is not the primary any more") }
    do { try await replicator.perform { machine throws(VolumeError) in try machine.change(body) } } catch {
      throw ManagementError(error)
    }
  }
  private func awaitWriter(in region: String) async throws(ManagementError) {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.starting)
    while true {
      let record = try joined().record
      let other = region == name ? report : watch.member(region, of: record)?.report
      if other?.record?.term == record.term, other?.writer?.isAvailable == true { return }
      guard let other, record.primary == region, other.trouble == nil, SystemClock.now < deadline, !desk.isClosed else {
        throw ManagementError(
          .failed, "\(region) was made the primary, and has no writer yet: \(other?.trouble ?? "it is not heard")")
      }
      await onThread { _ = ThreadSignal().wait(milliseconds: 5) }
    }
  }

  private func handOver(to successor: String) async throws {
    let state = try joined()
    try check(successor, isIn: state.record)
    guard state.isPrimary, successor != name else {
      throw ManagementError(.refused, "\(state.record.primary) is the primary already")
    }
    guard watch.member(successor, of: state.record) != nil, replicator.view.secondaries[successor]?.position != nil
    else {
      throw ManagementError(
        .refused, "\(successor) is not heard, or does not have all pages yet; `global status` shows which")
    }
    await cluster.prepareHandover()
    // Clients go on for as long as the successor is far behind.
    try await awaitCommits(in: successor, upTo: replicator.view.vdl)
    let following = replicator.view.secondaries.filter { $0.value.isConnected && $0.value.position != nil }.keys
    await duty.standDown(self, isOrderly: true)
    try await cluster.openForFollowing()
    guard let end = cluster.openedVolume?.vdl else { throw ClusterError.stopped }
    try await awaitCommits(in: successor, upTo: end)
    // Any other secondary that lacks a commit now has to compare all its pages with the successor's.
    for other in following where other != successor { try? await awaitCommits(in: other, upTo: end, milliseconds: 500) }
    try await replicator.perform { machine throws(VolumeError) in try machine.handOver(to: successor, after: end) }
  }
  private func awaitCommits(in region: String, upTo lsn: LSN, milliseconds: UInt64 = catchingUp) async throws {
    let deadline = SystemClock.now.advanced(byMilliseconds: milliseconds)
    while true {
      let view = replicator.view
      if view.epoch == cluster.openedVolume?.epoch, view.secondaries[region]?.position?.lsn ?? 0 >= lsn.value { return }
      guard SystemClock.now < deadline else {
        throw ManagementError(
          .refused, "\(region) has not caught up within \(milliseconds / 1000) s; \(name) stays the primary")
      }
      try await Task.sleep(for: .milliseconds(2))
    }
  }

  private func leave(_ region: String, _ state: RegionState) async throws(ManagementError) -> String {
    try check(region, isIn: state.record)
    guard region != state.record.primary else {
      throw ManagementError(.refused, "\(region) is the primary: detach the others, or switch over first")
    }
    guard region == name else {
      try await changeRecord { $0.members.removeAll { $0.name == region } }
      return "\(region) is forgotten; should it come back, it follows again"
    }
    guard state.position != nil else { throw ManagementError(.refused, "\(name) does not have all pages yet") }
    let address = report.address
    try await duty.serialized(self) {
      try await replicator.perform { machine throws(VolumeError) in try machine.found(at: address) }
    }
    // It is asked once this Region no longer says that it is a member, which would have it taken in again.
    try await awaitWriter(in: name)
    let isForgotten = (try? await ask(state.record.primary, .detach(name), state.record)) != nil
    let rest =
      isForgotten
      ? "" : "; \(state.record.primary) is not heard: tell it with `borealis global detach DIRECTORY \(name)`"
    return "\(name) is a database of its own, and takes writes\(rest)"
  }
}
