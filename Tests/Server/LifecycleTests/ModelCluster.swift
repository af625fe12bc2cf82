import Borealis
import BorealisClusterDirectory

@testable import BorealisCluster
@testable import BorealisLifecycle

/// A cluster's directory and process in memory, on which steps have the effects that `StepRunner` gives them.
struct ModelCluster {
  var record: ClusterRecord?
  var snapshots: [String] = []
  var file: ClusterFile?
  var network: ManagedNetwork?
  var isRunning = false
  var wasKilled = false
  /// The release that the process reports.
  var release: String? = ProcessStatus.currentRelease
  /// The rules that a plan has broken.
  var violations: [String] = []

  init() {
    var record = ClusterRecord(
      id: "c", region: "eu-west-1", identifier: "c", created: 1, engine: "postgresql", engineVersion: "15",
      network: "127.9.9", port: 5432, backupLocation: "/backup", masterUsername: "master")
    record.pendingPassword = "password"
    self.record = record
  }

  var plan: ClusterPlan? {
    guard let record else { return nil }
    var dependencies = ClusterDependencies()
    dependencies.snapshots = snapshots
    let process: ClusterObservation.Process = isRunning ? .running(status) : .absent(wasKilled: wasKilled)
    return ClusterPlan(
      target: ClusterTarget(record, in: Catalog()),
      seen: ClusterObservation(process: process, file: file, network: network), dependencies: dependencies)
  }
  private var status: ClusterStatus {
    let instances = (file?.instances ?? []).map {
      ClusterStatus.Instance(
        identifier: $0.identifier, role: $0.role.rawValue, state: "available", zone: "a", size: $0.size, memoryBytes: 0,
        tier: $0.tier, connections: 0, connectionsMax: 0, commits: 0, commitNanoseconds: 0, queries: 0)
    }
    return ClusterStatus(
      identifier: "c", engine: "postgresql", replication: "aurora", epoch: 1, vdl: 1, groups: 1, instances: instances,
      nodes: [], endpoints: [], failovers: [], release: release)
  }

  /// Applies a step; if it `isInterrupted`, the directory and the process change but the catalog does not.
  mutating func apply(_ step: ClusterStep, isInterrupted: Bool) {
    guard let target = plan?.target else { return }
    check(step, target)
    changeCluster(step, target)
    guard !isInterrupted else { return }
    switch step {
    case .prepare: record?.phase = .prepared
    case .destroy: record = nil
    case .setUpDatabase, .setPassword:
      record?.phase = .created
      record?.pendingPassword = nil
    case .confirmInstance(let id):
      if let index = target.record.instances.firstIndex(where: { $0.id == id }) {
        record?.instances[index].hasBeenAvailable = true
      }
    case .forgetInstance(let id): record?.instances.removeAll { $0.id == id }
    case .snapshot(let id): snapshots.removeAll { $0 == id }
    case .perform, .abandon: record?.commands.removeFirst()
    default: break
    }
  }
  private mutating func changeCluster(_ step: ClusterStep, _ target: ClusterTarget) {
    switch step {
    case .prepare: file = file ?? target.newFile(replication: "aurora")
    case .start:
      (file, network) = (file.map(target.applied), target.network)
      (isRunning, wasKilled) = (true, false)
    case .stop: isRunning = false
    case .destroy: (file, network) = (nil, nil)
    case .set(_, let values):
      do { for (name, json) in values { try file?.assign(name, json: json) } } catch { violations.append("\(error)") }
    case .addInstance(let instance):
      guard var entry = file?.instances.first else { return }
      (entry.identifier, entry.role, entry.size) = (instance.id, .reader, target.size(of: instance))
      entry.tier = instance.promotionTier
      file?.instances.append(entry)
    case .modifyInstance(let instance, _):
      guard let index = file?.instances.firstIndex(where: { $0.identifier == instance.id }) else { return }
      file?.instances[index].size = target.size(of: instance)
      file?.instances[index].tier = instance.promotionTier
    case .removeInstance(let id):
      file?.instances.removeAll { $0.identifier == id }
      if file?.instances.first != nil, file?.instances.contains(where: { $0.role == .writer }) == false {
        file?.instances[0].role = .writer
      }
    default: break
    }
  }

  private mutating func check(_ step: ClusterStep, _ target: ClusterTarget) {
    let isAllowed =
      switch step {
      case .destroy: target.record.deletion != nil && snapshots.isEmpty && !isRunning && !wasKilled
      case .prepare: target.record.phase == .new
      case .start: !isRunning && file != nil
      // The backup of a killed cluster lacks its last commits, and a running one may already have users.
      case .snapshot: !wasKilled && (target.record.phase == .created || !isRunning && !target.shouldRun)
      case .removeInstance(let id):
        isRunning && file?.instances.count != 1 && !target.instances.contains { $0.id == id }
      case .forgetInstance(let id): !isRunning || file?.instances.contains { $0.identifier == id } == false
      case .abandon: !target.shouldRun
      default: isRunning
      }
    if !isAllowed { violations.append("\(step)") }
  }
}
