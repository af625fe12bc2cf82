import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// How the data of a rebuilt service is told from that of its predecessor.
struct ServiceRebuildTests {
  private func replica(generation: UInt32, after last: String) -> ServiceReplica {
    var identity: ServiceIdentity = ServiceIdentity()
    identity.generation = generation
    return ServiceReplica(files: ["service.json": StoredJSON.encode(identity)], after: last)
  }
  private func report(_ zone: String, generation: UInt32?) -> MachineReport {
    var report = MachineReport(machine: .init(name: zone, address: zone, zone: zone, isFounder: true), disk: "")
    report.replica = generation.map { replica(generation: $0, after: "").version }
    return report
  }

  @Test func theVersionsOfARebuiltServiceFollowAllEarlierOnes() {
    let old: ServiceReplica = replica(generation: 0, after: "00000000000fffff-0")
    let rebuilt: ServiceReplica = replica(generation: 1, after: "")
    #expect(old.version.hasPrefix("0000000000100000-") && old.version < rebuilt.version)
    #expect(replica(generation: 1, after: rebuilt.version).version.hasPrefix("0000000100000002-"))
    #expect(!rebuilt.lacksGeneration && ServiceReplica(version: old.version, files: rebuilt.files).lacksGeneration)
  }

  @Test func etcdDataFromBeforeARebuildIsDiscarded() {
    func use(_ generation: UInt32?, _ others: MachineReport...) -> EtcdData {
      EtcdData(zone: "c", generation: generation, among: [report("c", generation: generation)] + others)
    }
    #expect(use(0) == .wait)
    #expect(use(nil) == .keep)
    #expect(use(0, report("a", generation: 1)) == .discard)
    #expect(use(0, report("a", generation: nil), report("b", generation: nil)) == .discard)
    #expect(use(0, report("a", generation: nil), report("b", generation: 0)) == .keep)
    #expect(use(1, report("a", generation: 0)) == .keep)
  }
}
