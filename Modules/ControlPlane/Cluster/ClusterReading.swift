import BorealisBackup
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisCost
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisStorageNode
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// The gauges and counters of a cluster, which, unlike a `ClusterStatus`, are read without asking the storage nodes.
package struct ClusterReading: Sendable {
  /// An instance that is available or paused.
  package struct Instance: Sendable {
    package let name: String
    package let isWriter: Bool
    package let isPaused: Bool
    package let isProvisioned: Bool
    /// Changes whenever the instance changes its state.
    package let generation: UInt64
    /// Changes whenever the counters in `statistics` start again from zero.
    package let run: UInt64
    package let statistics: EngineStatistics
    package let clients: Int
    package let lagMilliseconds: Double?
    package let capacity: InstanceCapacity
    package let capacityMax: InstanceCapacity
    /// The use of resources; nil before the first measurement.
    package let usage: InstanceUsage?
    package let externalReplication: [ExternalReplication]?
    /// The engine, if it is running and supports Performance Insights.
    package let engine: (any ActivityReportingEngineInstance)?
  }
  /// The last measurement of an instance.
  package struct InstanceUsage: Sendable {
    /// Changes whenever `readIOs` starts again from zero.
    package let order: UInt64
    package let processors: Double
    /// The engine's memory, without the page cache, which fills or exceeds the rest of a healthy instance's size.
    package let memoryBytes: UInt64
    package let readIOs: UInt64
  }

  package let instances: [Instance]
  /// The writer's counters, which start again from zero with each epoch; nil without a writer.
  package let volume: (epoch: UInt64, statistics: VolumeWriterStatistics)?
  /// The billable I/Os since the cluster was started.
  package let totalIOs: (reads: UInt64, writes: UInt64)
  /// The size of one copy of the pages; 0 before the first measurement.
  package let storageBytes: UInt64
  package let backupBytes: UInt64?
}

extension Cluster {
  /// The latest measurements; reading them neither contacts an instance nor counts as a use of the cluster.
  package var reading: ClusterReading {
    let volume = volume
    let vdl = volume?.vdl ?? hosts?.writer?.vdl ?? .zero
    return ClusterReading(
      instances: members.filter { $0.state == .available || $0.state == .paused }.map { reading(of: $0, vdl) },
      volume: volume.map { (UInt64($0.epoch.value), $0.statistics) },
      totalIOs: (UInt64(meter.usage.readIOs), UInt64(meter.usage.writeIOs)), storageBytes: meter.storageBytes,
      backupBytes: host.backup?.bytes)
  }
  private func reading(of member: Member, _ vdl: LSN) -> ClusterReading.Instance {
    let usage = member.meter.last.map { last in
      ClusterReading.InstanceUsage(
        order: last.order, processors: member.meter.processors(),
        memoryBytes: last.engine.memoryBytes, readIOs: last.cache.readIOs)
    }
    let report: InstanceReport = report(of: member)
    return ClusterReading.Instance(
      name: member.identifier.name, isWriter: member.role == .writer, isPaused: member.state == .paused,
      isProvisioned: member.scaler is ProvisionedScaler, generation: member.generation, run: member.run?.number ?? 0,
      statistics: report.statistics, clients: clients(of: member),
      lagMilliseconds: lagMilliseconds(member, vdl: vdl), capacity: member.capacity,
      capacityMax: member.scaler.bounds.upperBound, usage: usage,
      externalReplication: report.externalReplication,
      engine: member.run.flatMap(host.engine)?.unwrapped(as: (any ActivityReportingEngineInstance).self))
  }
  /// For each storage node by name, the count and total duration of its acknowledgements and of its disk flushes.
  package var nodeTimings: [String: (acknowledgements: Timing, flushes: Timing)] {
    var all: [String: (acknowledgements: Timing, flushes: Timing)] = [:]
    for report in fleet.reports(on: []) {
      guard let node = report.statistics else { continue }
      all["\(report.place.node)"] = (Timing(), Timing(count: node.flushes, nanoseconds: node.flushNanoseconds))
    }
    for (node, timing) in host.openedVolume?.acknowledgementTimes ?? [] { all["\(node)"]?.acknowledgements += timing }
    return all
  }
}
