import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisCost
import BorealisEndpointResolver
import BorealisSystem

/// The state of reader auto scaling.
struct ReaderScalingState: Sendable {
  var settings: ReaderScaling?
  var scaler: (any ReaderScaler)?
  /// Whether a result outside the bounds of the scaler has been reported.
  var hasReportedBounds = false
  /// When a reader may be added next, after one could not be started.
  var retryAt = Instant.zero
  /// The reason why requested readers are not being added, or nil if none is blocked.
  var refusal: String?
  /// Readings of the machine's cumulative idle and total CPU ticks over the last few seconds, oldest first.
  var ticks: [(idle: UInt64, all: UInt64)] = []
  /// Readings of the total CPU time of this process's cgroup over the same seconds; empty if it has no CPU limit.
  var limitedTimes: [(at: Instant, nanoseconds: UInt64)] = []
  /// The mean number of idle processors, capped at the unused part of the cgroup's CPU limit; nil if it is unknown.
  var processorsFree: Double? {
    guard let old = ticks.first, let new = ticks.last, old.all < new.all else { return nil }
    let idle = max(0, Double(new.idle) - Double(old.idle)) / Double(new.all - old.all) * Double(SystemInfo.processors)
    guard let first = limitedTimes.first, let last = limitedTimes.last, first.at < last.at else { return idle }
    let used = (Double(last.nanoseconds) - Double(first.nanoseconds)) / Double(last.at.nanoseconds(since: first.at))
    return min(idle, max(0, SystemInfo.usableProcessors - used))
  }
}

// Adds and removes readers as the reader scaler decides.
extension Cluster {
  /// The delay between removing a reader from the endpoints and counting its clients.
  ///
  /// It gives clients that were already routed to the reader time to connect.
  private static let leavingNanoseconds: UInt64 = 2_000_000_000

  /// Removes the readers that a scaler has added, if the cluster no longer has a scaler.
  package func removeScaledReaders() async throws(ClusterError) {
    guard readerScaling.settings == nil, members.contains(where: \.isScaled) else { return }
    try await serialized("the removal of the readers of auto scaling", waking: false) { () async throws(ClusterError) in
      for member in members where member.isScaled && member.role == .reader {
        try await removeReader(member.identifier)
      }
    }
  }

  /// Queries the reader scaler, and starts adding or removing readers accordingly; called once a second.
  func scaleReaders(_ load: ClusterLoad, _ now: Instant) {
    guard let settings = readerScaling.settings else { return }
    if let ticks = SystemInfo.processorTicks() { readerScaling.ticks = readerScaling.ticks.suffix(5) + [ticks] }
    if let time = ControlGroup.own.processorNanoseconds() {
      readerScaling.limitedTimes = readerScaling.limitedTimes.suffix(5) + [(now, time)]
    }
    // The readers of a host or a secondary Region may follow a writer in another process.
    guard hasWriter || hosts?.writer != nil, !isChanging,
      let (requested, wanted) = readerScaling.scaler?.boundedReaders(for: load, now: now)
    else { return }
    if requested != wanted, !readerScaling.hasReportedBounds {
      readerScaling.hasReportedBounds = true
      post(
        .scalerOutOfBounds,
        "the reader scaler returned a number outside its bounds (\(requested)), so the cluster uses \(wanted); "
          + "correct the scaler or widen its bounds")
    }
    let count = load.readers.count
    if wanted > count { scaleOut(from: count, to: wanted, settings, now) } else { readerScaling.refusal = nil }
    if wanted < count { scaleIn(from: count, now) }
    for member in members where clients(of: member) == 0 {
      guard let since = member.leavingSince, now.nanoseconds(since: since) >= Self.leavingNanoseconds else { continue }
      // A refused removal changes nothing, and the next call tries again.
      Task { try? await removeIfLeft(member.identifier) }
    }
  }

  private func scaleOut(from count: Int, to wanted: Int, _ settings: ReaderScaling, _ now: Instant) {
    var reached = count
    for member in members where member.leavingSince != nil && reached < wanted {
      change(member.identifier) { $0.leavingSince = nil }
      publish(member.identifier)
      reached += 1
    }
    var (added, refusal) = (0, String?.none)
    while reached < wanted, now >= readerScaling.retryAt, members.count <= ClusterConfiguration.readersMax {
      // The configured minimum applies regardless of the machine's free resources.
      if reached >= settings.scaler.bounds.lowerBound { refusal = whyNoReader(settings, after: added) }
      guard refusal == nil else { break }
      let arrival = enterScaledReader(isKept: false)
      Task { if case .failure(let error) = await arrival.outcome() { noteUnstartedReader(error) } }
      (reached, added) = (reached + 1, added + 1)
    }
    if reached > count { log.add(.readersScaled(from: count, to: reached)) }
    if let refusal, readerScaling.refusal == nil { log.add(.readerNotAdded(reason: refusal)) }
    readerScaling.refusal = refusal
  }
  private func whyNoReader(_ settings: ReaderScaling, after added: Int) -> String? {
    guard settings.processorsFree > 0 else { return nil }
    let readers = Double(added + 1)
    if let free = readerScaling.processorsFree, free < settings.processorsFree * readers {
      let all = plain(SystemInfo.usableProcessors)
      return "this machine has \(fixed(free, 1)) of \(all) CPUs free, and another reader would not add any"
    }
    let memory = scalerOfNewReaders.initial.memory
    guard let available = SystemInfo.availableMemoryBytes() else { return nil }
    let free = available + CacheBudget.own.withLock { $0.reclaimableBytes }
    guard Double(free) < Double(memory.value) * readers else { return nil }
    return "this machine has \(ByteCount(free)) of memory free, and a reader needs \(memory)"
  }
  private func noteUnstartedReader(_ error: ClusterError) {
    guard !isStopped else { return }
    readerScaling.retryAt = SystemClock.now.advanced(byMilliseconds: 30_000)
    log.add(.readerNotAdded(reason: "\(error)"))
  }
  private var scalerOfNewReaders: any CapacityScaler {
    readerScaling.settings?.capacity ?? ordered.first?.scaler ?? .provisioned(.localSmall)
  }
  /// Adds an auto-scaled reader, whose name has the lowest unused number.
  ///
  /// If its engine cannot start, the reader is retried if `isKept` is true, and is otherwise removed.
  func enterScaledReader(isKept: Bool) -> ReaderArrival {
    let stem = identifier.prefix(IdentifierRules.charactersMax - 8).split(separator: "-").joined(separator: "-")
    let taken = Set(members.map(\.identifier.name) + directory.customEndpoints.map(\.name))
    let number = (1...).first { !taken.contains("\(stem)-auto-\($0)") } ?? 0
    let name = InstanceIdentifier("\(stem)-auto-\(number)")
    let arrival = enter(InstanceConfiguration(.reader, scalerOfNewReaders, tier: 15, identifier: name), isKept: isKept)
    change(name) { $0.isScaled = true }
    return arrival
  }

  /// Takes the newest removable auto-scaled reader out of the endpoints, without closing its connections.
  ///
  /// A reader is not removable if it is the only member of a custom endpoint that must not become empty.
  private func scaleIn(from count: Int, _ now: Instant) {
    let newest = members.last { member in
      member.isScaled && member.role == .reader && member.leavingSince == nil
        && (try? customEndpoints(without: member.identifier)) != nil
    }
    guard let name = newest?.identifier else { return }
    change(name) { $0.leavingSince = now }
    publish(name)
    log.add(.readersScaled(from: count, to: count - 1))
  }
  private func removeIfLeft(_ name: InstanceIdentifier) async throws(ClusterError) {
    guard !isChanging else { return }
    try await serialized("the removal of \(name)", waking: false) { () async throws(ClusterError) in
      await directory.awaitRouters()
      let leaving = members.filter { $0.identifier == name && $0.leavingSince != nil }
      guard !leaving.isEmpty, await !hasClients(leaving.filter { $0.state == .available }) else { return }
      try await removeReader(name)
    }
  }
}
