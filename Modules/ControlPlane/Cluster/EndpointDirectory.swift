import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisSystem
import Synchronization

/// Who can be connected to now: changed by the cluster, asked at each connect without going through it.
final class EndpointDirectory: Sendable {
  struct Entry: Sendable {
    var instance: InstanceIdentifier
    var role: InstanceRole
    var zone: ZoneID
    var isAvailable: Bool
    var run: InstanceRun?
    /// What clients of this process connect to.
    var engine: any EngineInstance
    /// Whether transactions that were begun may end there, though nobody is led there any more.
    var isDraining = false
    /// Whether it is a reader whose lag exceeds `ClusterConfiguration.maxReaderLag`.
    var isStale = false
    /// The connections to that engine that endpoints keep for later.
    var kept = KeptConnections()
  }
  private struct State: Sendable {
    var entries: [Entry] = []
    /// The instances of other hosts.
    var elsewhere: [Entry] = []
    var resolvers: [(endpoint: Endpoint, resolver: any EndpointResolver)] = []
    var customEndpoints: [CustomEndpoint] = []
    /// Where clients of other processes find endpoints, by name.
    var addresses: [String: EngineAddress] = [:]
    var isOver = false
    /// Where the writer was when the last change of this program was acknowledged.
    var acknowledged = LSN.zero
    /// Set in a Region of a global database, where changes may have been made on another volume.
    var forwarded: ForwardedCommits?
    /// When somebody last asked for an instance, or changed the cluster.
    var wantedAt = Instant.zero
    /// Whether the cluster is paused, or about to be: who asks for an instance wakes it.
    var isDormant = false
    /// When the first one asked since then.
    var wakingSince: Instant?
    /// Until when the reader endpoint of a cluster that has woken waits for a reader, instead of leading to the writer.
    var readersDueAt = Instant.zero
    /// Until when the endpoints of instances wait for the failover from a writer that has ended.
    var failoverDue: (run: InstanceRun?, at: Instant)?
    var wake: (@Sendable () -> Void)?
    var followers: [@Sendable () async -> Void] = []

    func entry(of instance: InstanceIdentifier) -> Entry? {
      entries.first { $0.instance == instance } ?? elsewhere.first { $0.instance == instance }
    }
    func entries(for endpoint: Endpoint, at now: Instant) -> [Entry] {
      guard endpoint == .reader else { return entries + elsewhere }
      if now < readersDueAt { return [] }
      let hasCurrent = (entries + elsewhere).contains { $0.role == .reader && $0.isAvailable && !$0.isStale }
      let (own, others) = (
        entries.filter { !hasCurrent || !$0.isStale }, elsewhere.filter { !hasCurrent || !$0.isStale }
      )
      // A reader of this host spares each statement the network.
      return own.contains { $0.role == .reader && $0.isAvailable } ? own : own + others
    }
  }
  /// How long clients wait for a cluster that wakes, besides their own time limit.
  private static let wakingNanoseconds: UInt64 = 60_000_000_000
  /// How long the reader endpoint waits then: a pool that wakes the cluster would stay with the writer for hours.
  private static let readersDueMilliseconds: UInt64 = 5000
  /// Callers of this process that may have chosen an instance, and have no connection to it yet.
  let connecting = Atomic(0)
  /// The monotonic time until which this host's writer may start statements; the maximum if there are no other hosts.
  let servesUntil = Atomic(UInt64.max)
  let isCutOff = Atomic(false)
  let multipleWriters: MultipleWriters?
  /// The tickets that no transaction is using.
  let tickets = Guarded<[CommitTicket]>([])
  private let state: Mutex<State>
  private let balancing: any EndpointResolver

  init(_ configuration: ClusterConfiguration) {
    (balancing, multipleWriters) = (configuration.balancing, configuration.multipleWriters)
    state = Mutex(State(customEndpoints: configuration.customEndpoints))
  }

  // MARK: Changed by the cluster

  /// An instance is as given from now on.
  func set(_ entry: Entry) {
    state.withLock { state in
      if entry.role == .reader, entry.isAvailable { state.readersDueAt = .zero }
      if let i = state.entries.firstIndex(where: { $0.instance == entry.instance }) {
        let old = state.entries[i]
        state.entries[i] = entry
        if old.engine === entry.engine { state.entries[i].kept = old.kept }
      } else {
        state.entries.append(entry)
      }
    }
  }
  /// An instance takes no connections any more, or again.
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
  /// An instance takes no connections any more, and keeps those that it has until `setAvailable` says more.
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
      (state.entries, state.elsewhere, state.forwarded) = ([], [], nil)
    }
  }
  /// The instances of other hosts are these from now on; whether anybody is led elsewhere than before.
  func setElsewhere(_ entries: [Entry]) -> Bool {
    state.withLock { state in
      let isSame = state.elsewhere.elementsEqual(entries) {
        $0.engine === $1.engine
          && ($0.isAvailable, $0.isDraining, $0.isStale) == ($1.isAvailable, $1.isDraining, $1.isStale)
      }
      guard !isSame, !state.isOver else { return false }
      state.elsewhere = entries
      return true
    }
  }

  // MARK: Pausing

  /// Leads nobody anywhere from now on; false, and nothing changes, where somebody has asked since `moment`.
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
  /// Has the reader endpoint wait for readers that are about to start.
  func expectReaders() {
    let due = SystemClock.now.advanced(byMilliseconds: Self.readersDueMilliseconds)
    state.withLock { $0.readersDueAt = due }
  }
  var isDormant: Bool { state.withLock { $0.isDormant } }
  /// Whether a client that finds no instance has reason to wait beyond its time limit.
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
  /// Has `wake` called when the first one asks a dormant cluster for an instance; it must not block.
  func whenWanted(_ wake: @escaping @Sendable () -> Void) { state.withLock { $0.wake = wake } }
  func addFollower(_ follow: @escaping @Sendable () async -> Void) { state.withLock { $0.followers.append(follow) } }
  /// Returns when those who lead clients by themselves have taken the entries of now.
  func awaitFollowers() async { for follow in state.withLock({ $0.followers }) { await follow() } }

  // MARK: Asked by those who connect

  /// What a program was told to be committed up to here must be seen by what it reads next.
  var acknowledged: LSN { state.withLock { $0.acknowledged } }
  func noteAcknowledged(_ lsn: LSN) { state.withLock { $0.acknowledged = max($0.acknowledged, lsn) } }
  var forwarded: ForwardedCommits? {
    get { state.withLock { $0.forwarded } }
    set { state.withLock { $0.forwarded = newValue } }
  }

  var isOver: Bool { state.withLock { $0.isOver } }
  /// The instances of this host.
  var entries: [Entry] { state.withLock { $0.entries } }
  var members: [EndpointMember] { entries.map(\.member) }
  /// Those of all hosts.
  var allMembers: [EndpointMember] { state.withLock { $0.entries + $0.elsewhere }.map(\.member) }
  /// Those that an endpoint leads to.
  func members(of endpoint: Endpoint) -> [EndpointMember] {
    endpoint.eligible(state.withLock { $0.entries(for: endpoint, at: $0.readersDueAt) }.map(\.member))
  }
  var customEndpoints: [CustomEndpoint] { state.withLock { $0.customEndpoints } }
  func entry(of instance: InstanceIdentifier) -> Entry? {
    state.withLock { $0.entry(of: instance) }
  }
  /// All instances that an endpoint leads to now.
  func eligible(_ endpoint: Endpoint) -> [Entry] {
    let now = SystemClock.now
    let entries = state.withLock { $0.entries(for: endpoint, at: now) }
    let names = endpoint.eligible(entries.map(\.member)).map(\.instance)
    return entries.filter { names.contains($0.instance) }
  }
  /// Returns the reader of this process that runs an endpoint's optimistic transactions, or nil if the writer does.
  func tentativeReader(for endpoint: Endpoint) -> Entry? {
    let available = entries.filter(\.isAvailable)
    let readers = available.filter { $0.role == .reader && $0.engine is any TentativeEngineInstance }
    guard endpoint == .cluster else { return readers.first { endpoint == .instance($0.instance) } }
    return available.contains { $0.role == .writer } ? nil : readers.randomElement()
  }
  /// Whether a failover is about to close all connections to the readers, which AWS's drivers do not recover from.
  ///
  /// The wait is limited, because the readers keep serving if no writer can start.
  private func awaitsFailover(among entries: [Entry], at now: Instant) -> Bool {
    guard let writer = entries.first(where: { $0.role == .writer }),
      (writer.engine as? any ProcessEngineInstance)?.hasEnded == true
    else { return false }
    return state.withLock { state in
      if state.failoverDue?.run != writer.run { state.failoverDue = (writer.run, now.advanced(byMilliseconds: 3000)) }
      return now < state.failoverDue?.at ?? now
    }
  }
  /// The instance for a new connection; nil where there is none now.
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
    // Counting connections asks the engines: not under the lock.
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

/// Counts the connections to one engine that endpoints keep for later: they are nobody's, and keep nothing awake.
final class KeptConnections: Sendable {
  private let number = Atomic(0)
  var count: Int { number.load(ordering: .sequentiallyConsistent) }
  func add(_ count: Int) { number.add(count, ordering: .sequentiallyConsistent) }
}

extension EndpointDirectory.Entry {
  var member: EndpointMember {
    EndpointMember(
      instance, role: role, zone: zone, isAvailable: isAvailable, connections: engine.statistics.connections)
  }
}
