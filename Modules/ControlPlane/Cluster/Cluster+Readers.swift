import BorealisCapacityScaler
import BorealisCore
import BorealisClusterModel
import BorealisComputeEngine
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisSystem
import BorealisVolume
import Synchronization

// Attaches readers to the current writer. Attaching one reader is called a *join*, and runs concurrently with other
// joins and with all other changes to the cluster.
//
// A joining reader has the state `.changing`, or `.failed` if it is being restarted after a failure, and no endpoint
// routes to it. A failover cancels all joins, which start again when the new writer is available.
extension Cluster {
  /// The maximum number of concurrent joins, not counting those whose reader has reported in `activities` that it is
  /// waiting for something.
  ///
  /// It exceeds the number of processors, because a join mostly waits for a checkpoint, for storage or for its server.
  static let joinsMax = max(4, 2 * SystemInfo.processors)

  /// Starts joins for the readers that are not attached to the current writer, up to `joinsMax`.
  ///
  /// - Parameter isRestarting: Whether failed readers are included.
  func joinReaders(isRestarting: Bool = false) {
    guard !isStopped, writerToFollow != nil else { return }
    let now = SystemClock.now
    let waiting = members.filter { member in
      guard member.role == .reader, !member.isHeld, joins[member.identifier] == nil else { return false }
      return member.state == .changing || isRestarting && member.state == .failed && now >= member.retryAt
    }
    // Join in the order of the promotion tiers, so that the reader that a failover would prefer is ready first.
    for name in FailoverChoice.order(waiting.map(\.candidate)).map(\.instance) {
      guard joins.keys.count(where: { activities.reason(of: $0) == nil }) < Cluster.joinsMax else { return }
      joins[name] = ReaderJoin(task: Task { await self.join(name) })
    }
  }

  /// Starts a reader, or switches a running one to the current writer's stream.
  private func join(_ name: InstanceIdentifier) async {
    guard let member = members.first(where: { $0.identifier == name }) else {
      joins[name] = nil
      return
    }
    let isStart = member.state == .failed || member.needsStart
    // The old engine is normally terminated before a new one starts. The exception is an engine that has missed health
    // checks (a failure score above zero), which `hasJoined` terminates after its replacement has started.
    if isStart, member.failureScore == 0 { terminate(member) }
    do throws(ClusterError) {
      guard let writer = writerToFollow, joins[name]?.isCancelled == false else {
        throw .refused("the cluster currently has no writer; try again after the failover")
      }
      let order = order(member, to: .follow(writer.epoch, upTo: writer.vdl, writer: writer.address))
      joins[name]?.order = order.number
      hasJoined(try await give(order, to: isStart ? nil : member.run), insteadOf: member.run)
    } catch {
      if case .engine = error { change(name) { $0.needsStart = true } }
      hasNotJoined(name, error)
    }
    joins[name] = nil
    activities.end(name)
    joinReaders()
  }

  private func hasJoined(_ run: InstanceRun, insteadOf former: InstanceRun?) {
    let name = run.instance
    guard members.contains(where: { $0.identifier == name }) else {
      // The reader was removed during the join. The removal stops only the `former` engine, so an engine that the join
      // has started must be stopped here.
      if run != former { host.terminate(run) }
      return
    }
    if let former, former != run { host.terminate(former) }
    // If the writer has just been replaced, the reader has to join again.
    let isCurrent = joins[name]?.isCancelled == false
    change(name) { member in
      member.begin(run, as: .reader)
      if !isCurrent { member.state = .changing }
    }
    publish(name)
    guard isCurrent else { return }
    log.add(run == former ? .readerFollows(name) : .instanceStarted(name, .reader))
    // After a failover or a resume, warming would compete with the writer for storage.
    if former == nil { beginWarming(run) }
    arrived(name, .success(run))
  }

  private func hasNotJoined(_ name: InstanceIdentifier, _ error: ClusterError) {
    guard joins[name]?.isCancelled == false, let member = members.first(where: { $0.identifier == name }) else {
      return
    }
    // Losing the writer is not a failure of the reader, which joins the next writer. The exception is a reader with
    // `isKept`, which `Cluster.start` sets for the readers that it waits for. No failover runs until `Cluster.start`
    // returns, so that call must get the error instead of waiting for a next writer.
    if member.arrival?.isKept != true, writerToFollow == nil { return }
    if let arrival = member.arrival {
      if arrival.isKept, case .engine = error {
        fail(name, "it could not be started: \(error)")
      } else {
        members.removeAll { $0.identifier == name }
        directory.remove(name)
        log.add(.instanceRemoved(name))
      }
      member.arrival?.finish(.failure(error))
      change(name) { $0.arrival = nil }
    } else if member.state == .failed {
      change(name) { member in
        // Back off exponentially from 0.1 to 5 s.
        member.retryAt = SystemClock.now.advanced(byMilliseconds: min(5000, 100 << min(6, member.retries)))
        member.retries += 1
      }
      log.add(.instanceRestartFailed(name, reason: "\(error)"))
    } else {
      fail(name, "it could not follow the new writer: \(error)")
    }
  }
  private func arrived(_ name: InstanceIdentifier, _ outcome: Result<InstanceRun, ClusterError>) {
    guard let arrival = members.first(where: { $0.identifier == name })?.arrival else { return }
    change(name) { $0.arrival = nil }
    arrival.finish(outcome)
  }

  // MARK: New readers

  /// Adds a reader to the cluster, and starts attaching it to the writer.
  ///
  /// If its engine cannot start, a reader with `isKept` is marked as failed and retried, and any other is removed.
  ///
  /// - Returns: A handle for awaiting the result of the first start.
  func enter(_ described: InstanceConfiguration, isKept: Bool) -> ReaderArrival {
    let arrival = ReaderArrival(isKept: isKept)
    var member = newMember(described, as: .reader)
    member.arrival = arrival
    members.append(member)
    publish(member.identifier)
    joinReaders()
    return arrival
  }

  // MARK: Cancellation

  /// Cancels all joins; the readers join again when there is a new writer.
  func cancelJoins() { for name in joins.keys { cancelJoin(name) } }
  func cancelJoin(_ name: InstanceIdentifier) {
    joins[name]?.isCancelled = true
    if let order = joins[name]?.order { host.withdraw(order: order) }
  }
  /// Cancels a reader's join and waits for it to end.
  ///
  /// The wait is short, because canceling closes the reader's storage, after which an engine must fail promptly.
  func endJoin(_ name: InstanceIdentifier) async {
    cancelJoin(name)
    await joins[name]?.task.value
  }
  /// Removes the readers from the endpoints when the writer is replaced.
  ///
  /// After the new writer's recovery, storage rejects their page reads until they have joined that writer.
  ///
  /// - Returns: The readers that were available until now.
  func withdrawReaders() -> [InstanceIdentifier] {
    let offered = directory.members.filter { $0.role == .reader && $0.isAvailable }.map(\.instance)
    guard !offered.isEmpty else { return [] }
    for name in offered { directory.setAvailable(name, false) }
    log.add(.waiting(offered.map(\.name).joined(separator: ", "), for: "the new writer"))
    return offered
  }
}

/// A cancelable attempt to attach one reader to the writer.
struct ReaderJoin: Sendable {
  let task: Task<Void, Never>
  /// The number with which the request to start or attach the engine can be canceled; nil until it has been made.
  var order: UInt64?
  var isCancelled = false
}

/// Delivers the result of a new reader's first start to the task that waits for it.
final class ReaderArrival: Sendable {
  typealias Outcome = Result<InstanceRun, ClusterError>
  /// Whether the reader stays in the cluster if its engine cannot start.
  let isKept: Bool
  private let state = Mutex<(outcome: Outcome?, waiting: CheckedContinuation<Outcome, Never>?)>((nil, nil))

  init(isKept: Bool) { self.isKept = isKept }

  func finish(_ outcome: Outcome) {
    let waiting = state.withLock { state in
      defer { state = (state.outcome ?? outcome, nil) }
      return state.waiting
    }
    waiting?.resume(returning: outcome)
  }
  /// Waits for the result; at most one task may wait at a time.
  func outcome() async -> Outcome {
    await withCheckedContinuation { continuation in
      let known = state.withLock { state in
        precondition(state.waiting == nil, "one task waits for the start of a reader")
        if state.outcome == nil { state.waiting = continuation }
        return state.outcome
      }
      if let known { continuation.resume(returning: known) }
    }
  }
}
