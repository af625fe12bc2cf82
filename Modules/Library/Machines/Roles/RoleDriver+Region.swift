import Borealis
import BorealisGlobal
import BorealisLeadership
import BorealisSystem
import BorealisTCP

/// The role driver's state for changes to the Region's `GlobalRecord`.
///
/// That record lists the Regions, and names the primary and its term. Each Region stores a copy in its volume.
struct RegionMembership: Sendable {
  /// Whether the role driver may poll at its idle rate, as far as the Region is concerned.
  ///
  /// That is the case if this host has the volume closed and follows another host of the Region. It is also the case if
  /// replication is running as the primary or as a secondary, and `isRetrying` is false.
  var isSettled = true
  /// The state that was last reported in events, so that no event is repeated.
  var logged = (role: "", problem: String?.none, isHolding: false)
  fileprivate var (isChanging, isSwitchingOver) = (false, false)
  fileprivate var retryAt = Instant.zero
  /// The time at which a Region that may create a global database stops waiting to find an existing one.
  fileprivate let foundsAt = SystemClock.now.advanced(byMilliseconds: 3000)
  /// The newest record that another Region reports, if it supersedes this Region's record.
  fileprivate var later: GlobalRecord?
  /// The primary's term and volume epoch, as this secondary last saw them.
  fileprivate var primaryOpening: (term: Term, epoch: UInt32)?
  /// The problem that prevents the Region from assuming its role.
  fileprivate var problem: String?

  /// Whether a change is in progress or has failed recently.
  var isRetrying: Bool { isChanging || SystemClock.now < retryAt.advanced(byMilliseconds: 1000) }
}

// Joins a global database and follows changes to its record. Only the process that has the volume open changes the
// record. Its role controller is in the state `writing` if the writer's engine runs, and in the state `holding` if only
// replication uses the volume.
extension RoleDriver {
  /// Dials the other Regions, and returns this Region's role and term, and what it has learned from the others.
  func observe(_ region: RegionHost) -> RoleController.Region {
    let (view, others, record) = (region.replicator.view, region.watch.present, region.record)
    let isHolder = controller.state != .following
    region.state.withLock { state in
      (state.isHolder, state.lastRecord) = (isHolder || host == nil, record)
      if let host { state.report.address = host.regionAddresses.joined(separator: ",") }
    }
    let own = region.state.withLock { $0.report.address }
    let known = region.following + (record?.members.map(\.address) ?? [])
    for address in (known + [own]).flatMap(RegionReport.addresses) { region.rpc.transport.dial(address) }
    var inputs = RoleController.Region()
    (inputs.isChanging, inputs.isSwitchingOver) = (membership.isChanging, membership.isSwitchingOver)
    inputs.waitsForSecondary = region.options.waitsForSecondary
    if view.epoch != nil, view.epoch == cluster.openedVolume?.epoch {
      inputs.role = view.state?.isPrimary == true ? .primary : .secondary
      inputs.isBehind = view.state?.isBehind == true
      inputs.hasCheckedAll = inputs.role == .primary && view.secondaries.values.allSatisfy(\.isChecked)
    }
    membership.later = others.compactMap(\.report.record).filter { other in record.map(other.supersedes) ?? false }
      .max { ($0.term, $0.revision) < ($1.term, $1.revision) }
    guard let record else { return inputs }
    (inputs.term, inputs.isSuperseded) = (record.term.nonce, membership.later.map { $0.term != record.term } ?? false)
    // `record` was read after `view`. If the term has changed in between, this Region may no longer be the primary.
    if view.state?.record.term != record.term, inputs.role == .primary { inputs.role = .unknown }
    return inputs
  }

  /// Starts the next change of the Region's record, if one is due.
  func maintain(_ region: RegionHost, isFenced: Bool) {
    let view = region.replicator.view
    let isCurrent = view.epoch != nil && view.epoch == cluster.openedVolume?.epoch
    membership.problem = isFenced ? "another process has opened this Region's volume; restart the Region" : nil
    membership.isSettled = controller.state == .following || isCurrent && view.state != nil && !membership.isRetrying
    if !isCurrent, view.state == nil, let problem = view.problem { region.state.withLock { $0.refusal = problem } }
    if let report = region.primary?.report, let term = report.record?.term, report.isPrimary, report.epoch > 0,
      membership.primaryOpening.map({ $0 != (term, report.epoch) }) ?? true
    {
      // A new term or epoch means that the primary has reopened its volume. That ends its replication sessions, so
      // start a new session. The first report has no predecessor to compare with and causes no restart, because a
      // needless restart could interrupt the transfer of pages. The call fails only if replication is not running, and
      // replication begins a new session anyway when it starts.
      if membership.primaryOpening != nil { Task { try? await region.replicator.perform { $0.restartSession() } } }
      membership.primaryOpening = (term, report.epoch)
    }
    guard isCurrent, controller.state == .holding || controller.state == .writing, !membership.isChanging,
      SystemClock.now >= membership.retryAt
    else { return }
    guard let state = view.state else { return membership.problem = join(region, view) }
    if let later = membership.later, later.supersedes(state.record), !state.isPrimary || later.term != state.record.term
    {
      if controller.state == .holding { change { try await region.adopt(later) } }
    } else if state.isPrimary {
      admit(region, state.record)
    } else if state.record.primary == region.name {
      membership.problem = "this Region is the primary but has lost its volume; fail over to another Region"
    }
  }
  private func change(_ body: @escaping @Sendable () async throws -> Void) {
    precondition(!membership.isChanging, "changes of a Region run one at a time")
    membership.isChanging = true
    Task {
      do {
        try await body()
        if controller.duty != .failed { note(failure: nil) }
      } catch {
        note(failure: "\(error)")
        membership.retryAt = SystemClock.now.advanced(byMilliseconds: 500)
      }
      endChange()
    }
  }
  private func endChange() {
    (membership.isChanging, membership.isSwitchingOver) = (false, false)
    region?.changed.raise()
    wake()
  }
  /// Runs an operator's change to the Region exclusively, after waiting up to ten seconds for other changes to end.
  func serialized<T: Sendable>(_ body: @Sendable () async throws -> T) async throws(ManagementError) -> T {
    let deadline = SystemClock.now.advanced(byMilliseconds: 10_000)
    while membership.isChanging || controller.state != .holding && controller.state != .writing {
      guard SystemClock.now < deadline, (try? await Task.sleep(for: .milliseconds(5))) != nil else {
        throw ManagementError(
          .refused,
          "another role change is in progress in \(region?.name ?? "the Region"); see `borealis global status`")
      }
    }
    membership.isChanging = true
    defer { endChange() }
    do { return try await body() } catch { throw ManagementError(error) }
  }
  /// Stops the writer for the rest of a `serialized` change, and returns when the volume is open without an engine.
  func stopWriter() async throws {
    precondition(membership.isChanging, "a switchover stops the writer within a serialized change")
    let assignment = controller.served
    membership.isSwitchingOver = true
    wake()
    while controller.state != .holding {
      guard region != nil, failure == nil, host.map(\.assignment) ?? assignment == assignment else {
        throw ManagementError(.failed, "the switchover was interrupted: \(failure ?? "the writer's host has changed")")
      }
      try await Task.sleep(for: .milliseconds(2))
    }
  }

  // MARK: Joining

  /// Takes the next step to join or create a global database, and returns the problem that prevents this, if any.
  private func join(_ region: RegionHost, _ view: Replicator.View) -> String? {
    let (own, others) = (region.state.withLock { $0.report }, region.watch.present)
    let addresses = region.following.flatMap(RegionReport.addresses)
    // Only the host that has a Region's volume open reports the record. The configured address may be that of another
    // host, so dial all hosts of that Region.
    let dialed = others.filter { other in addresses.contains { region.rpc.others(at: $0).contains(other.peer) } }
    for address in dialed.map(\.report.address).flatMap(RegionReport.addresses) { region.rpc.transport.dial(address) }
    let followed = others.filter { other in dialed.contains { $0.report.name == other.report.name } }
    guard let first = followed.first(where: { $0.report.record != nil })?.report, let record = first.record else {
      let isSure = dialed.count >= addresses.count && dialed.allSatisfy { $0.report.epoch > 0 }
      if region.options.mayFound ?? addresses.isEmpty, isSure || SystemClock.now >= membership.foundsAt {
        let bound = cluster.configuration.recoveryPoint?.bound.nanoseconds
        change {
          try await region.replicator.perform { machine throws(VolumeError) in
            try machine.found(at: own.address)
            try machine.change { $0.recoveryPoint = bound }
          }
        }
        return nil
      }
      return addresses.compactMap(region.rpc.transport.connectionError).first.map { "the Region cannot join: \($0)" }
    }
    if let refusal = joinRefusal(own, view, joining: first, others) {
      region.state.withLock { $0.refusal = refusal }
      return refusal
    }
    for address in record.members.map(\.address).flatMap(RegionReport.addresses) { region.rpc.transport.dial(address) }
    region.state.withLock { $0.report.joining = record.identity }
    if record.members.contains(where: { $0.name == own.name && $0.address == own.address }) {
      change { try await region.adopt(record) }
    }
    return region.watch.member(record.primary, of: record) == nil
      ? "the Region cannot join: \(record.primary) is unreachable" : nil
  }
  private func joinRefusal(
    _ own: RegionReport, _ view: Replicator.View, joining other: RegionReport, _ all: [RegionWatch.Received]
  )
    -> String?
  {
    guard view.isEmpty else {
      return "the Region's volume has data that replication would overwrite; use empty storage"
    }
    guard (own.engine, own.pageSize) == (other.engine, other.pageSize) else {
      return
        "\(other.name) uses \(other.engine) with pages of \(other.pageSize) bytes; use the same settings in this Region"
    }
    guard other.isEncrypted != true || own.isEncrypted == true else {
      return "\(other.name) is encrypted, so this Region needs a key too; create it in a new directory with --key"
    }
    if let pages = other.extentPages, pages != view.extentPages, let first = pages.first, let full = pages.last {
      return
        "\(other.name) has firstExtentPages \(first) and extentPages \(full); recreate this Region with the same values"
    }
    guard !all.contains(where: { $0.report.name == own.name && $0.report.record?.identity == other.record?.identity })
    else {
      return "another Region is already named '\(own.name)'; choose a different name"
    }
    guard let members = other.record?.members, members.count >= GlobalRecord.membersMax,
      !members.contains(where: { $0.name == own.name })
    else { return nil }
    return "the database already has the maximum of \(members.count) Regions; detach one first"
  }
  /// Admits Regions that ask to join, and records new addresses.
  private func admit(_ region: RegionHost, _ record: GlobalRecord) {
    let own = region.state.withLock { $0.report }
    let asking = region.watch.present.map(\.report).filter {
      $0.name != own.name && $0.record?.identity ?? $0.joining == record.identity
    }
    var members = record.members
    for other in [own] + asking where asking.count(where: { $0.name == other.name }) <= 1 {
      if let i = members.firstIndex(where: { $0.name == other.name }) {
        members[i].address = other.address
      } else if members.count < GlobalRecord.membersMax, own.isEncrypted != true || other.isEncrypted == true {
        members.append(GlobalRecord.Member(name: other.name, address: other.address))
      }
    }
    guard members != record.members else { return }
    change { [members] in
      try await region.replicator.perform { machine throws(VolumeError) in
        try machine.change { if $0.members == record.members { $0.members = members } }
      }
    }
  }

  // MARK: Reports

  /// Updates the Region's next report, and posts events for what has changed.
  func report(_ region: RegionHost) {
    let (view, isUnconfirmed) = (region.replicator.view, controller.isUnconfirmed(now: SystemClock.now))
    let writer = cluster.offered.first { $0.member.role == .writer && ($0.member.isAvailable || $0.isDraining) }
    let behind: String? = region.behindMessage(view.state)
    let problem = membership.problem ?? behind ?? (isUnconfirmed ? region.unconfirmedMessage(view) : nil)
    let isWaiting = behind != nil || isUnconfirmed && region.options.waitsForSecondary
    let hasChanged = region.state.withLock { [failure] state in
      defer { state.report.writer = writer.map(HostReport.Instance.init) }
      (state.report.trouble, state.report.isWaiting) = (
        membership.problem ?? failure ?? problem, isWaiting ? true : nil
      )
      return state.report.writer?.isAvailable != writer?.member.isAvailable
    }
    cluster.setReasonForNoWriter(region.reasonForWaiting)
    if let problem, problem != membership.logged.problem {
      if membership.problem == nil {
        cluster.post(.primaryUnconfirmed, problem)
      } else if host != nil {
        // A Region that runs in a single process needs no event, because `RegionHost.start` throws the problem.
        cluster.post(.hosts("Region \(region.name): \(problem)", .warning))
      }
    }
    membership.logged.problem = problem ?? (membership.isChanging ? membership.logged.problem : nil)
    if hasChanged { region.changed.raise() }
    guard let state = view.state, writer != nil || !state.isPrimary else { return }
    let (primary, others) = (state.record.primary, state.record.members.map(\.name).filter { $0 != region.name })
    let role =
      state.isPrimary
      ? "is the primary"
      : state.position == nil ? "is making its initial copy from \(primary)" : "replicates from \(primary)"
    if role != membership.logged.role {
      region.changed.raise()
      cluster.post(.hosts("Region \(region.name) \(role)", .info))
    }
    membership.logged.role = role
    for other in others where region.watch.last(other, of: state.record) != nil {
      logReachability("Region \(other)", isReachable: region.watch.member(other, of: state.record) != nil)
    }
    let isHolding = region.gate.isHolding && !others.contains { region.watch.member($0, of: state.record) != nil }
    if isHolding, !membership.logged.isHolding {
      cluster.post(
        .hosts(
          "commits are waiting for a secondary; to release them, run `borealis global recovery-point DIRECTORY none`",
          .warning))
    }
    membership.logged.isHolding = isHolding
  }
}
