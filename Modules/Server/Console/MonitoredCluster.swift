#if API
  import Borealis
  import BorealisClusterDirectory
  import BorealisControl
  import BorealisLifecycle
  import BorealisMetrics
  import BorealisService
  import BorealisSystem
  import Foundation

  /// A cluster as the console and the Prometheus endpoint see it.
  struct MonitoredCluster: Sendable {
    private static let timeout = Duration.seconds(3)

    /// The cluster's resource ID if the API service manages it, and otherwise the name of its directory.
    let id: String
    let name: String
    let engine: String
    let directory: String
    /// The catalog's record and the state of the cluster, which are nil unless the API service manages it.
    var record: ClusterRecord?
    var state: ClusterState?
    /// The `host:port` of each endpoint of a managed cluster.
    ///
    /// The keys are `cluster` for the writer endpoint, `reader`, and the resource IDs of the custom endpoints.
    var addresses: [String: String]?
    /// The path of the CA certificate with which clients verify the servers of a managed cluster.
    var authority: String?
    /// Whether the cluster belongs to a service on several machines.
    var isOnMachines = false
    /// Whether a service on several machines has paused the cluster, and ended all its processes.
    var isPaused = false
    /// Whether the cluster is expected to be running, so that a missing response indicates a problem.
    var isMeantToRun = true
    /// Whether a service on several machines is starting or resuming the cluster.
    var isStarting = false
    /// The names that users of a managed cluster know.
    var hosts: HostNames?
    /// The findings for the volume of a cluster that is not meant to run.
    var volumeFindings: [HealthCheck.Finding] = []
    /// What the service knows about the backup of a managed cluster.
    var backup: BackupCondition?
    /// Copies the logs and metrics from the cluster's machines, unless that was done within the given time; blocks.
    var fetchFiles: @Sendable (Duration) -> Void = { _ in }

    /// Describes the cluster in a directory; blocks.
    init(in directory: String) {
      let file = try? ClusterFile.load(from: directory)
      id = URL(filePath: directory).lastPathComponent
      (name, engine, self.directory) = (file?.identifier ?? id, file?.engine ?? "", directory)
    }
    init(_ record: ClusterRecord, of service: LifecycleService, _ check: ServiceCheck) {
      (id, name, engine, directory) = (record.id, record.identifier, record.engine, service.directory(of: record))
      let state: ClusterState = service.state(of: record)
      (self.record, self.state) = (record, state)
      (isMeantToRun, volumeFindings) = (check.isMeantToRun(record, state), check.findings(ofStopped: record))
      let custom = record.endpoints.map { ($0.id, record.address(of: $0)) }
      let hosts = [("cluster", record.writerAddress), ("reader", record.readerAddress)] + custom
      addresses = Dictionary(hosts.map { ($0, "\(service.hostName(of: $1)):\(record.port)") }) { $1 }
      authority = service.certificateAuthority
      isOnMachines = service.options.machine != nil
      isPaused = service.isPaused(record)
      (isStarting, self.hosts) = (check.isStarting(record), check.hosts)
      backup = service.backupCondition(of: record)
      fetchFiles = { service.fetchFiles(of: record, unlessWithin: $0) }
    }

    /// The identifiers of a managed cluster's instances and custom endpoints, by resource ID.
    var names: [String: String] {
      let pairs = (state?.instances ?? []).map { ($0.record.id, $0.record.identifier) }
      return Dictionary(pairs + (record?.endpoints ?? []).map { ($0.id, $0.identifier) }) { first, _ in first }
    }
    func name(ofInstance id: String) -> String { names[id] ?? id }

    /// Returns the current status, if the cluster responds, and the findings of `borealis check`.
    func check() async -> (seen: HealthCheck.Observation?, findings: [HealthCheck.Finding]) {
      switch await onThread({
        HealthProbe(directory: directory, timeout: Self.timeout, awaitsTransitions: false).observe()
      }) {
      case .observed(var seen):
        if isOnMachines { seen.isInService = true }
        return (seen, HealthCheck().findings(in: seen))
      case .failed(let finding): return (nil, [finding])
      }
    }
    /// Returns the latest metric samples.
    ///
    /// The result is empty if the cluster does not respond, or runs a release of Borealis that cannot report samples.
    func currentMetrics() async -> [MetricSample] {
      let operation: ManagementOperation = isOnMachines ? MetricSampler.operationForAllHosts : MetricSampler.operation
      let text = await withTimeout(milliseconds: 2000) {
        await onThread { (try? ControlClient(directory: directory).perform(operation))?["samples"] ?? "" }
      }
      return (try? JSONDecoder().decode([MetricSample].self, from: Data((text ?? "").utf8))) ?? []
    }
  }

  extension LifecycleService {
    var monitoredClusters: [MonitoredCluster] {
      catalog.clusters.map { [check] in MonitoredCluster($0, of: self, check) }
    }
  }

  extension Array where Element: Sendable {
    /// Transforms all elements at the same time, so that a cluster that does not respond delays no other.
    func concurrentMap<Value: Sendable>(_ transform: @escaping @Sendable (Element) async -> Value) async -> [Value] {
      var values: [Value] = []
      for task in map({ element in Task { await transform(element) } }) { values.append(await task.value) }
      return values
    }
  }
#endif
