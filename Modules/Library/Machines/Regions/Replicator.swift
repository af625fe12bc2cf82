import Borealis
import BorealisGlobal
import BorealisSystem

/// Runs a Region's state machine on a thread of its own, on whatever opening of the volume the cluster has.
final class Replicator: Sendable {
  typealias Machine = RegionMachine<ReplicatedVolume>
  /// What the machine has said last.
  struct View: Sendable {
    /// The opening that it runs on; nil while there is none.
    var epoch: VolumeEpoch?
    var state: RegionState?
    var vdl = LSN.zero
    /// Whether a secondary's pages are a state of the present term, and so may be read.
    var isReadable = false
    /// Whether the volume has no pages of a database.
    var isEmpty = false
    /// The pages of an object's first extent, and of a full one.
    var extentPages: [Int]?
    var secondaries: [String: Machine.Secondary] = [:]
    /// When each of them was last seen to have all that was durable, in nanoseconds since 1970.
    var caughtUpAt: [String: UInt64] = [:]
    var trouble: String?
    /// Changes whenever the pages of a secondary are about to leave the history that readers have cached.
    fileprivate var interruptions = UInt64.random(in: 0...UInt64.max)

    /// Identifies the sequence of states that the pages go through; readers restart when it changes.
    var history: UInt64? { state.map { $0.isPrimary ? $0.record.term.nonce : interruptions } }
  }
  /// A change of the machine; it is given nil where there is none, and returns what it has failed with.
  private typealias Job = @Sendable (inout Machine?) -> VolumeError?
  private struct Mail: Sendable {
    var messages: [(sender: PeerID, bytes: [UInt8])] = []
    var jobs: [Job] = []
    var (isOver, forgets) = (false, false)
  }
  /// Milliseconds between two steps of a primary that sends, between two of anybody else, and after a failure.
  private static let (sending, idling, resting): (UInt64, UInt64, UInt64) = (5, 20, 500)
  /// Messages that wait for the thread, at most; the windows of sessions keep them far below.
  private static let messagesMax = 1 << 16

  private let name: String
  private let cluster: Cluster
  private let gate: CommitGate
  private let desk: RPCEndpoint
  private let watch: RegionWatch
  private let mail = Guarded(Mail())
  private let published = Guarded(View())
  private let changed = ThreadSignal()
  private let driver: RoleDriver
  private let hasOtherHosts: Bool
  /// The last opening that the readers of other hosts were invited to follow.
  private let shared = Guarded<VolumeEpoch?>(nil)
  private let reopening = Guarded(false)

  init(
    _ name: String, _ driver: RoleDriver, _ gate: CommitGate, _ desk: RPCEndpoint, _ watch: RegionWatch,
    hasOtherHosts: Bool
  ) {
    (self.name, cluster, self.gate, self.desk, self.watch) = (name, driver.cluster, gate, desk, watch)
    (self.driver, self.hasOtherHosts) = (driver, hasOtherHosts)
    desk.listen(to: .replication) { [mail, changed] sender, bytes in
      mail.withLock { if $0.messages.count < Self.messagesMax { $0.messages.append((sender, bytes)) } }
      changed.raise()
    }
    _ = WorkerThread("replication") { [self] in run() }
  }
  var view: View { published.withLock { $0 } }
  /// Whether replication itself is opening the volume again.
  var isReopening: Bool { reopening.withLock { $0 } }
  /// Has the thread look for a new opening of the volume at once.
  func wake() { changed.raise() }
  /// Discards what was read from the volume, after it has been closed.
  func forget() {
    mail.withLock { $0.forgets = true }
    published.withLock { $0 = View() }
    changed.raise()
  }
  /// Returns the view, and if it is readable, guarantees that its opening will only show states of the database.
  ///
  /// The readers of other hosts cannot be stopped reliably, because their hosts may be unreachable. But a reader gets
  /// the log of one opening only, so the volume is opened again before its pages become inconsistent.
  func shareWithOtherHosts() -> View {
    published.withLock { view in
      if view.isReadable, let epoch = view.epoch { shared.withLock { $0 = epoch } }
      return view
    }
  }

  /// Has the thread call the machine between two steps; the view shows the change on return.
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
      let isTaken = mail.withLock { mail in
        if !mail.isOver { mail.jobs.append(job) }
        return !mail.isOver
      }
      var none: Machine?
      if isTaken { changed.raise() } else { _ = job(&none) }
    }
    if let failure { throw failure }
  }

  // MARK: The thread

  private func run() {
    var (opened, replicated, machine): (Volume?, ReplicatedVolume?, Machine?)
    var (pause, retryAt) = (Self.idling, Instant.zero)
    while !desk.isClosed {
      if pause > 0 { changed.wait(milliseconds: pause) }
      pause = Self.idling
      if mail.withLock({ exchange(&$0.forgets, with: false) }) {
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
          mail.withLock { $0.messages = [] }
          if current == nil { pause = Self.resting }
          continue
        }
        pause = try step(&machine!, replicated)
      } catch {
        (replicated, machine, retryAt) = (nil, nil, SystemClock.now.advanced(byMilliseconds: Self.resting))
        // Each new writer of this Region opens the volume anew, and so fences the opening before.
        let isEnd = opened?.hasEnded != false || error.code == .fenced || error.code == .closed
        let trouble = !isEnd ? "replication failed and is restarting: \(error)" : nil
        published.withLock { ($0.epoch, $0.trouble) = (nil, trouble) }
      }
    }
    machine = nil
    mail.withLock { $0.isOver = true }
    try? runJobs(&machine)
  }
  private func begin(on volume: Volume) throws(VolumeError) -> (ReplicatedVolume, Machine) {
    // Levels 2 and 3 change nothing between Regions, so a new Region can still join one of release 0.2.0.
    if volume.metadata.formatLevel > 3 { desk.transport.raiseFormatLevel(to: volume.metadata.formatLevel) }
    let replicated = ReplicatedVolume(volume) { [self] epoch in
      published.withLock { ($0.isReadable, $0.interruptions) = (false, $0.interruptions &+ 1) }
      driver.wake()
      blocking { [cluster] in await cluster.stopReaders() }
      return shared.withLock { $0 } == epoch
    } openingAnewBy: { [cluster, reopening] () throws(VolumeError) in
      reopening.withLock { $0 = true }
      defer { reopening.withLock { $0 = false } }
      // The machine ends its step on the new opening, and `run` makes another one for that.
      return try blocking { () async throws(VolumeError) in
        do throws(ClusterError) { return try await cluster.openAnew() } catch {
          throw VolumeError(.unavailable, operation: "open", detail: "\(error)")
        }
      }
    }
    let machine = try Machine(name, on: replicated, seed: .random(in: 0...UInt64.max))
    gate.hidesCommits = machine.state?.isWhole == false
    let isEmpty = machine.state == nil && replicated.span(from: PageID(object: ObjectID(1), index: 0)) == nil
    published.withLock { ($0.isEmpty, $0.vdl, $0.trouble) = (isEmpty && !replicated.inherits, volume.vdl, nil) }
    let extentPages = [replicated.extent(of: MirrorMark.page).count, volume.metadata.extentPages]
    published.withLock { $0.extentPages = extentPages }
    publish(machine, volume.epoch)
    return (replicated, machine)
  }
  /// A job that has failed at anything but its arguments may have left the volume ahead of the machine.
  private func runJobs(_ machine: inout Machine?) throws(VolumeError) {
    while let job = mail.withLock({ $0.jobs.isEmpty ? nil : $0.jobs.removeFirst() }) {
      if let failure = job(&machine), machine != nil, failure.code != .invalidArgument { throw failure }
    }
  }

  /// Gives the machine what has come, and sends what it says; how long the thread may wait then, in milliseconds.
  private func step(_ machine: inout Machine, _ volume: ReplicatedVolume) throws(VolumeError) -> UInt64 {
    var out: [Machine.Outgoing] = []
    var messages = mail.withLock { mail in
      defer { mail.messages = [] }
      return mail.messages[...]
    }
    while !machine.isFull, let (peer, bytes) = messages.popFirst() {
      // A host that has lost its Region's volume may keep sending for some seconds.
      guard let report = watch.report(of: peer), let record = machine.state?.record,
        report.record?.identity == record.identity, watch.member(report.name, of: record)?.peer ?? peer == peer
      else { continue }
      guard let message = RegionMessage(bytes) else {
        desk.countDropped(from: peer)
        continue
      }
      machine.receive(message, from: report.name, now: SystemClock.now, into: &out)
    }
    if !messages.isEmpty { mail.withLock { $0.messages.insert(contentsOf: messages, at: 0) } }
    volume.tick()
    let isBusy = try machine.step(now: SystemClock.now, into: &out)
    if let interruption = machine.interruption.take() { tell(interruption, at: machine.state?.position) }
    let trouble =
      volume.inherits ? "replication is paused while the volume reads pages from a backup, as a clone does" : nil
    published.withLock { ($0.vdl, $0.trouble) = (volume.vdl, trouble) }
    publish(machine)
    for (other, message) in out {
      guard let record = machine.state?.record, let peer = watch.member(other, of: record)?.peer else { continue }
      desk.tell(peer, .replication, bytes: message.encoded)
    }
    if isBusy || !messages.isEmpty { return 0 }
    return machine.isPrimary && machine.state?.record.members.count != 1 ? Self.sending : Self.idling
  }

  private func tell(_ interruption: Machine.Interruption, at position: GlobalPosition?) {
    let reason =
      switch interruption {
      case .logIsGone: "the primary no longer retains that log, so pages are compared instead"
      case .logDoesNotFit: "the next commits cannot be applied individually, so they are applied as one batch"
      }
    cluster.tell("Region \(name) skips part of the log after LSN \(position?.lsn ?? 0): \(reason)", .warning)
  }
  private func publish(_ machine: Machine, _ epoch: VolumeEpoch? = nil) {
    var next = view
    let (state, before, wasReadable) = (machine.state, next.state, next.isReadable)
    gate.update { gate in
      // What another process has acknowledged is not known, and in a new term nothing has been.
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
    if epoch != nil || state?.record != before?.record || next.isReadable != wasReadable { driver.wake() }
  }
}
