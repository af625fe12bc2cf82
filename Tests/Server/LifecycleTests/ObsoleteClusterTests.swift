import Borealis
import BorealisService
import Testing

@testable import BorealisLifecycle

@Suite struct ObsoleteClusterTests {
  /// Returns a cluster that the plan has created and started, and whose process reports a release.
  private func running(_ release: String?) throws -> ModelCluster {
    var model = ModelCluster()
    model.record?.instances.append(
      InstanceRecord(id: "i", identifier: "i", created: 1, host: 10, instanceClass: "local.small", zone: "a"))
    for _ in 0..<50 { if let step = model.plan?.steps.first { model.apply(step, isInterrupted: false) } }
    try #require(model.isRunning && model.plan?.steps.isEmpty == true)
    model.release = release
    return model
  }

  @Test(arguments: [nil, "0.3.0+1104.6bff8be8", "0.5.0+1821.d8bf3f08"] as [String?])
  func anObsoleteProcessRunsUntilAUserStopsIt(release: String?) throws {
    var model = try running(release)
    #expect(model.plan?.steps == [] && model.plan?.state.status == .available)
    model.record?.port += 1
    #expect(model.plan?.steps == [] && model.plan?.state.status == .modifying)
    model.snapshots = ["s"]
    #expect(model.plan?.steps == [.snapshot("s")])
    model.snapshots = []
    model.record?.isStopped = true
    #expect(model.plan?.steps == [.stop])
  }

  @Test func aProcessOfTheLastReleaseIsRestartedForAChange() throws {
    var model = try running("0.6.0")
    model.record?.port += 1
    #expect(model.plan?.steps == [.stop])
  }

  @Test func anObsoleteMachineIsNamedAndKeepsAnUpgradeFromStarting() throws {
    let machines: [MachineStatus] = zip(["a", "b", "c"], ["0.6.0", "0.5.0", nil] as [String?]).map { name, release in
      MachineStatus(
        record: MachineRecord(name: name, address: name, zone: name, disk: "1", memory: 0), responds: release != nil,
        isLeader: name == "a", release: release, freeBytes: nil, totalBytes: nil, instances: 0, volumes: 0, problems: []
      )
    }
    let status = ServiceStatus(machines: machines, degraded: [])
    #expect(status.obsoleteProcesses.map(\.title) == ["machine b"])
    #expect(try status.condition(of: "a").obsolete == status.obsoleteProcesses)
  }
}
