import BorealisMachines
import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// Holds the leader's lease, and replicates the catalog to the machines; all calls block.
///
/// A catalog replica (`ServiceReplica`) becomes current when machines of two zones have stored it and the lease in etcd
/// names its version.
final class Fleet: Sendable {
  struct State: Sendable {
    /// The current replica.
    var replica: ServiceReplica?
    /// The revision of the catalog that etcd named when this process became the leader.
    var namedRevision: UInt64 = 0
    var hasEnded = false
    /// The orders of each machine, with an ID that changes whenever they do.
    var orders: [String: (id: String, orders: MachineOrders)] = [:]
    /// The replica version and the catalog revision from which `orders` were derived.
    var orderedVersion: String?
    /// For each machine, the signal that wakes the thread that sends to it, and the events that are yet to be sent.
    var senders: [String: (signal: any Signal, events: [String])] = [:]
    /// The events from before the first orders, with which the first senders begin.
    var earlyEvents: [String] = []
    /// When each running cluster last had a client, keyed by its cluster network.
    var lastUse: [String: ContinuousClock.Instant] = [:]
    /// When each cluster last had a writer, keyed by its cluster network.
    var lastWriter: [String: ContinuousClock.Instant] = [:]
    /// The ongoing problems that have already been posted as events.
    var problems: Set<String> = []
  }

  let reports: MachineReports
  let directory: String
  let term: UInt64
  let began = platform.now
  let overload = OverloadDetector()
  let state = Guarded(State())
  let changed = platform.makeSignal()
  /// Answers an HTTP request that a machine has received.
  let onHTTP = Callback<@Sendable (Data) async -> Data>()
  /// Called once if another process has become the leader, etcd cannot be reached, or the leader has resigned.
  let onLoss = Callback<@Sendable () -> Void>()
  let lease: LeaderLease
  /// For how long the previous leader had been silent when this one began, or zero at a start of the whole service.
  let timeWithoutLeader: Duration
  private let namedVersion: String?
  /// The last version that was sent to the machines, whether or not it became current.
  private let publishing: Serialized<String> = Serialized("")

  /// Becomes the leader; `folder` is the machine's configuration folder, which `borealis join` has written.
  ///
  /// `expiredLease` is the value that an agent has seen expire, or nil to take the lease in any case.
  init(directory: String, folder: String, expiredLease: String?) throws {
    guard try MachineDisk.load(from: directory) != nil else {
      throw ControlError("\(directory) is not the directory of a machine; start `borealis serve` with it first")
    }
    self.directory = directory
    reports = try MachineReports(folder: folder, isListening: false)
    do {
      let hasZones = waitUntil(seconds: 10) { [reports] in Set(reports.recent().map(\.report.machine.zone)).count >= 2 }
      guard hasZones else { throw ControlError("the machines of fewer than two zones respond; start the others") }
      lease = try LeaderLease(reports)
      let record = try lease.acquire(ifStill: expiredLease)
      term = record.term
      let isTakeover: Bool = expiredLease?.isEmpty == false && reports.recent().allSatisfy { $0.report.term > 0 }
      timeWithoutLeader = isTakeover ? LeaderLease.duration : .zero
      namedVersion = record.version
      state.withLock { $0.namedRevision = record.revision ?? 0 }
    } catch {
      reports.link.close()
      throw error
    }
    // A user's program that has opened the service does not resign, because no other machine would run that program.
    let mayResign: Bool = expiredLease != nil && platform.plantedBug != .keepUnfitLeader
    platform.startThread("leader lease") { [self] in keepLease(mayResign: mayResign) }
  }
  /// Renews the lease until it is lost, or until another machine is more suitable.
  private func keepLease(mayResign: Bool) {
    var unsuitableSince: ContinuousClock.Instant?
    while !hasEnded, lease.renew() {
      // A machine that was isolated during a rebuild refuses the new, lower terms. The next leader exceeds its term.
      if mayResign, reports.recent().contains(where: { $0.report.term > term }) { break }
      unsuitableSince = mayResign && choice(within: .seconds(1)).shouldResign ? unsuitableSince ?? platform.now : nil
      if let unsuitableSince, platform.now - unsuitableSince >= .seconds(2) { break }
      // A slow leader may renew its lease just in time, and still take minutes for each request.
      if mayResign, overload.isLasting, choice(within: FleetView.hostTimeout).canReplaceSlowLeader { break }
      overload.wait(for: platform.makeSignal(), milliseconds: 700)
    }
    lose()
  }
  private func choice(within age: Duration) -> LeaderChoice {
    // The agent's identity counts, because `machine.json` may have changed since the agent or this process read it.
    let own: MachineIdentity.Member = reports.all[ownName]?.report.machine ?? reports.identity.own
    return LeaderChoice(on: own, among: reports.recent(age).map(\.report))
  }

  var hasEnded: Bool { state.withLock { $0.hasEnded } }
  var ownName: String { reports.identity.own.name }

  /// Stops leading; another machine takes over when the lease has expired.
  @discardableResult
  func end() -> Bool {
    let hadEnded = state.withLock { exchange(&$0.hasEnded, with: true) }
    reports.link.close()
    changed.raise()
    return !hadEnded
  }
  private func lose() { if end() { onLoss.current?() } }

  // MARK: The catalog

  /// Fetches the current replica from the machines, and writes its files to the service's directory.
  ///
  /// - Returns: Whether the service has only changed its leader, and the replica is the one that etcd names. Otherwise
  ///   the backup may have a newer catalog, for example because the service was rebuilt while all machines were down.
  func installReplica() throws -> Bool {
    for name in ["/clusters", "/restores"] { Files.removeAll(directory + name) }
    guard let replica = fetchReplica() else { return false }
    try install(replica)
    return replica.version == namedVersion && reports.recent().contains { $0.report.term > 0 }
  }
  /// Makes the service's files in its directory those of a replica, or deletes them for nil.
  func install(_ replica: ServiceReplica?) throws {
    for name in ["/secrets", "/authority"] { try Files.makeDirectory(directory + name, mode: 0o700) }
    for name in ServiceReplica.fileNames
    where Files.text(of: "\(directory)/\(name)", bytesMax: 1 << 30) != replica?.files[name] {
      guard let text = replica?.files[name] else {
        unlink("\(directory)/\(name)")
        continue
      }
      try Files.write(text, to: "\(directory)/\(name)", mode: name == "ca.crt" ? 0o644 : 0o600)
    }
    state.withLock { $0.replica = replica }
  }
  private func fetchReplica() -> ServiceReplica? {
    if let found = namedVersion.flatMap(fetch) { return found }
    // etcd names no version, or no machine has supplied it. Wait for more machines, and then fall back to the newest
    // replica. The caller detects an outdated result with `checkIsCurrent`.
    _ = waitUntil(seconds: 3) { reports.recent().count >= reports.recent().map(\.report.peers.count).max() ?? 0 }
    return namedVersion.flatMap(fetch) ?? newestReplica()
  }
  private func fetch(_ version: String) -> ServiceReplica? {
    // A disk that cannot be written may never complete a read either.
    let machines: [MachineReport] = reports.recent().map(\.report)
    for report in machines.filter(\.canWrite) + machines.filter({ !$0.canWrite }) {
      if case .replica(let found)? = try? reports.ask(report.machine.name, .fetch(version: version)) { return found }
    }
    return nil
  }
  /// Returns the last replica of the latest generation among the machines that respond.
  ///
  /// Migration: the replicas of releases up to 0.5.0, whose versions do not show the generation. Each machine's replica
  /// is therefore fetched.
  func newestReplica() -> ServiceReplica? {
    let versions: [String] = Set(reports.recent().compactMap(\.report.replica)).sorted()
    return versions.compactMap(fetch).max { ($0.generation, $0.version) < ($1.generation, $1.version) }
  }
  var hasReplica: Bool { state.withLock { $0.replica != nil } }
  /// Whether no leader has stored a catalog since etcd was created or reset.
  var isEtcdNew: Bool { namedVersion == nil }

  /// Returns a warning if a catalog lacks acknowledged changes, or nil if it is current.
  ///
  /// - Throws: A `ControlError` if changes are missing and a machine that does not respond may still have them.
  func checkIsCurrent(_ catalog: Catalog) throws(ControlError) -> String? {
    let names = reports.recent().map(\.report.machine.name)
    let named: UInt64 = state.withLock { $0.namedRevision }
    return try catalog.checkIsCurrent(named, responding: names, invited: reports.identity.members.map(\.name))
  }

  /// Stores the service's files on machines of two zones and makes them current, unless they are unchanged.
  ///
  /// `catalog` is the new text of `catalog.json` and has the given revision; both are nil if it is unchanged.
  func publish(catalog: String? = nil, revision: UInt64? = nil) throws(LifecycleError) {
    try publishing.withLock { attempted throws(LifecycleError) in
      let old = state.withLock { $0.replica }
      var files = try Self.filesBesideCatalog(in: directory, previous: old)
      files["catalog.json"] =
        catalog ?? old?.files["catalog.json"] ?? Files.text(of: directory + "/catalog.json", bytesMax: 1 << 30)
      guard files != old?.files || old?.lacksGeneration == true else { return }
      // The new version must also exceed `namedVersion`, which etcd named when this process became the leader. That
      // version can be above `old.version` if the replica that it names was lost and the catalog came from the backup.
      // No number is used twice, because a machine that stores a failed attempt late would delete the other replica.
      let last = max(old?.version ?? "", namedVersion ?? "", attempted)
      let new: ServiceReplica = ServiceReplica(files: files, after: last)
      attempted = new.version
      try storeInTwoZones(new, keeping: old?.version)
      guard lease.renew(version: new.version, revision: revision) else {
        lose()
        throw LifecycleError.outcomeUnknown("The leader has changed.")
      }
      state.withLock { $0.replica = new }
      changed.raise()
    }
  }
  /// Reads the files of a replica other than `catalog.json`.
  ///
  /// An unreadable file keeps its text from `previous`, because the next leader deletes the files that a replica lacks.
  static func filesBesideCatalog(in directory: String, previous: ServiceReplica?) throws(LifecycleError)
    -> [String: String]
  {
    var files: [String: String] = [:]
    // `dropLast` leaves out `catalog.json`.
    for name in ServiceReplica.fileNames.dropLast() {
      do { files[name] = try Files.textIfPresent(of: "\(directory)/\(name)") } catch {
        guard let previous else { throw LifecycleError(.unavailable, nil, "\(error)") }
        files[name] = previous.files[name]
      }
    }
    return files
  }

  private func storeInTwoZones(_ replica: ServiceReplica, keeping current: String?) throws(LifecycleError) {
    let (results, arrived) = (Guarded<[String?]>([]), platform.makeSignal())
    let text: String = StoredJSON.encode(replica)
    let deadline: ContinuousClock.Instant = platform.now + FleetView.doubtfulTimeout
    var asked: Set<String> = []
    while case let zones = results.withLock({ $0 }), Set(zones.compactMap(\.self)).count < 2 {
      // A machine whose first report arrives during the wait is asked too, because another one's disk may hang.
      for report in reports.recent().map(\.report) where asked.insert(report.machine.name).inserted {
        let request: MachineRequest =
          report.release == ProcessStatus.currentRelease
          ? .storeText(term: term, version: replica.version, text: text, keeping: current)
          : .store(term: term, replica, keeping: current)
        platform.startThread("catalog copy") { [self] in
          // A machine that fails does not count towards the two zones.
          let isStored = (try? reports.ask(report.machine.name, request)) != nil
          results.withLock { $0.append(isStored ? report.machine.zone : nil) }
          arrived.raise()
        }
      }
      guard zones.count < asked.count, platform.now < deadline else {
        throw LifecycleError(
          .unavailable, nil,
          "Nothing was changed, because the machines of fewer than two zones could store the request. Check their disks."
        )
      }
      arrived.wait(milliseconds: 100)
    }
  }
}
