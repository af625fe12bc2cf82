import Borealis

/// Runs the reader scalers of all clusters on the leader, with the load of the instances on all machines.
///
/// A new leader keeps the readers, but begins the cooldowns and the load history again.
struct ReaderScalers {
  /// What a scaler asks for.
  struct Demand: Sendable {
    var readers: Int
    /// The instances without a client.
    var unused: Set<String> = []
  }
  private struct Running {
    let setting: String
    var scaler: any ReaderScaler
    var history: LoadHistory = LoadHistory()
  }

  private let began: ContinuousClock.Instant = platform.now
  private var running: [String: Running] = [:]

  /// Returns the demand of each cluster that has a scaler and a writer, by its resource ID.
  mutating func demands(in catalog: Catalog, status: (String) -> ClusterStatus?) -> [String: Demand] {
    var (kept, demands): ([String: Running], [String: Demand]) = ([:], [:])
    for index in catalog.clusters.indices {
      guard let setting = catalog.clusters[index].readerScaling else { continue }
      let cluster: ClusterRecord = catalog.clusters[index]
      let known: Running? = running[cluster.id].flatMap { $0.setting == setting ? $0 : nil }
      // The request has validated the setting.
      guard var own = known ?? (try? Running(setting: setting, scaler: BuiltInScalers.readerScaler(named: setting)))
      else { continue }
      defer { kept[cluster.id] = own }
      guard cluster.placement?.activity == .running, cluster.phase == .created, let seen = status(cluster.id),
        var load = Self.load(of: cluster, seen)
      else { continue }
      own.history.record(load)
      load.history = own.history
      let now = Instant(nanoseconds: (platform.now - began).nanoseconds)
      demands[cluster.id] = Demand(
        readers: own.scaler.boundedReaders(for: load, now: now).allowed,
        unused: Set(seen.instances.filter { $0.connections == 0 }.map(\.identifier)))
    }
    running = kept
    return demands
  }

  /// Returns nil without a writer; an instance that is starting or moving counts as an idle one of the writer's size.
  private static func load(of cluster: ClusterRecord, _ status: ClusterStatus) -> ClusterLoad? {
    let names: [String] = cluster.servingInstances.map(\.id)
    guard let writer = status.instances.first, writer.isWriter, names.contains(writer.identifier) else {
      return nil
    }
    let instances: [InstanceLoad] = names.map { name in
      let found = status.instances.first { $0.identifier == name }
      // A size that this release cannot parse counts as the smallest one.
      let size = try? BuiltInScalers.capacity(named: (found ?? writer).size)
      var load = InstanceLoad(
        instance: InstanceIdentifier(name), role: name == writer.identifier ? .writer : .reader,
        capacity: size?.bounds.upperBound ?? .leastRunning, connections: found?.connections ?? 0)
      load.processorsUsed = found?.load?.processors ?? 0
      return load
    }
    var load = ClusterLoad(instances: instances)
    load.wallClockSeconds = platform.wallClock / 1_000_000_000
    return load
  }
}
