import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisStorageFleet
import BorealisSystem
import Synchronization

// Prevents a host from serving stale reads from a writer that may have been replaced. The writer starts statements only
// until a deadline, which the host keeps extending while its writer lease is valid.
extension Cluster {
  /// Lets this host's writer start statements until `instant`; later statements wait for the next extension.
  package nonisolated func extendLease(until instant: Instant) {
    directory.servesUntil.store(instant.nanoseconds, ordering: .releasing)
  }
  /// Whether this host's writer lease has expired, so that clients should connect to another host.
  package nonisolated var isCutOff: Bool { directory.isCutOff }
  /// Sets `isCutOff`; the caller must then post a cluster event, which makes the routers read the new value.
  package nonisolated func setCutOff(_ isCutOff: Bool) { directory.isCutOff = isCutOff }

  /// Keeps extending the writer's lease while shared storage confirms that no other machine has taken it over.
  ///
  /// Statements wait after 4 s without a confirmation, which is less than a takeover needs. After 10 s, the writer's
  /// clients are disconnected, so that they can look for its successor.
  func followOwnership() -> Task<Void, Never>? {
    guard let confirmedAt = fleet.ownership.current else { return nil }
    return Task.detached { [weak self] in
      repeat {
        guard let self else { return }
        let last: Instant = confirmedAt()
        extendLease(until: last.advanced(byMilliseconds: 4000))
        let isLost: Bool = SystemClock.now > last.advanced(byMilliseconds: 10_000)
        guard isLost != isCutOff else { continue }
        setCutOff(isLost)
        if isLost {
          post(.hostCutOff, "Ceph does not answer, so the writer refuses clients; check `ceph status` on this machine")
        } else {
          post(.hostReconnected, "Ceph answers again, and the writer accepts clients")
        }
      } while (try? await Task.sleep(for: .milliseconds(250))) != nil
    }
  }

  /// Whether a statement on an instance has to call `awaitLease` first.
  package nonisolated func isHeld(_ instance: InstanceIdentifier) -> Bool { directory.isHeld(instance) }
  /// Waits until a statement may start on an open connection to an instance.
  ///
  /// - Throws: `.connectionLost` if the instance is no longer the writer, or the lease is not extended within 30 s.
  package nonisolated func awaitLease(for instance: InstanceIdentifier) async throws(SQLError) {
    guard isHeld(instance) else { return }
    let deadline = SystemClock.now.advanced(byMilliseconds: 30_000)
    while directory.entry(of: instance).map({ $0.role == .writer && ($0.isAvailable || $0.isDraining) }) == true {
      if !directory.hasLapsed, SystemClock.now < deadline { return }
      guard SystemClock.now < deadline, (try? await Task.sleep(for: .milliseconds(5))) != nil else { break }
    }
    throw SQLError(
      .connectionLost, "the writer may have been replaced by another host; connect again", instance: instance.name)
  }
}

extension EndpointDirectory {
  /// Whether the writer's deadline has passed; `servesUntil` is `.max` in a cluster without other hosts.
  var hasLapsed: Bool {
    let until = servesUntil.load(ordering: .acquiring)
    return until != .max && SystemClock.now.nanoseconds >= until
  }
  func isHeld(_ instance: InstanceIdentifier) -> Bool {
    hasLapsed && entries.contains { $0.instance == instance && $0.role == .writer }
  }
}

extension ClusterEndpoint {
  /// Whether new clients should be refused at once, because the host is cut off and has no instance for them.
  package var refusesClients: Bool { directory.isCutOff && targets.isEmpty }
  /// Whether a router must delay the requests of a connection to `target`, because the writer's deadline has passed.
  package func isHeld(_ target: EndpointTarget) -> Bool {
    target.role == .writer && directory.hasLapsed && (directory.isHeld(target.instance) || !isCurrent(target))
  }
}
