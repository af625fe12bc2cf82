import Borealis
import BorealisGlobal
import BorealisSystem
import BorealisTCP

/// Has a Region's cluster do what its volume says: run the writer, or follow the primary.
actor RegionRoleController {
  /// Milliseconds between two looks, before something that has failed is tried again, and between copies of secrets.
  private static let (looking, retrying, copying): (UInt64, UInt64, UInt64) = (25, 500, 10_000)
  /// How long a primary that starts listens for word of a later one, where somebody is not heard, in milliseconds.
  private static let listening: UInt64 = 3000

  private let listensUntil = SystemClock.now.advanced(byMilliseconds: RegionRoleController.listening)
  /// Whether the cluster has the writer, or is getting it.
  private var isAppointed = false
  /// Changes that are under way and take their time; looks begin no other one meanwhile.
  private var changes = 0
  private var retryAt = Instant.zero
  /// The term that this process has seen the volume in while it listened, and so need not listen for again.
  private var begun: Term?
  /// The term in which another Region has been reachable, and whether the lack of one has been reported.
  private var confirmed: Term?
  private var hasWarned = false
  /// The opening of the primary that this secondary knows of.
  private var primaryOpening: (term: Term, epoch: UInt32)?
  /// The term whose secrets were copied last, and when they are copied again.
  private var copied: (term: Term, until: Instant)?
  private var isCopying = false
  /// What people were told last.
  private var told: (role: String, silent: Set<String>, isHolding: Bool) = ("", [], false)
  /// Why the last change has failed.
  private var failure: String?

  func run(_ host: RegionHost) async {
    repeat { await reconcile(host) } while (try? await Task.sleep(for: .milliseconds(Self.looking))) != nil
  }
  private func reconcile(_ host: RegionHost) async {
    let (view, others) = (host.replicator.view, host.watch.present)
    let known = host.options.following + (view.state?.record.members.map(\.address) ?? [])
    for address in known { if let address = try? TCPAddress(address) { host.desk.transport.dial(address) } }
    var trouble: String?
    let later = others.compactMap(\.report.record).filter { other in
      view.state.map { other.supersedes($0.record) } ?? false
    }
    .max { ($0.term, $0.revision) < ($1.term, $1.revision) }
    if isAppointed, let later, later.term != view.state?.record.term {
      // It does not wait for the writer's start, which may itself wait for a secondary that will never come.
      change(host) { await self.standDown(host, isOrderly: false) }
      isAppointed = false
    } else if changes == 0, SystemClock.now >= retryAt {
      trouble = decide(host, view, others, later)
    }
    await follow(host, view)
    offer(host, view)
    report(host, view, trouble)
  }

  /// Begins the next change, where one is due; says what keeps it from one.
  private func decide(
    _ host: RegionHost, _ view: Replicator.View, _ others: [RegionWatch.Heard], _ later: GlobalRecord?
  )
    -> String?
  {
    let volume = host.cluster.openedVolume
    if !isAppointed, volume?.hasEnded != false {
      guard volume?.isFenced != true else {
        return "another process has opened this Region's volume; restart the Region"
      }
      change(host) { try await host.cluster.openForFollowing() }
      return nil
    }
    guard view.epoch != nil, view.epoch == volume?.epoch else {
      if view.state == nil, let trouble = view.trouble { host.state.withLock { $0.refusal = trouble } }
      return nil
    }
    guard let state = view.state else { return join(host, view, others) }
    if let later, !state.isPrimary || later.term != state.record.term {
      change(host) { try await host.adopt(later) }
    } else if state.isPrimary {
      let isHeard = state.record.members.allSatisfy {
        $0.name == host.name || host.watch.member($0.name, of: state.record) != nil
      }
      if isHeard
        || state.record.members.contains(where: {
          $0.name != host.name && host.watch.member($0.name, of: state.record) != nil
        }) || state.record.term == begun
      {
        confirmed = state.record.term
      }
      let isAlone = confirmed != state.record.term && SystemClock.now >= listensUntil
      let waits = confirmed != state.record.term && host.options.waitsForSecondary
      if !isAppointed, !waits, isHeard || state.record.term == begun || SystemClock.now >= listensUntil {
        takeOver(host)
      }
      admit(host, state.record, others)
      host.state.withLock { $0.isWaiting = isAlone && waits }
      if isAlone, !hasWarned { host.cluster.post("primaryUnconfirmed", host.unconfirmedMessage, level: .warning) }
      hasWarned = isAlone
      if isAlone { return host.unconfirmedMessage }
    } else if state.record.primary == host.name {
      return "this Region is the primary but has lost its volume; fail over to another Region"
    }
    return nil
  }

  /// Runs a change beside the looks; where it fails, people are told, and nothing is begun for a moment.
  private func change(_ host: RegionHost, _ body: @escaping @Sendable () async throws -> Void) {
    changes += 1
    Task {
      let before = host.replicator.view.state?.record.term
      do {
        try await body()
        failure = nil
      } catch {
        if failure != "\(error)", !host.desk.isClosed { host.cluster.tell("Region \(host.name): \(error)", .error) }
        (failure, retryAt) = ("\(error)", SystemClock.now.advanced(byMilliseconds: Self.retrying))
        host.state.withLock { if !hasStarted { $0.refusal = "\(error)" } }
      }
      if let term = host.replicator.view.state?.record.term, before != nil, term != before { begun = term }
      changes -= 1
      host.changed.raise()
    }
  }
  private var hasStarted: Bool { !told.role.isEmpty }
  /// Runs an operator's change alone, once those under way have ended; ten seconds are waited for that.
  func serialized<T: Sendable>(_ host: RegionHost, _ body: @Sendable () async throws -> T) async throws(ManagementError)
    -> T
  {
    let deadline = SystemClock.now.advanced(byMilliseconds: 10_000)
    while changes > 0 {
      guard SystemClock.now < deadline, (try? await Task.sleep(for: .milliseconds(5))) != nil else {
        throw ManagementError(
          .refused, "another role change is in progress in \(host.name); see `borealis global status`")
      }
    }
    changes += 1
    defer {
      (changes, begun) = (changes - 1, host.replicator.view.state?.record.term)
      host.changed.raise()
    }
    do { return try await body() } catch { throw ManagementError(error) }
  }

  // MARK: Joining

  private func join(_ host: RegionHost, _ view: Replicator.View, _ others: [RegionWatch.Heard]) -> String? {
    let own = host.state.withLock { $0.report }
    let addresses = host.options.following.compactMap { try? TCPAddress($0) }
    let followed = others.filter { other in addresses.contains { host.desk.others(at: $0).contains(other.peer) } }
    guard let first = followed.first(where: { $0.report.record != nil })?.report, let record = first.record else {
      let isSure = followed.count >= addresses.count && followed.allSatisfy { $0.report.epoch > 0 }
      if host.options.mayFound ?? addresses.isEmpty, isSure || SystemClock.now >= listensUntil {
        let bound = host.cluster.configuration.recoveryPoint?.bound.nanoseconds
        change(host) {
          try await host.replicator.perform { machine throws(VolumeError) in
            try machine.found(at: own.address)
            try machine.change { $0.recoveryPoint = bound }
          }
        }
        return nil
      }
      return addresses.compactMap(host.desk.transport.trouble).first.map { "the Region cannot join: \($0)" }
    }
    if let refusal = whyNot(own, view, joining: first, others) {
      host.state.withLock { $0.refusal = refusal }
      return refusal
    }
    for member in record.members {
      if let address = try? TCPAddress(member.address) { host.desk.transport.dial(address) }
    }
    host.state.withLock { $0.report.joining = record.identity }
    if record.members.contains(where: { $0.name == own.name && $0.address == own.address }) {
      change(host) { try await host.adopt(record) }
    }
    return host.watch.member(record.primary, of: record) == nil
      ? "the Region cannot join: \(record.primary) is unreachable" : nil
  }
  private func whyNot(
    _ own: RegionReport, _ view: Replicator.View, joining other: RegionReport, _ all: [RegionWatch.Heard]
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
  /// Takes Regions in that ask for it, and notes new addresses.
  private func admit(_ host: RegionHost, _ record: GlobalRecord, _ others: [RegionWatch.Heard]) {
    let own = host.state.withLock { $0.report }
    let asking = others.map(\.report).filter {
      $0.name != own.name && $0.record?.identity ?? $0.joining == record.identity
    }
    var members = record.members
    for other in [own] + asking where asking.count(where: { $0.name == other.name }) <= 1 {
      if let i = members.firstIndex(where: { $0.name == other.name }) {
        members[i].address = other.address
      } else if members.count < GlobalRecord.membersMax {
        members.append(GlobalRecord.Member(name: other.name, address: other.address))
      }
    }
    guard members != record.members, changes == 0 else { return }
    let wanted = members
    change(host) {
      try await host.replicator.perform { machine throws(VolumeError) in
        try machine.change { if $0.members == record.members { $0.members = wanted } }
      }
    }
  }

  // MARK: The writer

  private func takeOver(_ host: RegionHost) {
    isAppointed = true
    change(host) {
      // A server that has followed another Region's log may be ahead of the volume here.
      await host.cluster.stopReaders()
      do {
        _ = try await host.cluster.takeOver(nil) {
          await self.isAppointed && host.replicator.view.state?.isPrimary == true
            ? nil : "another Region is the primary"
        }
      } catch {
        await self.standDown(host, isOrderly: false)
        throw error
      }
    }
  }
  /// Ends the writer, and closes the volume.
  func standDown(_ host: RegionHost, isOrderly: Bool) async {
    isAppointed = false
    await host.cluster.standDown(isOrderly: isOrderly)
    await host.cluster.stopReaders()
    host.gate.forgetWaiting()
  }

  // MARK: The primary, from a secondary

  private func primary(_ host: RegionHost, _ view: Replicator.View) -> RegionWatch.Heard? {
    guard let record = view.state?.record, record.primary != host.name,
      let other = host.watch.member(record.primary, of: record), other.report.record?.term == record.term
    else { return nil }
    return other
  }
  private func follow(_ host: RegionHost, _ view: Replicator.View) async {
    guard let term = view.state?.record.term, !isAppointed else { return }
    let other = primary(host, view)
    if let report = other?.report, report.isPrimary, report.epoch > 0,
      primaryOpening.map({ $0 != (term, report.epoch) }) ?? true
    {
      // The first opening that it hears of is the one that it has said hello to, and pages may be on their way.
      if primaryOpening != nil { Task { try? await host.replicator.perform { $0.beginSessionAnew() } } }
      primaryOpening = (term, report.epoch)
    }
    if let other { copySecrets(host, of: other, term) }
    // The readers of a server take its log from the writer itself.
    let writer = other?.report.writer.flatMap { $0.isAvailable ? $0 : nil }
    let isServer = host.secrets != nil
    let isReady = !isServer || writer != nil && copied?.term == term
    let revision = isServer ? term.nonce &+ UInt64(other?.report.epoch ?? 0) : 0
    await host.cluster.follow {
      let view = host.replicator.view
      guard isReady, view.isReadable, view.state?.record.term == term, let epoch = view.epoch else { return nil }
      return FollowedWriter(epoch: epoch, vdl: view.vdl, address: writer?.address?.value, revision: revision)
    }
  }
  /// Gets the passwords and the authority of the primary's servers.
  private func copySecrets(_ host: RegionHost, of other: RegionWatch.Heard, _ term: Term) {
    guard let secrets = host.secrets, other.report.writer != nil, !isCopying,
      copied.map({ $0.term != term || SystemClock.now >= $0.until }) ?? true
    else { return }
    isCopying = true
    Task {
      defer { isCopying = false }
      guard case .secrets(let texts)? = await host.desk.call(other.peer, .region, RegionRequest.secrets) as HostReply?
      else { return }
      await secrets.adopt(texts, writer: other.report.writer?.address?.value) { password in
        _ = await host.desk.call(other.peer, .region, RegionRequest.password(password)) as HostReply?
      }
      copied = (term, SystemClock.now.advanced(byMilliseconds: Self.copying))
    }
  }
  /// Has the writer endpoint lead to the primary, and cuts the clients of a writer that is gone.
  private func offer(_ host: RegionHost, _ view: Replicator.View) {
    let known = host.state.withLock { $0.remote }
    var offered: [OfferedInstance] = []
    if let other = primary(host, view), let writer = other.report.writer, let term = other.report.record?.term {
      let isKnown = known.map { ($0.host, $0.name.name, $0.run) == (other.peer, writer.name, writer.run) } ?? false
      let remote =
        (isKnown ? known : nil)
        ?? RemoteInstance(writer, of: other.peer, host.desk) { [weak host] in host?.noteForwarded($0, in: term) }
      remote.note(connections: writer.connections)
      let member = EndpointMember(
        "\(writer.name)@\(other.report.name)", role: .writer, zone: ZoneID(writer.zone), isAvailable: writer.isAvailable
      )
      offered = [OfferedInstance(member, isDraining: writer.isDraining, run: writer.run, engine: remote)]
    }
    let remote = offered.first?.engine as? RemoteInstance
    host.state.withLock { $0.remote = remote }
    host.cluster.setElsewhere(offered)
    if known !== remote { known?.terminate() }
  }

  // MARK: Telling

  private func report(_ host: RegionHost, _ view: Replicator.View, _ trouble: String?) {
    let writer = host.cluster.offered.first { $0.member.role == .writer && ($0.member.isAvailable || $0.isDraining) }
    let isNews = host.state.withLock { [failure] state in
      defer { (state.report.writer, state.report.trouble) = (writer.map(HostReport.Instance.init), trouble ?? failure) }
      return state.report.writer?.isAvailable != writer?.member.isAvailable
    }
    guard let state = view.state, writer != nil || !state.isPrimary else { return }
    let role =
      state.isPrimary
      ? "is the primary"
      : state.position == nil
        ? "is making its initial copy from \(state.record.primary)" : "replicates from \(state.record.primary)"
    if isNews || role != told.role { host.changed.raise() }
    if role != told.role { host.cluster.tell("Region \(host.name) \(role)", .info) }
    told.role = role
    for other in state.record.members.map(\.name) where other != host.name && SystemClock.now >= listensUntil {
      if host.watch.member(other, of: state.record) == nil {
        if host.watch.last(other, of: state.record) != nil, told.silent.insert(other).inserted {
          host.cluster.tell("Region \(other) is unreachable", .warning)
        }
      } else if told.silent.remove(other) != nil {
        host.cluster.tell("Region \(other) is reachable again", .info)
      }
    }
    let isHolding =
      host.gate.isHolding && !view.secondaries.keys.contains { host.watch.member($0, of: state.record) != nil }
    if isHolding, !told.isHolding {
      host.cluster.tell(
        "commits are waiting for a secondary; to release them, run `borealis global recovery-point DIRECTORY none`",
        .warning)
    }
    told.isHolding = isHolding
  }
}
