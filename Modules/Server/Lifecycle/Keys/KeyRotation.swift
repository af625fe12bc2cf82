import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisSystem

/// Watches the keys of a service, rewraps whatever has a former key or version, and knows what still needs one.
///
/// A *sweep* reads all stored data keys, rewraps the outdated ones, and reads them again. It runs when the service or a
/// leader starts, when a key or a machine has changed, when a command asks, and repeatedly while anything remains.
final class KeyRotation: Sendable {
  private struct State: Sendable {
    var probes: [KeyProbe] = []
    var report: KeyReport?
    /// The IDs of the commands that wait for a sweep, and the last answers.
    var requests: [UInt64] = []
    var answers: [(id: UInt64, report: KeyReport)] = []
  }
  private static let probeInterval: Duration = .seconds(20)
  private static let retryDelays: ClosedRange<Duration> = .seconds(5)...Duration.seconds(600)

  let due: any Signal = platform.makeSignal()
  private let state: Guarded<State> = Guarded(State())

  /// Returns the report of a sweep that began after the first call with this ID, or nil until there is one.
  func report(for id: UInt64) -> KeyReport? {
    let answer: KeyReport? = state.withLock { state in
      let found: KeyReport? = state.answers.first { $0.id == id }?.report
      if found == nil, !state.requests.contains(id) { state.requests.append(id) }
      return found
    }
    if answer == nil { due.raise() }
    return answer
  }

  /// Returns what `borealis check` reports about the keys; it does not block.
  func findings(in catalog: Catalog) -> [HealthCheck.Finding] {
    let (known, released): (State, [String]) = (state.withLock { $0 }, catalog.releasedKeys ?? [])
    let warnings: [String] =
      known.report?.warnings(released: released)
      ?? (catalog.formerKeys ?? []).filter { !released.contains($0) }.map {
        "the key \($0) may still be needed, because the service has not examined all its data yet; keep it"
      }
    // On several machines, each one reports the keys that it cannot use.
    let problems: [String] = catalog.storedMachines == nil ? known.probes.compactMap(\.problem) : []
    return warnings.map { HealthCheck.formerKey.finding($0) } + problems.map { HealthCheck.machineProblem.finding($0) }
  }

  /// Runs until the service stops; blocks.
  func run(for supervisor: Supervisor) {
    var rewrap = KeyRewrap(supervisor)
    var (probes, conditions): ([KeyProbe], [String]?) = ([], nil)
    var (nextProbe, nextSweep): (ContinuousClock.Instant, ContinuousClock.Instant?) = (platform.now, nil)
    var delay: Duration = Self.retryDelays.lowerBound
    while !supervisor.isStopped {
      let requests: [UInt64] = state.withLock { $0.requests }
      let isDue: Bool = !requests.isEmpty || nextSweep.map { $0 <= platform.now } == true
      if isDue || platform.now >= nextProbe {
        probes = probe(after: probes, supervisor)
        rewrap.teachKeys()
        nextProbe = platform.now + Self.probeInterval
      }
      let current: [String] = Self.conditions(probes, supervisor)
      if current != conditions { delay = Self.retryDelays.lowerBound }
      if isDue || current != conditions {
        conditions = current
        let isFinished: Bool = sweep(&rewrap, probes, answering: requests, supervisor)
        nextSweep = isFinished ? nil : platform.now + delay
        if requests.isEmpty { delay = min(delay * 2, Self.retryDelays.upperBound) }
      }
      due.wait(milliseconds: 2000)
    }
  }
  /// Describes the keys and the machines; a change of the description is a reason for a sweep.
  private static func conditions(_ probes: [KeyProbe], _ supervisor: Supervisor) -> [String] {
    let machines: [String] = (supervisor.store.fleet?.reports.recent() ?? []).map { received in
      let keys: [MachineFacts.Key] = (received.report.facts?.keys ?? []).filter { $0.failure == nil }
      return "\(received.report.machine.name) \(received.peer) \(keys)"
    }
    return probes.map { "\($0.problem == nil) \($0.sample?.version ?? 0)" } + machines
  }

  private func probe(after earlier: [KeyProbe], _ supervisor: Supervisor) -> [KeyProbe] {
    let probes: [KeyProbe] = Set(supervisor.options.keys.values).sorted().map { KeyProbe($0) }
    for probe in probes {
      let old: KeyProbe? = earlier.first { $0.key == probe.key }
      if probe.sample?.version != old?.sample?.version { KeyName.adoptNewestVersion(of: probe.key) }
      guard supervisor.store.fleet == nil, old?.problem == nil, let problem = probe.problem else { continue }
      supervisor.post("The clusters of a key cannot start until it works again: \(problem)", "failure")
    }
    state.withLock { $0.probes = probes }
    return probes
  }

  /// Returns whether nothing is left for another sweep.
  private func sweep(
    _ rewrap: inout KeyRewrap, _ probes: [KeyProbe], answering requests: [UInt64], _ supervisor: Supervisor
  )
    -> Bool
  {
    let catalog: Catalog = supervisor.store.current
    var judge = KeyJudge(probes: probes, formerKeys: catalog.formerKeys ?? [])
    var needs: [KeyReport.Need] = []
    for item in rewrap.run(&judge) {
      let usual: String =
        item.key == nil
        ? "the service does not change its key; give it the new key, or remove it" : "it has not been rewrapped yet"
      needs += judge.needs(of: item).map {
        KeyReport.Need(
          item: item.title, key: $0.key, version: $0.version,
          reason: $0.obstacle ?? rewrap.failures[item.title] ?? usual)
      }
      if let failure = item.found.failure {
        needs.append(KeyReport.Need(item: item.title, key: nil, version: nil, reason: failure))
      }
    }
    var aliases: [String: String] = [:]
    for former in judge.formerKeys { aliases[former] = judge.currentKey(behind: former) }
    let report = KeyReport(needs: needs, catalog: catalog, probes: probes, aliases: aliases)
    // A successor may have other keys.
    guard !supervisor.isStopped, supervisor.store.fleet?.hasEnded != true else { return false }
    let earlier: [String] = catalog.releasedKeys ?? []
    let released: [String] = report.released(after: earlier)
    // The next sweep tries again to store the result.
    let isStored: Bool =
      released == earlier || (try? supervisor.change { $0.releasedKeys = released.isEmpty ? nil : released }) != nil
    for label in released where isStored && !earlier.contains(label) {
      supervisor.post("The rotation away from the key \(label) is complete; see `borealis key status`", "maintenance")
    }
    state.withLock { state in
      state.report = report
      state.requests.removeAll(where: requests.contains)
      state.answers = Array(state.answers.suffix(16)) + requests.map { (id: $0, report: report) }
    }
    return isStored && report.warnings(released: released).isEmpty
  }
}

extension Supervisor {
  /// Returns why the key of a cluster cannot be used now, or nil if it works or there is none; blocks.
  func keyProblem(of cluster: ClusterRecord?) -> String? {
    cluster?.keyName.flatMap { options.keys[$0] }.flatMap { KeyProbe($0).problem }
  }
  /// Answers a command that repeats its request for as long as it gets no report.
  func answer(keyReport id: UInt64) throws(ControlError) -> KeyReport? {
    guard !options.keys.isEmpty else { throw ControlError("the service has no key, so nothing in it is encrypted") }
    if let takeover = store.backup.takeover { throw ControlError(takeover) }
    return keys.report(for: id)
  }
}

extension KeyReport {
  /// Has the service of a directory read all its data keys now; blocks.
  package init(ofServiceIn directory: String, timeout: Duration) throws {
    let (id, deadline): (UInt64, ContinuousClock.Instant) = (.random(in: .min ... .max), platform.now + timeout)
    let leader: LeaderClient? = try LeaderClient(directory: directory)
    while platform.now < deadline {
      var report: KeyReport?
      if let leader {
        guard case .keyReport(let found) = try leader.ask(.keyReport(id: id)) else {
          throw ControlError("the leader has sent an unexpected reply; upgrade all machines")
        }
        report = found
      } else {
        report = try ServiceCheck.ask(in: directory, ["keys": "\(id)"]) as KeyReport?
      }
      if let report {
        self = report
        return
      }
      platform.sleep(milliseconds: 250)
    }
    throw ControlError(
      "the service has not examined all its data in time; keep all keys, and specify a longer --timeout")
  }
}
