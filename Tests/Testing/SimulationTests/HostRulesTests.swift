import BorealisCore
import BorealisLeadership
import Testing

/// A host that has no evidence for its lease unless the test lets it read the cluster store.
private struct Host {
  var detector = FailureDetector(now: .zero)
  var lease = WriterLease(host: "a", now: .zero)
  var rules: HostRules
  var inputs = RoleController.Inputs(nil)
  var now = Instant.zero

  init(_ mode: HostMode, writer: String = "a") {
    rules = HostRules(host: "a", mode: mode)
    detector.learn(WriterAssignment(term: 1, host: writer), now: .zero)
  }
  mutating func run(seconds: Int, readsStore: Bool = false, isEligible: Bool = true) {
    for _ in 0..<seconds * 10 {
      now = now.advanced(byMilliseconds: 100)
      if readsStore { lease.read(detector.appointment, startedAt: now, detector) }
      lease.tick(detector, nodesAgree: false, now: now)
      inputs = rules.inputs(detector, lease, isEligible: isEligible, now: now)
    }
  }
}

@Suite struct HostRulesTests {
  @Test("a host of a multi-host cluster gives up its writer and its clients when its lease expires")
  func cluster() {
    var host = Host(.cluster)
    host.run(seconds: 3)
    #expect(host.rules.clients == .served && !host.inputs.isExcluded && host.inputs.mayBegin)
    host.run(seconds: 2)
    #expect(host.rules.clients == .cutOff && host.inputs.isExcluded && !host.inputs.isSuspended)
  }

  @Test("a host of a service keeps its writer, and holds the clients for a minute after each expiry")
  func service() {
    var host = Host(.service)
    for _ in 0..<2 {
      host.run(seconds: 63)
      #expect(host.rules.clients == .held && host.inputs.isSuspended && !host.inputs.isExcluded)
      host.run(seconds: 2)
      #expect(host.rules.clients == .cutOff && host.inputs.isSuspended && !host.inputs.isExcluded)
      host.run(seconds: 1, readsStore: true)
      #expect(host.rules.clients == .served && !host.inputs.isSuspended)
    }
  }

  @Test("a host that is not assigned the writer holds no clients")
  func otherHost() {
    var host = Host(.service, writer: "b")
    host.run(seconds: 5)
    #expect(host.rules.clients == .cutOff && !host.inputs.mayBegin)
  }

  @Test("a host that is not eligible is excluded although it has a lease", arguments: [HostMode.cluster, .service])
  func ineligible(mode: HostMode) {
    var host = Host(mode)
    host.run(seconds: 5, readsStore: true, isEligible: false)
    #expect(host.rules.clients == .served && host.inputs.isExcluded)
  }
}
