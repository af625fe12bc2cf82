import Borealis
import BorealisEncryption
import BorealisRouter
import BorealisService
import BorealisSystem

/// Every type that conforms to `ClusterPart`, by its name.
enum PartKind: String, CaseIterable {
  case storage, zones, engine, balancing, maxReaderLag, healthChecks, backup, encryption, readerScaling, loadHistory
  case link, recoveryPoint, writer, reader, readers, customEndpoint, inferenceModel, parallelQuery, multipleWriters
  case liveCopy, setting, directory, region, proxy
  case hostOptions = "ClusterHost.Options"
  case regionOptions = "RegionHost.Options"

  var name: String { rawValue.prefix(1).uppercased() + rawValue.dropFirst() }
  /// The parts that replace an earlier one of their kind.
  static let replacing: [PartKind] = [
    .storage, .zones, .engine, .balancing, .maxReaderLag, .healthChecks, .backup, .encryption, .readerScaling,
    .loadHistory, .link, .recoveryPoint,
  ]
  static let instances: [PartKind] = [.writer, .reader, .readers]
  /// The parts that apply only to the first Region if they are listed outside the Regions.
  static let local = instances + [.readerScaling, .loadHistory, .customEndpoint]
}

/// A part whose values no other part has, with a check that a running cluster uses it.
struct GeneratedPart {
  struct Context {
    let cluster: Cluster
    let deployment: Deployment?
    let isPrimary: Bool
  }
  let kind: PartKind
  /// The Region in which the part is listed, or nil if it is outside.
  let region: String?
  let part: any ClusterPart
  /// The calls that the part's plugin has received since the test last reset the count.
  let calls: Guarded<Int>
  let hasEffect: (Context) async throws -> Bool

  init(_ kind: PartKind, in region: String?, number: Int, under folder: String) throws {
    let (name, path, calls) = ("p\(number)", "\(folder)/p\(number)", Guarded(0))
    let plugin = CountingPlugin(name: name, calls: calls)
    let duration = Duration.seconds(1000 + number)
    (self.kind, self.region, self.calls) = (kind, region, calls)
    switch kind {
    case .storage:
      let policy = CountingPlugin(name: name, calls: Guarded(0))
      let place = StorageLocation.custom(metadataIn: path) {
        CountingDevice(base: try FileStorageBackend(directory: "\(path)/\($0.node)"), plugin: plugin)
      }
      part = Storage(place, replication: policy)
      hasEffect = { try $0.cluster.fleet.metadataStore.load()?.policy == name && plugin.wasCalled && policy.wasCalled }
    case .zones:
      part = Zones(name)
      hasEffect = { await $0.cluster.status().instances.contains { $0.zone == name } }
    case .engine:
      let engine = CountingPlugin(name: "sqlite", calls: Guarded(0))
      part = Engine(engine)
      hasEffect = { _ in engine.wasCalled }
    case .balancing:
      part = Balancing(plugin)
      hasEffect = {
        try await $0.cluster.reader.connect().close()
        return plugin.wasCalled
      }
    case .maxReaderLag:
      part = MaxReaderLag(duration)
      hasEffect = { $0.cluster.configuration.maxReaderLag == duration }
    case .healthChecks:
      var checks = HealthChecks()
      checks.failuresMax = 10 + number
      part = checks
      hasEffect = { $0.cluster.configuration.healthChecks == checks }
    case .backup:
      // All seeds use the same addresses, so that a lookup by name finds the sink of another test.
      let address = String(folder.split(separator: "/").last ?? "")
      part = Backup(to: BackupDestination(address, sink: plugin))
      hasEffect = {
        guard $0.isPrimary else { return $0.cluster.backupDestination?.address == address }
        try await $0.cluster.archive()
        return plugin.wasCalled
      }
    case .encryption:
      let key = try FileKey.create(at: path)
      part = Encryption(key: key)
      hasEffect = { await $0.cluster.status().security?.key == key.name }
    case .readerScaling:
      part = ReaderScaling(CountingReaderScaler(plugin: plugin))
      hasEffect = { !$0.isPrimary || plugin.wasCalled }
    case .loadHistory:
      let samples = [LoadTrace.Sample(processors: 1, connections: number)]
      let history = LoadHistory(
        LoadTrace([LoadTrace.Moment(time: 300, samples), LoadTrace.Moment(time: 900, samples)]))
      part = history
      hasEffect = { $0.cluster.configuration.loadHistory == history }
    case .link:
      part = Link(delay: .milliseconds(10))
      hasEffect = {
        guard !$0.isPrimary else { return true }
        let start = ContinuousClock.now
        let changed = try? await $0.cluster.writer.execute("UPDATE t SET n = n + 1")
        return changed != nil && ContinuousClock.now - start >= .milliseconds(10)
      }
    case .recoveryPoint:
      part = RecoveryPoint(duration)
      hasEffect = {
        let status = try $0.deployment?.globalDatabase?.status() ?? $0.deployment?.region?.status
        return status?.recoveryPointMilliseconds.map { Duration.milliseconds($0) <= duration } == true
      }
    case .writer, .reader:
      let instance = InstanceIdentifier(name)
      part = kind == .writer ? Writer(plugin, identifier: instance) : Reader(plugin, identifier: instance)
      hasEffect = { $0.cluster.instances.contains(instance) && plugin.wasCalled }
    case .readers:
      part = Readers(1, plugin)
      hasEffect = { _ in plugin.wasCalled }
    case .customEndpoint:
      part = CustomEndpoint(name, .any, .allExcept([]))
      hasEffect = { try await $0.cluster.endpoint(name).rows("SELECT 1").count == 1 }
    case .inferenceModel:
      part = InferenceModel(name, .prediction { $0.map { _ in name } }, timeout: .seconds(300))
      hasEffect = { try await $0.cluster.reader.rows("SELECT ml_predict($1, 1)", name)[0].get(0) as String == name }
    case .parallelQuery:
      part = ParallelQuery()
      hasEffect = { $0.cluster.configuration.features.hasParallelQuery }
    case .liveCopy:
      part = LiveCopy()
      hasEffect = { $0.cluster.configuration.features.allowsLiveCopy }
    case .multipleWriters:
      part = MultipleWriters()
      hasEffect = { $0.cluster.configuration.multipleWriters != nil }
    case .setting:
      part = Setting("storageTier", "io-optimized")
      hasEffect = { await $0.cluster.status().storageTier == .ioOptimized }
    case .directory:
      part = Directory(path)
      hasEffect = { $0.deployment?.owner != nil && Files.exists(ClusterFile.path(in: path)) }
    case .regionOptions:
      part = RegionHost.Options(name, listening: "127.0.0.1:0")
      hasEffect = { $0.deployment?.region?.name == name }
    // The remaining parts are generated only where they must be refused.
    case .region:
      part = Region(name)
      hasEffect = { _ in false }
    case .hostOptions:
      part = ClusterHost.Options(name, nodes: [])
      hasEffect = { _ in false }
    case .proxy:
      #if Router
        part = Proxy()
      #else
        part = Setting("proxy.port", "0")
      #endif
      hasEffect = { _ in false }
    }
  }
}

/// An implementation of several plugin protocols that counts its calls; each value serves as only one of them.
private struct CountingPlugin: ReplicationPolicy, EndpointResolver, CapacityScaler, BackupSink, ComputeEngine {
  let name: String
  let calls: Guarded<Int>
  let objects: any BackupSink = InMemoryBackupSink()
  var wasCalled: Bool { calls.withLock { $0 > 0 } }
  func counting<T>(_ result: T) -> T {
    calls.withLock { $0 += 1 }
    return result
  }

  var slots: [CopySlot] { [CopySlot(zone: 0)] }
  func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    counting(QuorumRule(write: [[Threshold(1, of: active)]], read: [[Threshold(1, of: active)]]))
  }

  func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? {
    counting(members.first?.instance)
  }

  var initial: InstanceCapacity { InstanceCapacity(acu: 0.5) }
  var bounds: ClosedRange<InstanceCapacity> { initial...InstanceCapacity(acu: 1) }
  func capacity(for instance: InstanceLoad, in cluster: ClusterLoad, now: Instant) -> InstanceCapacity {
    counting(initial)
  }

  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try await counting(objects).write(name, bytes)
  }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try await objects.read(name, range)
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    try await objects.list(prefix, after: after, limit: limit)
  }
  func delete(_ name: String) async throws(BackupSinkError) { try await objects.delete(name) }

  func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    try await counting(SQLiteEngine()).start(start)
  }
}

private struct CountingReaderScaler: ReaderScaler {
  let plugin: CountingPlugin
  let bounds = 0...15
  func readers(for cluster: ClusterLoad, now: Instant) -> Int { plugin.counting(0) }
}

private final class CountingDevice: WrappingStorageBackend {
  let base: any StorageBackend
  let plugin: CountingPlugin
  init(base: any StorageBackend, plugin: CountingPlugin) { (self.base, self.plugin) = (base, plugin) }
  func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) {
    try plugin.counting(base).write(file, at: offset, bytes)
  }
}
