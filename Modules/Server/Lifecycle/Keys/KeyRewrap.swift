import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisService
import BorealisSystem

/// Brings the items of a service to their current keys, without starting a server; all calls block.
///
/// It stores no progress. Each step leaves its item readable with one of the two keys, and the next survey finds what
/// remains.
struct KeyRewrap {
  private let supervisor: Supervisor
  /// The running clusters that have been told the current keys, or that run a release which cannot be told.
  private var taught: Set<String> = []
  /// What each running cluster needed when it was last rotated, because each rotation lengthens its roster.
  private var rotated: [String: [String]] = [:]
  /// Why an item has not been rewrapped, by its title.
  private(set) var failures: [String: String] = [:]

  init(_ supervisor: Supervisor) { self.supervisor = supervisor }

  private var catalog: Catalog { supervisor.store.current }
  private var mayChange: Bool {
    !supervisor.isStopped && supervisor.store.backup.takeover == nil && supervisor.store.fleet?.hasEnded != true
  }

  /// Rewraps what it can, and returns the items as they were read afterwards.
  mutating func run(_ judge: inout KeyJudge) -> [KeyItem] {
    failures = [:]
    var items: [KeyItem] = KeySurvey.items(of: supervisor)
    var due: [KeyItem] = self.due(among: items, &judge)
    rotated = rotated.filter { entry in due.contains { $0.cluster == entry.key } }
    var (hasRotated, busy): (Bool, Set<String>) = (false, [])
    // A running cluster keeps wrapped data keys in its memory, so it has to change its key itself.
    for cluster in catalog.clusters where mayChange {
      let own: [KeyItem] = due.filter { $0.cluster == cluster.id }
      guard let key = own.first?.key, let seen = supervisor.observation(of: cluster.id), !seen.isAbsent, !seen.isDown
      else { continue }
      guard seen.status != nil, cluster.commands.isEmpty else {
        busy.insert(cluster.id)
        continue
      }
      let needed: [String] = own.map(\.title) + ["\(judge.sample(of: key)?.version ?? 0)"]
      guard rotated[cluster.id] != needed else { continue }
      hasRotated = true
      if attempt(
        own, { [supervisor] in try Self.perform(SecurityOperation.rotateKey(to: key), in: cluster, supervisor) })
      {
        rotated[cluster.id] = needed
      }
    }
    if hasRotated {
      items = KeySurvey.items(of: supervisor)
      due = self.due(among: items, &judge)
    }
    return rewrap(due, besides: busy, judge) ? KeySurvey.items(of: supervisor) : items
  }

  /// Rewraps the items that no process has open, and returns whether it has tried any.
  private mutating func rewrap(_ due: [KeyItem], besides busy: Set<String>, _ judge: KeyJudge) -> Bool {
    var done: [KeyItem.Place] = []
    for item in due where mayChange {
      guard let place = item.place, !done.contains(place), let probe = item.key.flatMap(judge.sample(of:)) else {
        continue
      }
      if let id = item.cluster {
        // A process that still has the former key could not read its backup with the new one.
        let isBehind: Bool =
          supervisor.observation(of: id)?.status != nil && due.contains { $0.cluster == id && !$0.isBackup }
        if busy.contains(id) || item.isBackup && isBehind { continue }
      }
      done.append(place)
      let change = KeyChange(probe: probe, others: catalog.allKeys)
      attempt([item]) { [supervisor] in try Self.rewrap(place, change, supervisor) }
    }
    return !done.isEmpty
  }
  private static func rewrap(_ place: KeyItem.Place, _ change: KeyChange, _ supervisor: Supervisor) throws {
    switch place {
    case .catalog:
      try KeyName.keyring(change.probe.keyName, others: supervisor.options.otherKeys)
        .protect(SecretFolder(supervisor.layout.path))
      // A new revision replaces the replicas and the copy in the backup.
      try supervisor.change { $0.revision = ($0.revision ?? 0) + 1 }
      if let problem = supervisor.store.backup.maintain(supervisor.store.current) { throw ControlError(problem) }
    case .directory(let id):
      try supervisor.betweenSteps(of: id) { try platform.rewrap(.cluster(supervisor.layout.directory(of: id)), change) }
    case .backup(let backup):
      // Migration: the destinations that earlier releases let services share, in which their audit chains cannot be
      // told apart.
      if backup.cluster == "service", try supervisor.store.backup.hasOtherServices() {
        throw ControlError("another service has its catalog in the same destination, and may own some of the chains")
      }
      try supervisor.backups.claiming(backup.cluster) { try platform.rewrap(.backup(backup.location), change) }
    case .machine(let name, let part): try supervisor.store.fleet?.reports.ask(name, .rewrap(part, change))
    }
  }
  @discardableResult
  private mutating func attempt(_ items: [KeyItem], _ body: @escaping @Sendable () throws -> Void) -> Bool {
    do { try withDeadline(seconds: 120, body) } catch {
      for item in items { failures[item.title] = failures[item.title] ?? "\(error)" }
      return false
    }
    return true
  }
  private static func perform(_ operation: ManagementOperation, in cluster: ClusterRecord, _ supervisor: Supervisor)
    throws
  {
    _ = try platform.perform(operation, in: supervisor.layout.directory(of: cluster.id))
  }

  // MARK: What may be rewrapped

  private mutating func due(among items: [KeyItem], _ judge: inout KeyJudge) -> [KeyItem] {
    var due: [KeyItem] = []
    let readers: [(backup: String, cluster: ClusterRecord, keys: [String])] = readersOfBackups()
    for item in items {
      guard let key = item.key, let place = item.place else { continue }
      // The catalog is stored again from memory, and a machine copies its data key from there.
      var needsNoFormerKey: Bool = place == .catalog
      if case .machine(_, .audit) = place { needsNoFormerKey = true }
      guard judge.needs(of: item).contains(where: { $0.obstacle == nil || needsNoFormerKey }) else { continue }
      var backup: String? = item.cluster
      if case .backup(let reference) = place { backup = reference.cluster }
      if let reader = readers.first(where: { $0.backup == backup && !$0.keys.contains(key) }) {
        failures[item.title] =
          "cluster \(reader.cluster.identifier) reads its backup, and has not confirmed the new key; if that lasts, "
          + "stop and start that cluster"
      } else if let obstacle = judge.probes.first(where: { $0.key == key })?.problem ?? obstacle(toUsing: key) {
        failures[item.title] = obstacle
      } else {
        due.append(item)
      }
    }
    return due
  }
  /// Returns why some machine that responds could not open what a key wraps.
  private func obstacle(toUsing key: String) -> String? {
    guard let driver = supervisor.driver else { return nil }
    let reports: [MachineReport] = driver.machineView(of: catalog).reports(ofMachinesIn: catalog)
    let own: String? = try? platform.fingerprint(ofKey: key)
    for report in reports {
      guard let found = report.facts?.keys.first(where: { $0.reference == key }) else {
        return "machine \(report.machine.name) has not been restarted with the key \(key) yet"
      }
      if let failure = found.failure { return "machine \(report.machine.name) cannot use the new key: \(failure)" }
      if found.fingerprint != own { return "machine \(report.machine.name) has another key in \(key) than the leader" }
    }
    return nil
  }

  // MARK: Clones and restored clusters

  /// Returns the backups of others from which running clusters may read pages, with the keys of those clusters.
  private func readersOfBackups() -> [(backup: String, cluster: ClusterRecord, keys: [String])] {
    let catalog: Catalog = catalog
    var found: [(backup: String, cluster: ClusterRecord, keys: [String])] = []
    for cluster in catalog.clusters where cluster.keyName != nil && cluster.origin != nil {
      guard let seen = supervisor.observation(of: cluster.id), !seen.isAbsent, !seen.isDown else { continue }
      var (next, sources): (String?, [String]) = (cluster.origin?.cluster, [])
      while let source = next, !sources.contains(source) {
        sources.append(source)
        next = catalog.owner(ofBackup: source)?.origin?.cluster
      }
      found += sources.map { ($0, cluster, seen.file?.keyNames ?? []) }
    }
    return found
  }
  /// Gives the running clones and restored clusters the keys to which the backups of their sources may change.
  mutating func teachKeys() {
    let keys: [String] = Set(catalog.keys?.sortedValues ?? []).sorted()
    for cluster in catalog.clusters
    where cluster.keyName != nil && cluster.origin != nil && !taught.contains(cluster.id) {
      guard mayChange, cluster.commands.isEmpty, let seen = supervisor.observation(of: cluster.id), seen.status != nil,
        let known = seen.file?.keyNames
      else { continue }
      // On several machines, only the file of one host has been seen.
      guard !keys.allSatisfy(known.contains) || cluster.placement != nil && keys.count > 1 else { continue }
      do {
        try withDeadline(seconds: 30) { [supervisor] in
          try Self.perform(SecurityOperation.learnKeys(keys), in: cluster, supervisor)
        }
        taught.insert(cluster.id)
      } catch {
        // Until a later attempt succeeds, `due(among:_:)` leaves the sources as they are, and gives that as the reason.
      }
    }
  }
}
