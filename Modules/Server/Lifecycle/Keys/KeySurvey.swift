import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Something of a service that has data keys, with what was read from it.
struct KeyItem: Sendable {
  /// How the item is rewrapped.
  enum Place: Equatable, Sendable {
    case catalog
    /// The directory of the cluster with a resource ID, in a service on one machine.
    case directory(String)
    case backup(BackupReference)
    case machine(String, MachineKeyList.Part)
  }

  /// A phrase such as `the backup of cluster shop in eu-west-1`.
  let title: String
  var found: StoredKeys
  /// The reference to the key that should wrap the data keys, or nil if the item has none of the service's key names.
  var key: String?
  /// Nil if the service does not rewrap the item.
  var place: Place?
  /// The resource ID of the existing cluster to which the item belongs.
  var cluster: String?

  var isBackup: Bool { if case .backup? = place { true } else { false } }
}

/// Reads the data keys of everything that a service stores; all calls block.
///
/// Whatever cannot be read, or is absent although it should exist, becomes an item with a failure.
struct KeySurvey {
  private let supervisor: Supervisor
  private let catalog: Catalog
  private var items: [KeyItem] = []
  /// The error of each backup destination that has not answered, and is therefore not asked again.
  private var silentDestinations: [String: String] = [:]
  private var defaultKey: String? { catalog.keys?[LifecycleService.Options.defaultKey] }

  /// Processes write to backups, so these are read last: a process that had the new key by then adds no former one.
  static func items(of supervisor: Supervisor) -> [KeyItem] {
    var survey = KeySurvey(supervisor)
    survey.readCatalog()
    if let fleet = supervisor.store.fleet { survey.readMachines(fleet) } else { survey.readDirectories() }
    survey.readBackups()
    return survey.items
  }
  private init(_ supervisor: Supervisor) { (self.supervisor, catalog) = (supervisor, supervisor.store.current) }

  private mutating func add(
    _ title: String, _ found: StoredKeys, of cluster: ClusterRecord, at place: KeyItem.Place?, isExpected: Bool
  ) {
    guard let name = cluster.keyName else { return }
    if platform.plantedBug == .rotateOnlyRunningClusters, cluster.placement?.activity == .stopped { return }
    var item = KeyItem(title: title, found: found, key: catalog.keys?[name], place: place, cluster: cluster.id)
    if isExpected { item.found.failure = found.failure ?? found.missing }
    items.append(item)
  }

  private mutating func readCatalog() {
    let (path, store): (String, CatalogStore) = (SecretFolder(supervisor.layout.path).keyPath, supervisor.store)
    let found = StoredKeys.reading { found in
      try found.add(dataKeyFile: Files.textIfPresent(of: path), at: path)
      let replica: ServiceReplica? = store.fleet?.state.withLock { $0.replica }
      try found.add(dataKeyFile: replica?.files["secrets/" + SecretFolder.keyName], at: "the catalog replica")
      found.wrapped += try store.backup.wrappedKeys()
    }
    items.append(KeyItem(title: "the catalog with its backup", found: found, key: defaultKey, place: .catalog))
    // The leader may be creating such a volume with a key version that it has wrapped earlier.
    for cluster in catalog.clusters where cluster.pendingOrigin != nil || cluster.placement?.isLost == true {
      add(cluster.title, StoredKeys(failure: "it is being restored"), of: cluster, at: nil, isExpected: false)
    }
  }

  // MARK: One machine

  private mutating func readDirectories() {
    for cluster in catalog.clusters where cluster.keyName != nil {
      let (place, id): (KeyPlace, String) = (.cluster(supervisor.layout.directory(of: cluster.id)), cluster.id)
      let found: StoredKeys = read { [supervisor] in
        // A custom backend must not be opened while the cluster starts.
        guard cluster.plugins?.backend != nil else { return platform.keys(in: place, nodes: nil) }
        return supervisor.betweenSteps(of: id) { platform.keys(in: place, nodes: nil) }
      }
      add(cluster.title, found, of: cluster, at: .directory(id), isExpected: cluster.phase == .created)
    }
    for folder in ["clusters", "trials"].map({ "\(supervisor.layout.path)/\($0)" }) {
      do {
        for name in try completeNames(in: folder) where folder.hasSuffix("trials") || catalog.cluster(id: name) == nil {
          let path: String = "\(folder)/\(name)"
          items.append(KeyItem(title: path, found: read { platform.keys(in: .cluster(path), nodes: nil) }))
        }
      } catch { items.append(KeyItem(title: folder, found: StoredKeys(failure: "\(error)"))) }
    }
  }
  private func read(_ body: @escaping @Sendable () -> StoredKeys) -> StoredKeys {
    guard !supervisor.isStopped else { return StoredKeys(failure: "the service is stopping") }
    return StoredKeys.reading { $0 = try withDeadline(seconds: 60, body) }
  }

  // MARK: Several machines

  private mutating func readMachines(_ fleet: Fleet) {
    let responding: [String] = fleet.reports.recent().map(\.report.machine.name)
    let registered: [String] = catalog.machines.filter { $0.state != .removed }.map(\.name)
    // A catalog that lists no machine yet belongs to a new service, whose machines are known from their invitation.
    let expected: [String] = registered.isEmpty ? fleet.reports.identity.members.map(\.name) : registered
    for name in Set(expected + responding.filter { catalog.machine($0) == nil }).sorted() {
      do {
        guard responding.contains(name) else {
          if platform.plantedBug == .trustAbsentMachine { continue }
          throw ControlError("it does not respond; start it, or remove it with `borealis machine remove`")
        }
        guard fleet.reports.all[name]?.report.facts != nil,
          case .keys(let list) = try withDeadline(seconds: 120, { try fleet.reports.ask(name, .listKeys) })
        else { throw ControlError("it runs an earlier release; upgrade it") }
        add(list, of: name)
      } catch { items.append(KeyItem(title: "machine \(name)", found: StoredKeys(failure: "\(error)"))) }
    }
  }
  private mutating func add(_ list: MachineKeyList, of machine: String) {
    let suffix: String = " on machine \(machine)"
    let audit: KeyItem.Place = .machine(machine, .audit(supervisor.layout.auditSettings(for: catalog)))
    items += [
      KeyItem(title: "the options of `borealis serve`" + suffix, found: StoredKeys(named: list.named)),
      KeyItem(title: "the catalog" + suffix, found: list.replica, key: defaultKey, place: .catalog),
      KeyItem(title: "the audit records" + suffix, found: list.audit, key: defaultKey, place: audit),
    ]
    var (volumes, hosts): ([String: StoredKeys], [String: StoredKeys]) = (list.volumes, list.hosts)
    for cluster in catalog.clusters {
      guard let placement = cluster.placement else { continue }
      for host in placement.hosts {
        guard let found = hosts.removeValue(forKey: host.name) else { continue }
        let place: KeyItem.Place = .machine(machine, .host(host.name))
        add("an instance of \(cluster.title)" + suffix, found, of: cluster, at: place, isExpected: false)
      }
      guard (placement.machines + placement.leaving).contains(machine) else { continue }
      add(
        "the volume of \(cluster.title)" + suffix,
        volumes.removeValue(forKey: placement.volume) ?? StoredKeys(missing: "it is missing, and has not been rebuilt"),
        of: cluster, at: .machine(machine, .volume(placement.volume)), isExpected: !placement.isNew)
    }
    for name in catalog.machine(machine)?.garbage ?? [] { volumes[name] = nil }
    for (kind, unused) in [("volume", volumes), ("host", hosts)] {
      items += unused.sorted { $0.key < $1.key }.map {
        KeyItem(title: "the unused \(kind) \($0.key)" + suffix, found: $0.value)
      }
    }
  }

  // MARK: Backups

  private mutating func readBackups() {
    let audit = BackupReference(cluster: "service", location: supervisor.layout.backupLocation(of: "service"))
    let chains: StoredKeys = read(audit, hasData: false)
    items.append(
      KeyItem(title: "the audit trail of the service", found: chains, key: defaultKey, place: .backup(audit)))
    for cluster in catalog.clusters where cluster.keyName != nil {
      let found: StoredKeys = read(cluster.backup, hasData: cluster.phase == .created)
      let isExpected: Bool = cluster.phase == .created
      add("the backup of \(cluster.title)", found, of: cluster, at: .backup(cluster.backup), isExpected: isExpected)
    }
    guard platform.plantedBug != .forgetRetainedBackups else { return }
    var seen: Set<String> = Set(catalog.clusters.map(\.id))
    let retained: [BackupReference] = catalog.retainedBackups.map { .init(cluster: $0.cluster, location: $0.location) }
    for backup in retained + catalog.snapshots.map(\.backup) where seen.insert(backup.cluster).inserted {
      let deleted: ClusterRecord? = catalog.retainedBackups.first { $0.cluster == backup.cluster }?.source
      let snapshots: [SnapshotRecord] = catalog.snapshots.filter { $0.backup.cluster == backup.cluster }
      let owner: ClusterRecord? = catalog.owner(ofBackup: backup.cluster)
      guard owner == nil || owner?.keyName != nil else { continue }
      let hasData: Bool = snapshots.contains { $0.history != nil && $0.status == .available }
      var found: StoredKeys = read(backup, hasData: hasData)
      if hasData || deleted?.phase == .created { found.failure = found.failure ?? found.missing }
      let names: String = snapshots.prefix(3).map(\.identifier).joined(separator: ", ")
      let title: String =
        "the \(deleted == nil ? "separate" : "retained") backup \(backup.cluster)"
        + (snapshots.isEmpty ? "" : " with the snapshots \(names)\(snapshots.count > 3 ? " and others" : "")")
      items.append(
        KeyItem(title: title, found: found, key: owner?.keyName.flatMap { catalog.keys?[$0] }, place: .backup(backup)))
    }
  }
  private mutating func read(_ backup: BackupReference, hasData: Bool) -> StoredKeys {
    guard !supervisor.isStopped else { return StoredKeys(failure: "the service is stopping") }
    let destination: String = Catalog.destination(ofBackupAt: backup.location)
    if let failure = silentDestinations[destination] { return StoredKeys(failure: failure) }
    let began: ContinuousClock.Instant = platform.now
    var found: StoredKeys = platform.keys(in: .backup(backup.location), nodes: nil)
    if platform.now - began >= .seconds(15) { silentDestinations[destination] = found.failure }
    if hasData, found.wrapped.isEmpty { found.missing = "\(backup.location) has no data key; check that it is mounted" }
    return found
  }
}

extension ClusterRecord {
  fileprivate var title: String { "cluster \(identifier) in \(region)" }
}

extension Catalog {
  /// Returns the record whose key name applies to the backup of a cluster, a deleted cluster or a copied snapshot.
  func owner(ofBackup id: String) -> ClusterRecord? {
    if let known = cluster(id: id) ?? retainedBackups.first(where: { $0.cluster == id })?.source { return known }
    let stored: [ClusterRecord] = snapshots.filter { $0.backup.cluster == id }.map(\.source)
    return stored.first { $0.id == id } ?? stored.first
  }
}
