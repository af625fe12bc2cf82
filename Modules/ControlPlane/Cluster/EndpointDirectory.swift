import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisSystem
import Synchronization

/// The routing table of a cluster's endpoints.
///
/// The cluster updates it, and each new connection reads it under a lock, without waiting for the cluster actor.
final class EndpointDirectory: Sendable {
  struct Entry: Sendable {
    var instance: InstanceIdentifier
    var role: InstanceRole
    var zone: ZoneID
    var isAvailable: Bool
    var run: InstanceRun?
    /// The engine to which the clients in this process connect.
    var engine: any EngineInstance
    /// Whether the instance gets no new connections, but its open transactions may finish.
    var isDraining = false
    /// Whether it is a reader whose lag exceeds `ClusterConfiguration.maxReaderLag`.
    var isStale = false
    /// Whether it is a new reader that is warming its cache.
    var isWarming = false
    /// Whether it is a reader whose data is known to differ from the writer's.
    var differs = false
    /// The idle connections to `engine`; a restarted instance keeps its name, but has a new engine and a new pool.
    var idle = IdleConnections()
    /// Whether the instance runs on another host, which reports only the connections that are in use.
    var isRemote = false
  }
  private struct State: Sendable {
    var entries: [Entry] = []
    /// The instances of other hosts.
    var remoteEntries: [Entry] = []
    var resolvers: [(endpoint: Endpoint, resolver: any EndpointResolver)] = []
    var customEndpoints: [CustomEndpoint] = []
    /// The listening address of each endpoint, by name.
    var addresses: [String: EngineAddress] = [:]
    var isOver = false
    /// The writer's LSN when the last commit of this process was acknowledged.
    var acknowledged = LSN.zero
    /// Waits for the commits that write forwarding has made in the primary Region; nil outside a global database.
    var forwarded: ForwardedCommits?
    /// The time of the cluster's last known use, such as a connection attempt or a resume, which postpones a pause.
    var wantedAt = Instant.zero
    /// Whether the cluster is pausing or paused, so that a connection attempt resumes it.
    var isDormant = false
    /// The time of the first connection attempt since the pause began.
    var wakingSince: Instant?
    /// After a resume, the time until which the reader endpoint waits for a reader instead of routing to the writer.
    var readersDueAt = Instant.zero
    /// The writer that `awaitsFailover` has found terminated, and the time at which the wait for its replacement ends.
    var failoverDue: (run: InstanceRun?, at: Instant)?
    var wake: (@Sendable () -> Void)?
    var routers: [@Sendable () async -> Void] = []
    var isCutOff = false
    /// Why the primary Region accepts no writes, if it waits.
    var reasonForNoWriter: String?
    /// Whether routers lead the clients of the cluster endpoint to readers, as in a secondary without write forwarding.
    var areClientsReadOnly: Bool = false
    /// The settings that calls have made on instance endpoints and custom endpoints, which have no permanent value.
    var loneSettings: [Endpoint: LoneSettings] = [:]
    /// The warnings about sessions that have been reported.
    var warnings: Set<String> = []

    /// The instances of this host as clients see them: a host that is cut off offers no writer, even if one still runs.
    var offered: [Entry] {
      guard isCutOff else { return entries }
      return entries.map { entry in
        var entry: Entry = entry
        if entry.role == .writer { (entry.isAvailable, entry.isDraining) = (false, false) }
        return entry
      }
    }
    func entry(of instance: InstanceIdentifier) -> Entry? {
      offered.first { $0.instance == instance } ?? remoteEntries.first { $0.instance == instance }
    }
    func entries(for endpoint: Endpoint, at now: Instant) -> [Entry] {
      // If all readers differ from the writer, the reader endpoint leads to the writer.
      let (local, remote) = (offered.filter { $0.mayServe(endpoint) }, remoteEntries.filter { $0.mayServe(endpoint) })
      guard endpoint == .reader else { return local + remote }
      if now < readersDueAt { return [] }
      // A current reader is preferred to a stale one, and then a warm reader to a warming one.
      func rank(_ entry: Entry) -> Int { entry.isStale ? 2 : entry.isWarming ? 1 : 0 }
      let best = (local + remote).filter { $0.role == .reader && $0.isAvailable }.map(rank).min() ?? .max
      let (own, others) = (local.filter { rank($0) <= best }, remote.filter { rank($0) <= best })
      // Prefer local readers, which save each statement a network round trip.
      return own.contains { $0.role == .reader && $0.isAvailable } ? own : own + others
    }
  }
  /// The longest time for which clients wait for a resume even if their own timeouts have expired.
  ///
  /// It is counted from the first connection attempt on the paused cluster.
  private static let wakingNanoseconds: UInt64 = 60_000_000_000
  /// The time that the reader endpoint waits for a reader after a resume.
  ///
  /// Without this wait, the reader endpoint would route to the writer, which starts first. A client's connection pool
  /// could then keep those connections for hours.
  private static let readersDueMilliseconds: UInt64 = 5000
  /// The number of callers in this process that may have chosen an instance but have not connected to it yet.
  let connecting = Atomic(0)
  /// The monotonic time in nanoseconds until which this host's writer may start statements.
  ///
  /// The host keeps extending this time while its writer lease is valid. Outside a multi-host cluster, it is
  /// `UInt64.max`.
  let servesUntil = Atomic(UInt64.max)
  let multipleWriters: MultipleWriters?
  /// The `CommitTicket`s that are free for reuse; a ticket identifies an attempt to commit a tentative transaction.
  let tickets = Guarded<[CommitTicket]>([])
  private let state: Mutex<State>
  private let balancing: any EndpointResolver
  /// The dialect of the cluster's engine, or nil for a custom engine.
  let dialect: SQLDialect?
  let counters = TaskCounters()
  private let ownConnections = OwnConnections()
  private let identifier: String
  private let log: History<ClusterEvent>

  init(_ configuration: ClusterConfiguration, dialect: SQLDialect?, log: History<ClusterEvent>) {
    (self.dialect, identifier, self.log) = (dialect, configuration.identifier, log)
    (balancing, multipleWriters) = (configuration.balancing, configuration.multipleWriters)
    state = Mutex(State(customEndpoints: configuration.customEndpoints))
  }

  // MARK: Changed by the cluster

  /// Adds or replaces the entry of an instance.
  func set(_ entry: Entry) {
    state.withLock { state in
      if entry.role == .reader, entry.isAvailable { state.readersDueAt = .zero }
      if let i = state.entries.firstIndex(where: { $0.instance == entry.instance }) {
        let old = state.entries[i]
        state.entries[i] = entry
        if old.engine === entry.engine { state.entries[i].idle = old.idle }
      } else {
        state.entries.append(entry)
      }
    }
  }
  /// Sets whether an instance accepts new connections, and clears `isDraining`.
  func setAvailable(_ instance: InstanceIdentifier, _ isAvailable: Bool) {
    state.withLock { state in
      if let i = state.entries.firstIndex(where: { $0.instance == instance }) {
        state.entries[i].isAvailable = isAvailable
        state.entries[i].isDraining = false
      }
    }
  }
  func setStale(_ instance: InstanceIdentifier, _ isStale: Bool) {
    state.withLock { state in
      if let i = state.entries.firstIndex(where: { $0.instance == instance }) { state.entries[i].isStale = isStale }
    }
  }
  func setDiffers(_ instance: InstanceIdentifier, _ differs: Bool) {
    state.withLock { state in
      if let i = state.entries.firstIndex(where: { $0.instance == instance }) { state.entries[i].differs = differs }
    }
  }
  func setWarming(_ instance: InstanceIdentifier, _ isWarming: Bool) {
    state.withLock { state in
      guard let i = state.entries.firstIndex(where: { $0.instance == instance }) else { return }
      state.entries[i].isWarming = isWarming
    }
  }
  /// Stops routing to an instance, whose connections remain valid until `setAvailable` is called.
  func drain(_ instance: InstanceIdentifier) {
    state.withLock { state in
      if let i = state.entries.firstIndex(where: { $0.instance == instance }) {
        state.entries[i].isAvailable = false
        state.entries[i].isDraining = true
      }
    }
  }
  func remove(_ instance: InstanceIdentifier) {
    state.withLock { state in
      state.entries.removeAll { $0.instance == instance }
      state.resolvers.removeAll { $0.endpoint == .instance(instance) }
      state.loneSettings[.instance(instance)] = nil
    }
  }
  func setCustomEndpoints(_ endpoints: [CustomEndpoint]) { state.withLock { $0.customEndpoints = endpoints } }
  func setAddress(_ address: EngineAddress?, of endpoint: String) {
    state.withLock { $0.addresses[endpoint] = address }
  }
  func address(of endpoint: String) -> EngineAddress? { state.withLock { $0.addresses[endpoint] } }
  func close() {
    state.withLock { state in
      state.isOver = true
      (state.entries, state.remoteEntries, state.forwarded) = ([], [], nil)
    }
  }
  /// Replaces the instances of other hosts, and returns whether the routing has changed.
  func setRemoteInstances(_ entries: [Entry]) -> Bool {
    state.withLock { state in
      let isSame = state.remoteEntries.elementsEqual(entries) {
        $0.engine === $1.engine
          && ($0.isAvailable, $0.isDraining, $0.isStale) == ($1.isAvailable, $1.isDraining, $1.isStale)
          && ($0.isWarming, $0.differs) == ($1.isWarming, $1.differs)
      }
      guard !isSame, !state.isOver else { return false }
      state.remoteEntries = entries.map { [old = state.remoteEntries] entry in
        var entry: Entry = entry
        entry.idle = old.first { $0.engine === entry.engine }?.idle ?? entry.idle
        return entry
      }
      return true
    }
  }

  // MARK: Pausing

  /// Stops routing for a pause, or returns false without a change if the cluster has been used since `moment`.
  func becomeDormant(unusedSince moment: Instant) -> Bool {
    state.withLock { state in
      guard state.wantedAt <= moment, connecting.load(ordering: .sequentiallyConsistent) == 0 else { return false }
      for i in state.entries.indices { (state.entries[i].isAvailable, state.entries[i].isDraining) = (false, true) }
      state.isDormant = true
      return true
    }
  }
  func endDormancy() {
    let now = SystemClock.now
    state.withLock { ($0.isDormant, $0.wakingSince, $0.wantedAt) = (false, nil, now) }
  }
  /// Makes the reader endpoint wait for readers that are about to start.
  func expectReaders() {
    let due = SystemClock.now.advanced(byMilliseconds: Self.readersDueMilliseconds)
    state.withLock { $0.readersDueAt = due }
  }
  var isDormant: Bool { state.withLock { $0.isDormant } }
  /// Whether a client that finds no instance should wait beyond its timeout, because the cluster is resuming.
  var isWaking: Bool {
    let now = SystemClock.now
    return state.withLock {
      now < $0.readersDueAt
        || $0.isDormant && now < ($0.wakingSince ?? now).advanced(byNanoseconds: Self.wakingNanoseconds)
    }
  }
  var wantedAt: Instant { state.withLock { $0.wantedAt } }
  func noteWanted() {
    let now = SystemClock.now
    state.withLock { $0.wantedAt = now }
  }
  /// Sets the callback for the first connection attempt on a paused cluster; it must not block.
  func whenWanted(_ wake: @escaping @Sendable () -> Void) { state.withLock { $0.wake = wake } }
  func addRouter(_ follow: @escaping @Sendable () async -> Void) { state.withLock { $0.routers.append(follow) } }
  /// Whether a router was started, or an endpoint has a listening address.
  var hasFrontEnds: Bool { state.withLock { !$0.routers.isEmpty || !$0.addresses.isEmpty } }
  /// Waits until all routers that keep their own copy of the routes have applied the current entries.
  func awaitRouters() async { for follow in state.withLock({ $0.routers }) { await follow() } }

  // MARK: Queries

  /// The LSN that reads must see in order to include all commits that were acknowledged to this process.
  var acknowledged: LSN { state.withLock { $0.acknowledged } }
  /// Records the writer's current LSN, which covers all commits so far, so that later reads can wait for it.
  func noteAcknowledged(by engine: any EngineInstance) {
    guard engine.role == .writer, let position = engine.position else { return }
    state.withLock { $0.acknowledged = max($0.acknowledged, position) }
  }
  /// Makes later reads see the commits of a connection to the writer that `connect()` returns.
  func addOwn(_ connection: any SQLConnection, to engine: any EngineInstance) {
    noteOwnCommits()
    ownConnections.add(connection, to: engine)
  }
  /// Advances `acknowledged` over the commits of the connections from `connect()`.
  func noteOwnCommits() {
    ownConnections.visitEngines { engine in
      noteAcknowledged(by: engine)
      // After a failover, only the new writer has a position that covers those commits.
      for entry in entries where entry.role == .writer && entry.engine !== engine { noteAcknowledged(by: entry.engine) }
    }
  }
  func loneSettings(of endpoint: Endpoint) -> LoneSettings {
    state.withLock { state in
      let settings: LoneSettings = state.loneSettings[endpoint] ?? LoneSettings()
      state.loneSettings[endpoint] = settings
      return settings
    }
  }
  /// Reports a call's use of its session, unless the same message has been reported before.
  func warnOnce(_ message: String) {
    guard state.withLock({ $0.warnings.insert(message).inserted }) else { return }
    Cluster.warn(.sessionSetting, message, of: identifier, in: log)
  }
  var forwarded: ForwardedCommits? {
    get { state.withLock { $0.forwarded } }
    set { state.withLock { $0.forwarded = newValue } }
  }

  var isOver: Bool { state.withLock { $0.isOver } }
  var isCutOff: Bool {
    get { state.withLock { $0.isCutOff } }
    set { state.withLock { $0.isCutOff = newValue } }
  }
  var reasonForNoWriter: String? {
    get { state.withLock { $0.reasonForNoWriter } }
    set { state.withLock { $0.reasonForNoWriter = newValue } }
  }
  var areClientsReadOnly: Bool {
    get { state.withLock { $0.areClientsReadOnly } }
    set { state.withLock { $0.areClientsReadOnly = newValue } }
  }
  /// The instances of this host.
  var entries: [Entry] { state.withLock { $0.offered } }
  var members: [EndpointMember] { entries.map(\.member) }
  /// The instances of all hosts.
  var allMembers: [EndpointMember] { state.withLock { $0.offered + $0.remoteEntries }.map(\.member) }
  /// Returns the instances to which an endpoint routes, ignoring any wait for readers after a resume.
  func members(of endpoint: Endpoint) -> [EndpointMember] {
    endpoint.eligible(state.withLock { $0.entries(for: endpoint, at: $0.readersDueAt) }.map(\.member))
  }
  var customEndpoints: [CustomEndpoint] { state.withLock { $0.customEndpoints } }
  func entry(of instance: InstanceIdentifier) -> Entry? {
    state.withLock { $0.entry(of: instance) }
  }
  /// Returns the instances to which an endpoint currently routes.
  func eligible(_ endpoint: Endpoint) -> [Entry] {
    let now = SystemClock.now
    let entries = state.withLock { $0.entries(for: endpoint, at: now) }
    let names = endpoint.eligible(entries.map(\.member)).map(\.instance)
    return entries.filter { names.contains($0.instance) }
  }
  /// Returns the reader of this process that runs an endpoint's tentative transactions, or nil if the writer does.
  func tentativeReader(for endpoint: Endpoint) -> Entry? {
    let available = entries.filter(\.isAvailable)
    let readers = available.filter { $0.role == .reader && $0.engine is any TentativeEngineInstance }
    guard endpoint == .cluster else { return readers.first { endpoint == .instance($0.instance) } }
    return available.contains { $0.role == .writer } ? nil : readers.randomElement()
  }
  /// Whether a new connection to the endpoint of a single instance should wait, because the writer has terminated.
  ///
  /// The coming failover closes all connections to the readers, and AWS's database drivers do not recover if that
  /// happens while they look for the new writer. The wait ends after 3 s, so that clients can still reach the readers
  /// if no writer can start.
  private func awaitsFailover(among entries: [Entry], at now: Instant) -> Bool {
    guard let writer = entries.first(where: { $0.role == .writer }),
      writer.engine.unwrapped(as: (any ProcessEngineInstance).self)?.hasEnded == true
    else { return false }
    return state.withLock { state in
      if state.failoverDue?.run != writer.run { state.failoverDue = (writer.run, now.advanced(byMilliseconds: 3000)) }
      return now < state.failoverDue?.at ?? now
    }
  }
  /// Chooses the instance for a new connection, or returns nil if none is available; resumes a paused cluster.
  func choose(_ endpoint: Endpoint, from zone: ZoneID?) -> Entry? {
    let now = SystemClock.now
    let (entries, wake) = state.withLock { state in
      state.wantedAt = now
      let isFirst = state.isDormant && state.wakingSince == nil
      if isFirst { state.wakingSince = now }
      return (state.entries(for: endpoint, at: now), isFirst ? state.wake : nil)
    }
    wake?()
    if case .instance = endpoint, awaitsFailover(among: entries, at: now) { return nil }
    // `member` calls into an engine to count its connections, so it must be evaluated outside the lock.
    let eligible = endpoint.eligible(entries.map(\.member))
    return state.withLock { state in
      let i: Int
      if let known = state.resolvers.firstIndex(where: { $0.endpoint == endpoint }) {
        i = known
      } else {
        state.resolvers.append((endpoint, balancing))
        i = state.resolvers.count - 1
      }
      guard let chosen = state.resolvers[i].resolver.choose(among: eligible, from: zone) else { return nil }
      return state.entry(of: chosen)
    }
  }
}

extension EndpointDirectory.Entry {
  /// Returns whether the instance's data allows it to serve an endpoint; one that differs serves only its own.
  func mayServe(_ endpoint: Endpoint) -> Bool { !differs || endpoint == .instance(instance) }
  var member: EndpointMember {
    let connections: Int = max(0, engine.statistics.connections - (isRemote ? 0 : idle.count))
    return EndpointMember(instance, role: role, zone: zone, isAvailable: isAvailable, connections: connections)
  }
}
