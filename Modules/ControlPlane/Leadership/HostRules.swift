import BorealisCore

/// The kind of deployment that a host belongs to.
package enum HostMode: Sendable {
  /// A multi-host cluster, whose clients can also connect to the database server's own port.
  case cluster
  /// A service on several machines, whose clients reach a database server only through the endpoints.
  ///
  /// Such a host is also its own failover controller.
  case service
}

/// Decides what a host's writer lease means for its role and for its clients.
///
/// A host without a lease must not answer as the writer. In a multi-host cluster, only stopping the server ensures
/// that. In a service, the endpoints hold the clients back instead, and the server keeps running, because an overload
/// can expire every lease at once.
package struct HostRules: Sendable {
  /// What the endpoints of a host do with the clients of the writer.
  package enum Clients: Sendable {
    case served
    /// The connections stay open, but no request is forwarded.
    ///
    /// After an overload, reconnecting clients would only add to the load.
    case held
    /// The connections are closed, and new ones are refused.
    case cutOff
  }
  /// The longest time for which clients are held, in milliseconds.
  package static let holdTimeout: UInt64 = 60_000

  /// The decision of the last call of `inputs`.
  package private(set) var clients = Clients.served
  /// The time since which this host has been assigned the writer without a lease, if it is in a service.
  package private(set) var waitsSince: Instant?
  package var plantedBug: LeadershipBug?
  private let host: String
  private let mode: HostMode

  package init(host: String, mode: HostMode) { (self.host, self.mode) = (host, mode) }

  /// Updates `clients`, and returns the inputs of the role controller that say whether the host may hold the volume.
  ///
  /// - Parameters:
  ///   - detector: What this host knows of the other hosts and of the writer assignment.
  ///   - lease: The host's writer lease.
  ///   - isEligible: False if the host has no cluster store, or if an older process uses the same host name.
  ///   - now: The current time.
  package mutating func inputs(
    _ detector: FailureDetector, _ lease: WriterLease, isEligible: Bool = true, now: Instant
  ) -> RoleController.Inputs {
    let isSuspended: Bool = lease.isExpired && mode == .service
    waitsSince = isSuspended && detector.appointment?.host == host ? waitsSince ?? now : nil
    let holdTimeout: UInt64 = plantedBug == .disconnectWithoutLease ? 0 : Self.holdTimeout
    let holds: Bool = waitsSince.map { now < $0.advanced(byMilliseconds: holdTimeout) } ?? false
    clients = holds ? .held : lease.isExpired ? .cutOff : .served

    var inputs = RoleController.Inputs(detector.appointment)
    inputs.mayBegin = detector.isToWrite(host, now: now)
    inputs.isSuspended = isSuspended
    inputs.isExcluded = !isEligible || lease.isExpired && (mode == .cluster || plantedBug == .stopWriterWithoutLease)
    return inputs
  }
}
