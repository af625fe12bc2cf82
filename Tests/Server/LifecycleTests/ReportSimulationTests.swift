#if Router && Etcd
  import BorealisSystem
  import Testing

  @testable import BorealisLifecycle

  /// What a simulated service with one running cluster reports about single faults.
  @Suite(.serialized) struct ReportSimulationTests {
    private struct Service: Sendable {
      let world: ServiceWorld
      let users: SimulatedUsers

      var status: ServiceStatus? { users.leader?.supervisor?.driver?.status(of: users.catalog) }
      var hasAllCopies: Bool { status?.degraded == [] && status?.unconfirmed == [] }
      var interruptions: [String] {
        (users.leader?.supervisor?.log.events(since: 0) ?? []).map(\.message).filter {
          $0.contains("without a shutdown")
        }
      }

      func wait(until what: String, _ isMet: () -> Bool) {
        let isDone: Bool = waitUntil(seconds: 90) {
          users.step()
          return isMet()
        }
        if !isDone { world.fail("it never happened that \(what)") }
      }
      func start() {
        for machine in world.machines { machine.startAgent() }
        wait(until: "the cluster has all its copies") { hasAllCopies }
        platform.sleep(milliseconds: 10_000)
      }
    }

    private func run(_ body: @escaping @Sendable (Service) -> Void) async throws {
      let (violation, trace): (String?, [String]) = try await onThread(throwing: {
        let world: ServiceWorld = try ServiceWorld(seed: 1, bug: nil)
        let service: Service = Service(world: world, users: SimulatedUsers(world))
        let process: SimulatedProcess = SimulatedProcess(on: nil, world)
        process.startThread("scenario") {
          for machine in world.machines { machine.startAgent() }
          service.wait(until: "the cluster was created") { service.users.create("shop", zones: ["a"]) }
          service.wait(until: "it has a writer") { world.hosts.contains { $0.commits } }
          service.start()
          body(service)
          process.end()
        }
        world.scheduler.run { !process.isAlive }
        world.end()
        return (world.violation, world.trace)
      })
      #expect(violation == nil, "\(trace.joined(separator: "\n"))")
    }

    @Test func aPowerCutIsPostedOnceAndAShutdownNever() async throws {
      try await run { service in
        let world: ServiceWorld = service.world
        let stopped: SimulatedProcess? = world.machines[2].process
        stopped?.stopRequested.raise()
        service.wait(until: "the agent stopped") { stopped?.isAlive == false }
        world.machines[2].killAgent()
        service.start()
        for machine in world.machines { machine.losePower() }
        platform.sleep(milliseconds: 5000)
        service.start()
        service.users.leader?.end()
        service.start()
        let found: [String] = service.interruptions
        if found.count != 1 || !found[0].hasPrefix("The service was down. All of its machines (a, b, c)") {
          world.fail("wrong events: \(found)")
        }
      }
    }

    @Test func aClusterThatDoesNotAnswerConfirmsNoCopies() async throws {
      try await run { service in
        service.wait(until: "the copies were in doubt") {
          for host in service.world.hosts { host.exit(isKilled: true) }
          return service.status?.unconfirmed == ["shop"]
        }
        service.wait(until: "the copies were confirmed") { service.hasAllCopies }
      }
    }

    @Test func theAgentsKnowWhyTheLeaderExits() async throws {
      try await run { service in
        let machines: [SimulatedMachine] = service.world.machines
        func reasons() -> String {
          machines[0].process?.agent.map { "\(MissingLeader($0.reports, quotesErrors: true))" } ?? ""
        }
        let working: String = machines[0].options.replication
        for machine in machines { machine.options.replication = "single" }
        service.users.leader?.end()
        service.wait(until: "the error was reported") { reasons().contains(/failed on machine .: .*three zones/) }
        for machine in machines { machine.options.replication = working }
        service.start()
        if reasons().contains("failed") { service.world.fail("outdated report: \(reasons())") }
      }
    }
  }
#endif
