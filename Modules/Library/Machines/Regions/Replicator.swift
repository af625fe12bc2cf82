import Borealis
import BorealisGlobal
import BorealisSystem

/// Runs a Region's replication state machine on a dedicated thread.
///
/// The state machine is recreated from the volume after a failure, and whenever the cluster reopens the volume.
///
/// In the primary Region, it sends the log to the secondaries. In a secondary, it applies that log, or the result of a
/// page comparison, during which the pages are inconsistent and readers must be stopped.
final class Replicator: Sendable {
  typealias Machine = RegionMachine<ReplicatedVolume>
  /// A snapshot of the state machine that other threads can read.
  struct View: Sendable {
    /// The epoch of the open volume on which the state machine runs, or nil if it is not running.
    var epoch: VolumeEpoch?
    var state: RegionState?
    var vdl = LSN.zero
    /// Whether a secondary's pages form a consistent state of the current term, so that readers may use them.
    var isReadable = false
    /// Whether the volume has no pages of a database.
    var isEmpty = false
    /// Two sizes in pages: that of an object's first extent, and the maximum to which its later extents grow.
    ///
    /// A Region may join a global database only if both sizes equal those of the other Regions.
    var extentPages: [Int]?
    var secondaries: [String: Machine.Secondary] = [:]
    /// The last time at which each secondary had replicated everything up to the VDL, in nanoseconds since 1970.
    var caughtUpAt: [String: UInt64] = [:]
    var problem: String?
    /// Changes whenever a secondary's pages are about to diverge from those that readers have cached.
    fileprivate var interruptions = UInt64.random(in: 0...UInt64.max)

    /// A number that changes when the pages that readers have cached become invalid, so that they must restart.
    ///
    /// Despite its name, it is unrelated to a backup history.
    var history: UInt64? { state.map { $0.isPrimary ? $0.record.term.nonce : interruptions } }
  }
  /// A change to the state machine, which receives nil if none is running, and returns its error if it fails.
  private typealias Job = @Sendable (inout Machine?) -> VolumeError?
  private struct Inbox: Sendable {
    var messages: [(sender: PeerID, bytes: [UInt8])] = []
    var jobs: [Job] = []
    var (isOver, forgets) = (false, false)
  }
  /// Three delays in milliseconds: between the state machine's steps in a primary that has secondaries, between its
  /// steps in any other Region, and before it is recreated after a failure.
  private static let (sendInterval, idleInterval, failureDelay): (UInt64, UInt64, UInt64) = (5, 20, 500)
  /// The maximum number of queued messages; the flow control between Regions keeps the queue far shorter.
  private static let messagesMax = 1 << 16

  private let name: String
  private let cluster: Cluster
  private let gate: CommitGate
  private let rpc: RPCEndpoint
  private let watch: RegionWatch
  private let inbox = Guarded(Inbox())
  private let published = Guarded(View())
  private let changed = ThreadSignal()
  private let driver: RoleDriver
  private let hasOtherHosts: Bool
  /// The last volume epoch for which `shareWithOtherHosts` has guaranteed consistent pages.
  private let shared = Guarded<VolumeEpoch?>(nil)
  private let reopening = Guarded(false)

  init(
    _ name: String, _ driver: RoleDriver, _ gate: CommitGate, _ rpc: RPCEndpoint, _ watch: RegionWatch,
    hasOtherHosts: Bool
  ) {
    (self.name, cluster, self.gate, self.rpc, self.watch) = (name, driver.cluster, gate, rpc, watch)
    (self.driver, self.hasOtherHosts) = (driver, hasOtherHosts)
    rpc.listen(to: .replication) { [inbox, changed] sender, bytes in
      inbox.withLock { if $0.messages.count < Self.messagesMax { $0.messages.append((sender, bytes)) } }
      changed.raise()
    }
    _ = WorkerThread("replication") { [self] in run() }
  }
  var view: View { published.withLock { $0 } }
  /// Whether the state machine has asked the cluster to reopen the volume, and is waiting for the result.
  var isReopening: Bool { reopening.withLock { $0 } }
  /// Makes the thread check immediately whether the volume has been reopened.
  func wake() { changed.raise() }
  /// Discards the state machine and `view` after the volume was closed, because another host may now change the volume.
  func forget() {
    inbox.withLock { $0.forgets = true }
    published.withLock { $0 = View() }
    changed.raise()
  }
  /// Returns `view`, and if `isReadable` is set in it, guarantees that the pages stay consistent for the rest of its
  /// epoch.
  ///
  /// The readers of other hosts cannot be stopped reliably, because their hosts may be unreachable. Instead, the volume
  /// is reopened with a new epoch before its pages become inconsistent. A reader receives the log of only one epoch, so
  /// those readers never see the inconsistent pages.
  func shareWithOtherHosts() -> View {
    published.withLock { view in
      if view.isReadable, let epoch = view.epoch { shared.withLock { $0 = epoch } }
      return view
    }
  }

  /// Runs `body` on the replication thread between two steps; `view` reflects the change on return.
  func perform(_ body: @escaping @Sendable (inout Machine) throws(VolumeError) -> Void) async throws(VolumeError) {
    let failure: VolumeError? = await withCheckedContinuation { end in
      let job: Job = { [self] machine in
        var failure: VolumeError?
        if machine != nil {
          do throws(VolumeError) { try body(&machine!) } catch { failure = error }
          if let machine { publish(machine) }
        } else {
          failure = VolumeError(.unavailable, operation: "change", detail: "the volume of \(name) is not open")
        }
        end.resume(returning: failure)
        return failure
      }
      let isTaken = inbox.withLock { inbox in
        if !inbox.isOver { inbox.jobs.append(job) }
        return !inbox.isOver
      }
      var none: Machine?
      if isTaken { changed.raise() } else { _ = job(&none) }
    }
    if let failure { throw failure }
  }

  // MARK: The thread

  private func run() {
    var (opened, replicated, machine): (Volume?, ReplicatedVolume?, Machine?)
    var (pause, retryAt) = (Self.idleInterval, Instant.zero)
    while !rpc.isClosed {
      if pause > 0 { changed.wait(milliseconds: pause) }
      pause = Self.idleInterval
      if inbox.withLock({ exchange(&$0.forgets, with: false) }) {
        (opened, replicated, machine, retryAt) = (nil, nil, nil, .zero)
        published.withLock { $0 = View() }
      }
      let current = cluster.openedVolume.flatMap { $0.hasEnded ? nil : $0 }
      do throws(VolumeError) {
        if current !== opened || machine == nil && SystemClock.now >= retryAt {
          (opened, replicated, machine) = (current, nil, nil)
          published.withLock { ($0.epoch, $0.isReadable) = (nil, false) }
          if let current { (replicated, machine) = try begin(on: current) }
        }
        try runJobs(&machine)
        guard let replicated, machine != nil else {
          inbox.withLock { $0.messages = [] }
          if current == nil { pause = Self.failureDelay }
          continue
        }
        pause = try step(&machine!, replicated)
      } catch {
        (replicated, machine, retryAt) = (nil, nil, SystemClock.now.advanced(byMilliseconds: Self.failureDelay))
        // A fenced or closed volume is not reported as a problem, because that is normal when the writer changes.
        let isEnd = opened?.hasEnded != false || error.code == .fenced || error.code == .closed
        let problem = !isEnd ? "replication failed and is restarting: \(error)" : nil
        published.withLock { ($0.epoch, $0.problem) = (nil, problem) }
      }
    }
    machine = nil
    inbox.withLock { $0.isOver = true }
    // Without a state machine, this cannot throw: each remaining job reports the failure to its own caller.
    try? runJobs(&machine)
  }
  private func begin(on volume: Volume) throws(VolumeError) -> (ReplicatedVolume, Machine) {
    let replicated = ReplicatedVolume(volume) { [self] epoch in
      // This closure runs before the pages become inconsistent. It returns true if the volume must also be reopened,
      // because readers of other hosts may be following this epoch (see `shareWithOtherHosts`).
      published.withLock { ($0.isReadable, $0.interruptions) = (false, $0.interruptions &+ 1) }
      driver.wake()
      blocking { [cluster] in await cluster.stopReaders() }
      return shared.withLock { $0 } == epoch
    } reopeningBy: { [cluster, reopening] () throws(VolumeError) in
      reopening.withLock { $0 = true }
      defer { reopening.withLock { $0 = false } }
      // The state machine finishes its step on the reopened volume, and `run` then creates a new state machine.
      return try blocking { () async throws(VolumeError) in
        do throws(ClusterError) { return try await cluster.reopenVolume() } catch {
          throw VolumeError(.unavailable, operation: "open", detail: "\(error)")
        }
      }
    }
    var machine = try Machine(name, on: replicated, seed: .random(in: 0...UInt64.max))
    // The writer starts once the view has this epoch, so a secondary that is ahead must be noticed before that.
    if machine.isPrimary {
      var none: [Machine.Outgoing] = []
      observeSecondaries(&machine)
      _ = try machine.step(now: SystemClock.now, into: &none)
    }
    gate.hidesCommits = machine.state?.isWhole == false
    let isEmpty = machine.state == nil && replicated.span(from: PageID(object: ObjectID(1), index: 0)) == nil
    published.withLock { ($0.isEmpty, $0.vdl, $0.problem) = (isEmpty && !replicated.inherits, volume.vdl, nil) }
    let extentPages = [replicated.extent(of: MirrorMark.page).count, volume.metadata.extentPages]
    published.withLock { $0.extentPages = extentPages }
    publish(machine, volume.epoch)
    return (replicated, machine)
  }
  /// Runs the queued jobs, and throws if the state machine has to be recreated.
  ///
  /// After any error other than an invalid argument, the volume may contain changes that the state machine lacks.
  private func runJobs(_ machine: inout Machine?) throws(VolumeError) {
    while let job = inbox.withLock({ $0.jobs.isEmpty ? nil : $0.jobs.removeFirst() }) {
      if let failure = job(&machine), machine != nil, failure.code != .invalidArgument { throw failure }
    }
  }

  /// Passes the received messages to the state machine, runs one step, and sends its output.
  ///
  /// - Returns: The time for which the thread may sleep, in milliseconds.
  private func step(_ machine: inout Machine, _ volume: ReplicatedVolume) throws(VolumeError) -> UInt64 {
    var out: [Machine.Outgoing] = []
    var messages = inbox.withLock { inbox in
      defer { inbox.messages = [] }
      return inbox.messages[...]
    }
    observeSecondaries(&machine)
    while !machine.isFull, let (peer, bytes) = messages.popFirst() {
      // Accept messages only from the host that opened its Region's volume last. A host that it has replaced may keep
      // sending for some seconds.
      guard let report = watch.report(of: peer), let record = machine.state?.record,
        report.record?.identity == record.identity, watch.member(report.name, of: record)?.peer ?? peer == peer,
        !machine.isPrimary || machine.secondary(report.name).isChecked
      else { continue }
      guard let message = RegionMessage(bytes) else {
        rpc.countDropped(from: peer)
        continue
      }
      machine.receive(message, from: report.name, now: SystemClock.now, into: &out)
    }
    if !messages.isEmpty { inbox.withLock { $0.messages.insert(contentsOf: messages, at: 0) } }
    volume.tick()
    let isBusy = try machine.step(now: SystemClock.now, into: &out)
    if let interruption = machine.interruption.take() { logInterruption(interruption, at: machine.state?.position) }
    let problem =
      volume.inherits ? "replication is paused while the volume reads pages from a backup, as a clone does" : nil
    published.withLock { ($0.vdl, $0.problem) = (volume.vdl, problem) }
    publish(machine)
    for (other, message) in out {
      guard let record = machine.state?.record, let peer = watch.member(other, of: record)?.peer else { continue }
      rpc.notify(peer, .replication, bytes: message.encoded)
    }
    if isBusy || !messages.isEmpty { return 0 }
    return machine.isPrimary && machine.state?.record.members.count != 1 ? Self.sendInterval : Self.idleInterval
  }

  /// Passes a primary the positions of the reachable Regions, except those that know of a later term.
  private func observeSecondaries(_ machine: inout Machine) {
    guard machine.isPrimary, let record = machine.state?.record else { return }
    for member in record.members where member.name != name {
      guard let report = watch.member(member.name, of: record)?.report, let term = report.record?.term,
        term <= record.term
      else { continue }
      machine.observe(report.position, of: member.name)
    }
  }

  private func logInterruption(_ interruption: Machine.Interruption, at position: GlobalPosition?) {
    let reason =
      switch interruption {
      case .logIsGone: "the primary no longer retains that log, so pages are compared instead"
      case .logDoesNotFit: "the next commits cannot be applied individually, so they are applied as one batch"
      }
    cluster.post(.hosts("Region \(name) skips part of the log after LSN \(position?.lsn ?? 0): \(reason)", .warning))
  }
  /// Updates the `CommitGate` and `view`; `epoch` is passed only if the state machine was just created.
  private func publish(_ machine: Machine, _ epoch: VolumeEpoch? = nil) {
    var next = view
    let (state, before, wasReadable) = (machine.state, next.state, next.isReadable)
    gate.update { gate in
      // The gate delays commits to enforce the recovery point objective. It knows only the commits that this process
      // has acknowledged. When a primary's state machine is created, another process may have been the writer if there
      // is no earlier state or the Region has other hosts. The gate must then assume that every commit up to the VDL
      // was acknowledged, although the secondaries may lack some. Otherwise the gate keeps its state, except that it
      // starts empty in a new term, in which no commit has been acknowledged yet.
      if before == nil || hasOtherHosts, machine.isPrimary, epoch != nil {
        gate = RecoveryGate(after: next.vdl)
      } else if state?.record.term != before?.record.term {
        gate = RecoveryGate()
      }
      gate.bound = machine.bound
      gate.noteReplicated(machine.replicated)
    }
    (next.epoch, next.state, next.secondaries) = (epoch ?? next.epoch, state, [:])
    next.isReadable = state.map { $0.isWhole && !$0.isPrimary && $0.position?.term == $0.record.term } ?? false
    for member in state?.record.members ?? [] where machine.isPrimary && member.name != name {
      let secondary = machine.secondary(member.name)
      next.secondaries[member.name] = secondary
      if secondary.position?.lsn ?? 0 >= next.vdl.value { next.caughtUpAt[member.name] = SystemClock.wallClock }
    }
    published.withLock { [next] in $0 = next }
    let hasChanged: Bool = state?.record != before?.record || state?.isBehind != before?.isBehind
    if epoch != nil || hasChanged || next.isReadable != wasReadable { driver.wake() }
  }
}
