import BorealisCapacityScaler
import BorealisCore
import BorealisClusterModel
import BorealisComputeEngine
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisSystem
import BorealisVolume
import Synchronization

// Readers come to follow the writer of now: side by side, and beside all other changes of the cluster.
//
// Such a reader is `.changing`, or `.failed` where it has ended, and no endpoint leads to it. A failover ends what
// readers do for the writer before; each of them begins again when there is the next one.
extension Cluster {
  /// Readers that are started, or given other storage, at a time; those that wait for their writer do not count.
  ///
  /// More of them than processors, since each waits for most of its time: for a checkpoint, for storage, for its
  /// server.
  static let joinsMax = max(4, 2 * SystemInfo.processors)

  /// Has readers that do not follow the writer of now begin to, as many as may at a time.
  ///
  /// - Parameter isRestarting: those that have failed as well.
  func joinReaders(isRestarting: Bool = false) {
    guard !isStopped, writerToFollow != nil else { return }
    let now = SystemClock.now
    let waiting = members.filter { member in
      guard member.role == .reader, !member.isHeld, joins[member.identifier] == nil else { return false }
      return member.state == .changing || isRestarting && member.state == .failed && now >= member.retryAt
    }
    // Those come first that a failure would promote: the next failover needs one.
    for name in FailoverChoice.order(waiting.map(\.candidate)).map(\.instance) {
      guard joins.keys.count(where: { activities.reason(of: $0) == nil }) < Cluster.joinsMax else { return }
      joins[name] = ReaderJoin(task: Task { await self.join(name) })
    }
  }

  /// Starts a reader on the writer's volume, or gives it that one's stream.
  private func join(_ name: InstanceIdentifier) async {
    guard let member = members.first(where: { $0.identifier == name }) else {
      joins[name] = nil
      return
    }
    let isStart = member.state == .failed || member.needsStart
    // One that was silent may still run where nobody can reach it: it ends when there is another.
    if isStart, member.silence == 0 { terminate(member) }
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
      // It was removed meanwhile, and who removes it stops the engine that it had.
      if run != former { host.terminate(run) }
      return
    }
    if let former, former != run { host.terminate(former) }
    // Where its writer was replaced in the last moment, it begins again.
    let isCurrent = joins[name]?.isCancelled == false
    change(name) { member in
      member.begin(run, as: .reader)
      if !isCurrent { member.state = .changing }
    }
    publish(name)
    guard isCurrent else { return }
    log.add(run == former ? .readerFollows(name) : .instanceStarted(name, .reader))
    arrived(name, .success(run))
  }

  private func hasNotJoined(_ name: InstanceIdentifier, _ error: ClusterError) {
    guard joins[name]?.isCancelled == false, let member = members.first(where: { $0.identifier == name }) else {
      return
    }
    // It begins again with the next writer, and nothing has failed. While the cluster starts there will be no other
    // one.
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
        // Doubling from 0.1 to 5 s.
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

  /// Makes a reader a member, which begins to follow the writer at once.
  ///
  /// - Parameter isKept: also where its engine cannot be started: then it has failed, and is tried further.
  /// - Returns: where its first start ends.
  func enter(_ described: InstanceConfiguration, isKept: Bool) -> ReaderArrival {
    let arrival = ReaderArrival(isKept: isKept)
    var member = newMember(described, as: .reader)
    member.arrival = arrival
    members.append(member)
    publish(member.identifier)
    joinReaders()
    return arrival
  }

  // MARK: Its end

  /// Ends what readers do to follow the writer of until now; they begin again with the next one.
  func cancelJoins() { for name in joins.keys { cancelJoin(name) } }
  func cancelJoin(_ name: InstanceIdentifier) {
    joins[name]?.isCancelled = true
    if let order = joins[name]?.order { host.withdraw(order: order) }
  }
  /// Ends what one reader does, and waits until nothing of it runs: soon, by contract 1 of `ComputeEngine`.
  func endJoin(_ name: InstanceIdentifier) async {
    cancelJoin(name)
    await joins[name]?.task.value
  }
  /// Lets nobody be led to readers of the writer that is being replaced: storage refuses them what they do not have in
  /// memory.
  ///
  /// - Returns: those that were led to.
  func withdrawReaders() -> [InstanceIdentifier] {
    let offered = directory.members.filter { $0.role == .reader && $0.isAvailable }.map(\.instance)
    guard !offered.isEmpty else { return [] }
    for name in offered { directory.setAvailable(name, false) }
    log.add(.waiting(offered.map(\.name).joined(separator: ", "), for: "the new writer"))
    return offered
  }
}

/// One reader's way to its writer, which may end before it is there.
struct ReaderJoin: Sendable {
  let task: Task<Void, Never>
  /// The number of its order, once the host has one.
  var order: UInt64?
  var isCancelled = false
}

/// The end of a new reader's first start, for the one who waits for it.
final class ReaderArrival: Sendable {
  typealias Outcome = Result<InstanceRun, ClusterError>
  /// Whether it stays a member where its engine cannot be started.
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
  /// For one caller.
  func outcome() async -> Outcome {
    await withCheckedContinuation { continuation in
      let known = state.withLock { state in
        if state.outcome == nil { state.waiting = continuation }
        return state.outcome
      }
      if let known { continuation.resume(returning: known) }
    }
  }
}
