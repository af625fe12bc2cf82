import BorealisCore

/// Decides whether one process follows another host, holds the volume for replication, or runs the writer.
///
/// The writer assignment says which host *holds* the volume, that is, opens it for writing. In a global database, a
/// record in the volume says whether the Region is the primary, whose host runs the writer, or a secondary. If a Region
/// runs in a single process, the writer assignment always names that process.
///
///     following ──▶ opening ──▶ holding ──▶ promoting ──▶ writing
///         ▲                        │                         │
///         └──────── demoting ◀─────┴─────────────────────────┘
///
/// Outside a global database, a host goes directly from `following` to `promoting`. An action that fails leads back to
/// `following`. The caller performs each action, calls `step` meanwhile, and calls `finish` when the action has ended.
package struct RoleController: Sendable {
  package enum State: Sendable {
    /// The volume is closed, and the readers follow another host.
    case following
    case opening
    /// The volume is open without an engine, and replication reads or writes it.
    case holding
    case promoting
    case writing
    case demoting
  }
  package enum Action: Equatable, Sendable {
    /// Open the volume without an engine.
    case open
    /// Open the volume and make an instance the writer.
    case promote
    /// Make the action in progress end soon.
    ///
    /// `step` keeps returning `cancel` until that action has ended. The caller then calls `finish` once, for the
    /// canceled action; `cancel` itself needs no such call.
    case cancel
    /// Stop the writer, if there is one, and close the volume. If `isGraceful` is true, open transactions may finish.
    case demote(isGraceful: Bool)
  }
  /// The component that caused an action to fail.
  package enum Failure: Sendable { case store, engine, other }
  /// What a process knows of its Region, from the volume or from the host that holds it.
  package struct Region: Sendable {
    package enum Role: Sendable { case unknown, secondary, primary }

    /// The Region's role, which is unknown until this process has opened the volume and read the role from it.
    ///
    /// A Region that has not joined the global database yet counts as a secondary.
    package var role = Role.unknown
    /// Identifies the term of the global database, if it is known.
    package var term: UInt64?
    /// Whether another Region reports a later term.
    package var isSuperseded = false
    /// Whether this Region is the primary, but has lost commits that a secondary has.
    package var isBehind = false
    /// Whether the configuration of the global database is being changed, and whether the change is a switchover.
    package var (isChanging, isSwitchingOver) = (false, false)
    /// Whether this primary has heard from every other Region since it opened the volume, and none was ahead of it.
    package var hasCheckedAll = false
    /// Whether a starting primary must reach the other Regions before it writes, however long that takes.
    package var waitsForSecondary = true

    package init() {}
  }
  /// What the process knows; `HostRules` derives the part that depends on other hosts and on the writer lease.
  package struct Inputs: Sendable {
    /// The highest writer assignment that the process knows.
    package var assignment: WriterAssignment?
    /// Whether the old writer of a planned failover has stopped, or is no longer waited for.
    package internal(set) var mayBegin = true
    /// Whether the host must not hold the volume, even if the writer assignment names it.
    ///
    /// For example, its writer lease has expired, or an older process uses the same host name.
    package internal(set) var isExcluded = false
    /// Whether the writer lease has expired on a host that can keep all clients away from its database server.
    ///
    /// This has the effect of `isExcluded`, except that a running writer is kept for as long as it is assigned.
    /// An overload can expire every lease, and restarting all writers would prolong it.
    package internal(set) var isSuspended = false
    /// Whether a writer accepts connections on this host, and whether one does so on another host of the cluster.
    package var (hasWriter, hasWriterElsewhere) = (false, false)
    /// Whether another process has opened the volume, or no instance of this host could replace a failed writer.
    package var hasFailed = false
    /// Whether the volume is open; it is only considered in the state `holding`.
    package var isOpen = true
    /// Nil outside a global database.
    package var region: Region?

    package init(_ assignment: WriterAssignment?) { self.assignment = assignment }
  }
  /// The delay before a failed action is retried, in milliseconds; repeated engine failures double it, up to 16 s.
  private static let retryDelay: UInt64 = 500

  package private(set) var state = State.following
  /// The assignment under which the process holds the volume or is opening it.
  package private(set) var served: WriterAssignment?
  /// The time that a starting primary waits for unreachable Regions to report a later term, in milliseconds.
  package var listening: UInt64 = 3000
  package var plantedBug: LeadershipBug?
  private let host: String
  private var inputs = Inputs(nil)
  /// Whether the process has begun to give the volume up; it finishes doing so even if a new assignment names its host.
  private var isCanceled = false
  private var failure: (kind: Failure, assignment: WriterAssignment?, wasPromoting: Bool, at: Instant)?
  private var engineFailures = 0
  /// The current term of the global database, and the time at which this process learned of it.
  private var term: (value: UInt64, since: Instant)?
  /// Whether the Region cannot have been replaced or rolled back unnoticed while it was down.
  ///
  /// That is so once this process has checked all other Regions, or has seen a term begin or a writer on another host,
  /// in which case the Region was not down as a whole.
  private var isConfirmed = false

  package init(host: String) { self.host = host }

  // MARK: Transitions

  /// Records the current inputs, and returns the action that they require.
  package mutating func step(_ inputs: Inputs, now: Instant) -> Action? {
    defer { assertInvariants() }
    var inputs: Inputs = inputs
    if inputs.isSuspended, state != .writing || inputs.hasFailed { inputs.isExcluded = true }
    self.inputs = inputs
    observe(now)
    if state != .following, state != .demoting {
      // If a new assignment names this host again, a healthy writer continues, and a failed one is demoted so that it
      // restarts.
      if mayHold(under: inputs.assignment), !inputs.isExcluded, served == inputs.assignment || !inputs.hasFailed {
        served = inputs.assignment
      } else {
        isCanceled = true
      }
    }
    let isReplaced =
      inputs.region?.isSuperseded == true && plantedBug != .ignoreLaterTerm || inputs.region?.isBehind == true
    let isSwitchingOver = inputs.region?.isSwitchingOver == true
    switch state {
    case .following:
      guard isAssigned, inputs.mayBegin, isDue(backingOff: inputs.region == nil, now) else { return nil }
      served = inputs.assignment
      return begin(inputs.region == nil ? .promote : .open)
    case .opening: return isCanceled ? .cancel : nil
    case .holding:
      if isCanceled || !inputs.isOpen { return begin(.demote(isGraceful: false)) }
      return mayPromote(now) ? begin(.promote) : nil
    case .promoting:
      // Cancel if another Region has become the primary. The starting writer's commits may be waiting for a secondary
      // because of the recovery point objective, and no secondary will follow this Region again.
      if isReplaced { isCanceled = true }
      return isCanceled ? .cancel : nil
    case .writing:
      guard isCanceled || isReplaced || isSwitchingOver else { return nil }
      let isHandover = inputs.assignment?.predecessor == host && inputs.assignment?.host != host
      return begin(.demote(isGraceful: !isReplaced && (isCanceled ? isHandover : true)))
    case .demoting: return nil
    }
  }
  /// Records the end of an action; if the action has failed, the caller must close the volume before this call.
  package mutating func finish(failing kind: Failure? = nil, now: Instant) {
    precondition([.opening, .promoting, .demoting].contains(state), "only an action in progress can finish")
    defer { assertInvariants() }
    if let kind, !isCanceled {
      engineFailures = kind == .engine ? engineFailures + 1 : 0
      failure = (kind, served, state == .promoting, now)
    } else if kind == nil, state == .promoting || state == .opening && failure?.wasPromoting == false {
      (failure, engineFailures) = (nil, 0)
    }
    state = kind != nil || state == .demoting ? .following : state == .opening ? .holding : .writing
    if state == .following { (served, isCanceled) = (nil, false) }
  }
  /// Stops reporting a failure that the cluster store caused, because the store responds again.
  ///
  /// If the failure were still reported, the failover controllers would assign the writer to another host while this
  /// host's next attempt is recovering the volume.
  package mutating func noteStoreResponded() { if failure?.kind == .store { failure = nil } }
  /// Lets a primary write without having reached the other Regions, because an operator or its service vouches for it.
  package mutating func confirm() { isConfirmed = true }

  private func assertInvariants() {
    if state == .following {
      precondition(served == nil && !isCanceled, "a host that follows has no assignment to serve or to give up")
    } else {
      precondition(served?.host == host, "a host holds the volume only under an assignment that names it")
    }
  }
  private mutating func begin(_ action: Action) -> Action {
    if action == .open || action == .promote {
      precondition(isAssigned && !isCanceled, "only the assigned host opens the volume")
    }
    state = action == .open ? .opening : action == .promote ? .promoting : .demoting
    return action
  }
  private mutating func observe(_ now: Instant) {
    let isSecondary = inputs.region?.role == .secondary
    if failure?.assignment != inputs.assignment || inputs.hasWriter || isSecondary { failure = nil }
    if inputs.hasWriterElsewhere || isSecondary { engineFailures = 0 }
    if inputs.hasWriterElsewhere { isConfirmed = true }
    guard let region = inputs.region, let value = region.term else { return }
    if region.hasCheckedAll || term.map({ $0.value != value }) == true { isConfirmed = true }
    if term?.value != value { term = (value, now) }
  }
  private func isDue(backingOff: Bool, _ now: Instant) -> Bool {
    let delay = Self.retryDelay << (backingOff ? min(max(engineFailures - 1, 0), 5) : 0)
    return failure.map { now >= $0.at.advanced(byMilliseconds: delay) } ?? true
  }
  private func mayPromote(_ now: Instant) -> Bool {
    guard let region = inputs.region, let term, region.role == .primary, !region.isSuperseded, !region.isChanging,
      !region.isBehind, !inputs.hasFailed, isDue(backingOff: true, now)
    else { return false }
    return isConfirmed || !region.waitsForSecondary && now >= term.since.advanced(byMilliseconds: listening)
  }

  // MARK: Queries

  private var isAssigned: Bool { inputs.assignment?.host == host && !inputs.isExcluded }
  /// Whether the process may go on opening or holding the volume, given that `assignment` is the latest one.
  package func mayHold(under assignment: WriterAssignment?) -> Bool {
    guard let served, let assignment, !isCanceled, state != .demoting else { return false }
    // If the assignment's term has advanced by more than one, this host has missed an assignment. That assignment may
    // have named another host, which may have fenced this host's writer.
    return assignment.host == host && assignment.term <= served.term + 1
  }
  /// What the host reports to the failover controllers.
  ///
  /// The host that holds a secondary Region's volume reports `.writes`, because replication writes to that volume.
  package var duty: HostState.Duty {
    // Keep reporting the failure during retries, or it would never last long enough for a controller to act.
    let isHidden = failure?.kind == .store && plantedBug == .waitSilently
    let hasFailed = inputs.assignment?.host == host && (failure != nil && !isHidden || inputs.isExcluded)
    switch state {
    case .following: return hasFailed ? .failed : .follows
    case .opening, .promoting, .demoting: return hasFailed ? .failed : .changes
    case .holding:
      return hasFailed || inputs.hasFailed ? .failed : inputs.region?.role == .secondary ? .writes : .changes
    case .writing where inputs.isSuspended: return .failed
    case .writing: return inputs.hasWriter ? .writes : inputs.hasFailed ? .failed : .changes
    }
  }
  /// Whether the last attempt opened the volume but could not start the engine.
  package var hasEngineFailed: Bool { failure?.kind == .engine }
  /// Whether the process runs a primary Region that may have been replaced without knowing it.
  ///
  /// This is the case if the term is still not confirmed `listening` milliseconds after the process learned of it.
  package func isUnconfirmed(now: Instant) -> Bool {
    guard let term, inputs.region?.role == .primary || state == .promoting || state == .writing else { return false }
    return !isConfirmed && now >= term.since.advanced(byMilliseconds: listening)
  }
  /// Whether only a change of the inputs can lead to an action, so that the caller needs no timer.
  package var isSettled: Bool {
    state == .following ? !isAssigned : state == .writing || state == .holding && inputs.region?.role == .secondary
  }
}
