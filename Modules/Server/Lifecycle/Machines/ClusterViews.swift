import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// Gives the leader a local stand-in for the directory of each cluster, wherever its hosts run; all calls block.
///
/// Such a directory has a `cluster.json`, the state of the backup, a control socket that forwards to a host, and copies
/// of the logs and metrics. Reconciliation and the console can therefore use the same code as on one machine.
final class ClusterViews: Sendable {
  private struct View: Sendable {
    var file: ClusterFile?
    var backup: [String?] = []
    var tunnel: (any Tunnel)?
    /// The host whose logs are copied to the directory itself, normally the writer's host.
    ///
    /// The logs of the other hosts are copied to `hosts/NAME`.
    var mirrored: String?
    /// The version of each copied file, by host and path, which is sent to the machine so that it omits unchanged
    /// files.
    var stamps: [String: [String: String]] = [:]
    var mirroredAt: ContinuousClock.Instant?
    /// The time since which the cluster has not responded although it should be running.
    var silentSince: ContinuousClock.Instant?
  }

  private let fleet: Fleet
  private let store: CatalogStore
  private let views = Guarded<[String: Serialized<View>]>([:])
  private let starts: Guarded<ClusterStarts> = Guarded(ClusterStarts())

  init(_ fleet: Fleet, _ store: CatalogStore) {
    self.fleet = fleet
    self.store = store
  }

  private func directory(of id: String) -> String { "\(fleet.directory)/clusters/\(id)" }
  private func withView<Value>(of id: String, _ body: (inout View) throws -> Value) rethrows -> Value {
    let view = views.withLock { views in
      let view = views[id] ?? Serialized(View())
      views[id] = view
      return view
    }
    return try view.withLock { try body(&$0) }
  }
  func remove(_ id: String) {
    views.withLock { $0.removeValue(forKey: id) }?.withLock { $0.tunnel?.stop() }
    Files.removeAll(directory(of: id))
  }

  /// Notes the hosts and the starts in the current catalog; it does not block.
  func noteCatalog(hosts: HostNames) {
    // The catalog is read under the lock, so that its versions are noted in their order.
    starts.withLock { starts in
      let catalog: Catalog = store.current
      hosts.learn(from: catalog)
      let activities: [(String, Bool)] = catalog.clusters.map { ($0.id, $0.placement?.activity == .running) }
      starts.update(isRunning: Dictionary(activities) { $1 }, now: platform.now)
    }
  }
  /// Returns whether a cluster has recently been started or resumed, and does not accept clients yet.
  func isStarting(_ id: String) -> Bool { starts.withLock { $0.isStarting(id, now: platform.now) } }

  private func report(of host: ClusterPlacement.Host) -> MachineReport.Host? {
    guard let received = fleet.reports.all[host.machine], received.silence < .seconds(3) else { return nil }
    return received.report.hosts.first { $0.name == host.name }
  }
  /// Returns the host that runs the writer, or else any that responds.
  func leadHost(of id: String) -> ClusterPlacement.Host? {
    let hosts = store.current.cluster(id: id)?.placement?.hosts ?? []
    return hosts.first { report(of: $0)?.ports?.holdsVolume == true } ?? hosts.first { report(of: $0)?.ports != nil }
  }

  /// Brings the directory of a cluster up to date, apart from the logs and metrics.
  func update(_ id: String) throws {
    let catalog = store.current
    guard let record = catalog.cluster(id: id), let placement = record.placement, !placement.isLost else { return }
    let directory = directory(of: id)
    var file = ClusterTarget(record, in: catalog).newFile(replication: placement.replication)
    file.isBegun = nil
    try withView(of: id) { view in
      if view.file != file { try platform.writing { try file.save(in: directory) } }
      view.file = file
      let backup = [placement.volume, placement.history, placement.end.map(String.init)]
      if exchange(&view.backup, with: backup) != backup {
        unlink(BackupState.path(in: directory))
        BackupState.record(history: placement.history, end: placement.end.map { LSN($0) }, in: directory)
      }
      guard placement.activity == .running else { return view.tunnel.take()?.stop() ?? () }
      view.tunnel =
        try view.tunnel ?? platform.openTunnel(in: directory) { [weak self] in try self?.forward($0, to: id) ?? [] }
    }
  }
  private func forward(_ line: String, to id: String) throws -> [String] {
    guard let host = leadHost(of: id) else { throw ControlError("no instance of the cluster is running yet") }
    // A client that connects may go on to log in at the server, with the password and the certificate that are copied.
    if line.utf8.count < 1000, line.contains(#""command":"connect""#) { mirror(id, unlessWithin: .seconds(1)) }
    guard case .lines(let lines) = try fleet.reports.ask(host.machine, .control(host: host.name, line: line)) else {
      throw ControlError("machine \(host.machine) has sent an unexpected reply")
    }
    return lines
  }

  func observe(_ id: String) -> ClusterObservation {
    guard let record = store.current.cluster(id: id) else { return ClusterObservation(process: .changing) }
    var seen = ClusterObservation(withoutProcess: record)
    // An error is ignored. Without the directory or its control socket, no status can be read below, so the cluster is
    // eventually reported as unresponsive.
    try? update(id)
    if let host = leadHost(of: id), record.placement?.activity == .running,
      case .description(let file, let network)? = try? fleet.reports.ask(host.machine, .describe(host: host.name))
    {
      seen.process = ClusterProcess(directory: directory(of: id), isRemote: true).observe()
      seen.file = file
      seen.network = network
    }
    if var status = seen.status {
      // While an instance moves to another machine, two hosts report it. The status lists the writer first, so keeping
      // the first entry of each name never drops the writer.
      var names: Set<String> = []
      status.instances.removeAll { !names.insert($0.identifier).inserted }
      for reader in record.placement?.scaledReaders ?? [] {
        guard let index = status.instances.firstIndex(where: { $0.identifier == reader.id }) else { continue }
        status.instances[index].isScaled = true
        if reader.leavingSince != nil { status.instances[index].state = .leaving }
      }
      seen.process = .running(status)
      if status.instances.contains(where: \.acceptsClients) { starts.withLock { $0.noteServing(id) } }
    }
    let failing = (record.placement?.hosts ?? []).filter { report(of: $0)?.failure != nil }
    seen.failedInstances = Set(failing.map(\.instance))
    withView(of: id) { view in
      let isAwaited = seen.status == nil && record.placement?.activity == .running
      view.silentSince = isAwaited ? view.silentSince ?? platform.now : nil
      seen.silence = view.silentSince.map { platform.now - $0 } ?? .zero
      if seen.silence > .seconds(60), !isStarting(id) { seen.process = .unresponsive }
    }
    return seen
  }
  /// Returns why the hosts of a cluster cannot start, if they report that.
  func failure(of id: String) -> String? {
    let hosts: [ClusterPlacement.Host] = store.current.cluster(id: id)?.placement?.hosts ?? []
    for host in hosts {
      guard let found = report(of: host), let reason = found.failure ?? found.serverFailure else { continue }
      return "host \(host.name) cannot start: \(reason)"
    }
    return nil
  }

  // MARK: Logs and metrics

  func systemSample(of host: ClusterPlacement.Host) -> SystemSample? {
    guard report(of: host)?.isRunning == true,
      case .sample(let sample)? = try? fleet.reports.ask(host.machine, .sample(host: host.name))
    else { return nil }
    return sample
  }

  /// Returns the directory that has the copy of an instance's logs.
  func directory(of instance: String, in record: ClusterRecord) -> String {
    let host = record.placement?.hosts.first { $0.instance == instance }?.name
    let isMirrored = withView(of: record.id) { $0.mirrored == host }
    return directory(of: record.id) + (isMirrored ? "" : "/hosts/\(host ?? "")")
  }

  /// Copies the logs and metrics that have changed, unless that was done within `age`.
  func mirror(_ id: String, unlessWithin age: Duration) {
    // An error is ignored here, because the code that reads the directory reports any missing files.
    try? update(id)
    guard let record = store.current.cluster(id: id), let placement = record.placement else { return }
    let lead = leadHost(of: id) ?? placement.hosts.first { $0.instance == placement.writer }
    let (directory, before) = (directory(of: id), withView(of: id) { $0 })
    guard before.mirroredAt.map({ platform.now - $0 >= age }) ?? true else { return }
    var stamps = before.stamps
    if before.mirrored != lead?.name {
      // Each host encrypts its logs with its own key, so the files of the previous host cannot stay in the same folder.
      for path in [record.engine, "hosts"] { Files.removeAll("\(directory)/\(path)") }
      stamps = [:]
    }
    for host in placement.hosts where fleet.reports.all[host.machine]?.silence ?? .seconds(60) < .seconds(3) {
      while case .files(let files, let isComplete)? = try? fleet.reports.ask(
        host.machine, .files(host: host.name, known: stamps[host.name] ?? [:]))
      {
        for (name, file) in files where !name.contains("..") {
          let isShared = name.hasPrefix("activity/") || name.hasPrefix("metrics/") && !name.hasSuffix(".cluster")
          let path = directory + (isShared || host == lead ? "/" : "/hosts/\(host.name)/") + name
          Self.overwrite(path, with: Array(file.contents))
          stamps[host.name, default: [:]][name] = file.stamp
        }
        if isComplete { break }
      }
    }
    withView(of: id) { view in
      view.mirrored = lead?.name
      view.stamps = stamps
      view.mirroredAt = platform.now
    }
  }
  /// Overwrites a file in place, so that it keeps its inode.
  ///
  /// `LogFile` treats a file with another inode as a new log, and would read it again from the beginning.
  private static func overwrite(_ path: String, with bytes: [UInt8]) {
    // Errors are ignored, because they only leave a copy of a log or of metrics outdated.
    try? Files.makeDirectory(Files.parent(of: path), mode: 0o700)
    let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    if pwrite(descriptor, bytes, bytes.count, 0) == bytes.count { _ = ftruncate(descriptor, off_t(bytes.count)) }
  }
}

extension ClusterObservation {
  /// Creates an observation from the catalog alone, for a cluster in a service on several machines.
  init(withoutProcess record: ClusterRecord) {
    guard let placement = record.placement else {
      self.init(process: .absent(wasKilled: false))
      return
    }
    let wasKilled = placement.end == nil && record.cannotStart != true && !placement.isUnusable
    self.init(process: placement.activity == .stopped ? .absent(wasKilled: wasKilled) : .changing)
    isLost = placement.isLost
    isInDeployment = placement.isInDeployment == true
    storedWindow = placement.restorable
  }
}
