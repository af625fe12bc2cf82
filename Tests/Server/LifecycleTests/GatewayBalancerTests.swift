#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import Testing

  @testable import BorealisLifecycle

  /// The readers 11 and 12 run on the machines a and b, and the first one differs from the writer.
  @Suite struct GatewayBalancerTests {
    private let machines: [MachineReport] = [("a", 11), ("b", 12)].map { name, reader in
      var report = MachineReport(machine: .init(name: name, address: name, zone: name, isFounder: true), disk: "")
      var ports = HostPorts()
      (ports.ports, ports.differing) = ([2: 7002, reader: 7010], reader == 11 ? [11] : nil)
      report.hosts = [.init(name: name, network: "127.1.1", isRunning: true, ports: ports)]
      return report
    }
    private func route(_ address: Int, to targets: [Int]) -> MachineOrders.Route {
      MachineOrders.Route(
        address: "127.1.1.\(address)", port: 3306, network: "127.1.1", targets: targets, prefersReaders: false,
        excludesWriter: false, engine: "mysql", isPaused: false)
    }

    @Test func aReaderThatDiffersServesOnlyItsOwnAddress() {
      var balancer = GatewayBalancer()
      let wrong = GatewayBalancer.Server(machine: "a", port: 7010)
      for _ in 0..<20 { #expect(balancer.choose(for: route(111, to: [11, 12]), among: machines, from: "a") != wrong) }
      #expect(balancer.choose(for: route(111, to: [11]), among: machines, from: "a") == nil)
      #expect(balancer.choose(for: route(11, to: [11]), among: machines, from: "a") == wrong)
      #expect(GatewayBalancer.barredServers(of: route(111, to: [11, 12]), among: machines) == [wrong])
      #expect(GatewayBalancer.barredServers(of: route(11, to: [11]), among: machines).isEmpty)
    }
  }
#endif
