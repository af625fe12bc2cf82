import BorealisTestSupport
import Borealis
import BorealisSystem
import Testing

@testable import BorealisCluster

/// Instances that run and give no answer: one of them may be at fault, or the machine that they share.
@Suite("Cluster: instances that give no answer")
struct SilenceTests {
  /// More than checks of different instances can get ahead of each other.
  private static let failuresMax = 10

  private func makeCluster(_ engine: HookedEngine, readers: Int = 2) async throws -> Cluster {
    var checks = HealthChecks()
    checks.intervalMilliseconds = 10
    checks.timeoutMilliseconds = 20_000
    checks.failuresMax = Self.failuresMax
    let quick = checks
    return try await Cluster.start(
      ClusterConfiguration("orders") {
        Storage(.inMemory)
        Engine(engine)
        Writer()
        Readers(readers)
        quick
      })
  }
  private func failures(_ cluster: Cluster) -> [String] {
    cluster.recentEvents.filter { if case .instanceFailed = $0.kind { true } else { false } }.map(\.description)
  }

  @Test("a machine is as crowded as many threads want each of its processors")
  func runnableThreadsPerProcessor() {
    #expect(SystemInfo.runnableThreadsPerProcessor("30.62 17.65 10.44 35/1021 18458\n", processors: 2) == 17.5)
    #expect(SystemInfo.runnableThreadsPerProcessor("0.00 0.01 0.05 1/119 18458\n", processors: 8) == 1)
    #expect(SystemInfo.runnableThreadsPerProcessor("", processors: 2) == 1)
    #expect(SystemInfo.runnableThreadsPerProcessor() >= 1)
  }

  @Test("where nobody answers, the machine is given time: four times as many checks as where one of three is silent")
  func nobodyAnswers() async throws {
    let (isBusy, isGivenUp) = (Flag(false), Flag(false))
    let checks = Counter()
    var engine = HookedEngine()
    // What follows when one has failed: another is promoted, or it is started again.
    engine.onStart = { _ in if isBusy.isOn { isGivenUp.isOn = true } }
    engine.onAttach = { _, _ in if isBusy.isOn { isGivenUp.isOn = true } }
    engine.onCheck = { name, _ throws(EngineError) in
      guard isBusy.isOn else { return }
      if name == "orders-1", !isGivenUp.isOn { checks.add() }
      throw EngineError(.unresponsive, name, "no answer")
    }
    let cluster = try await makeCluster(engine)
    isBusy.isOn = true
    try await eventually("they are given up in the end") { isGivenUp.isOn }
    #expect(checks.value > 2 * Self.failuresMax)
    isBusy.isOn = false
    try await eventually("all work again") {
      await cluster.status().instances.allSatisfy { $0.state == "available" }
    }
    await cluster.stop()
  }

  @Test("failovers that help nobody come at longer and longer intervals")
  func failoversThatDoNotHelp() async throws {
    let isBusy = Flag(true)
    let checks = Counter()
    var engine = HookedEngine()
    // Whoever writes is silent.
    engine.onCheck = { name, role throws(EngineError) in
      guard isBusy.isOn, role == .writer else { return }
      checks.add()
      throw EngineError(.unresponsive, name, "no answer")
    }
    let cluster = try await makeCluster(engine)
    try await eventually("three failovers") { await cluster.failoverReports.count >= 3 }
    #expect(checks.value >= (1 + 2 + 4) * Self.failuresMax)
    isBusy.isOn = false
    #expect(await cluster.failoverReports.allSatisfy { $0.cause == .writerUnresponsive })
    await cluster.stop()
  }

  @Test("a reader that is silent again each time it was started is given more and more time")
  func restartsThatDoNotHelp() async throws {
    let isBusy = Flag(true)
    let checks = Counter()
    var engine = HookedEngine()
    engine.onCheck = { name, role throws(EngineError) in
      guard isBusy.isOn, role == .reader else { return }
      checks.add()
      throw EngineError(.unresponsive, name, "no answer")
    }
    let cluster = try await makeCluster(engine, readers: 1)
    try await eventually("it is started again three times") { failures(cluster).count >= 3 }
    #expect(checks.value >= (1 + 2 + 4) * Self.failuresMax)
    isBusy.isOn = false
    try await eventually("it works again") {
      await cluster.status().instances.allSatisfy { $0.state == "available" }
    }
    #expect(await cluster.failoverReports.isEmpty)
    await cluster.stop()
  }

  @Test("a reader that takes its time to follow the new writer has not failed")
  func slowToFollow() async throws {
    let isFollowing = Flag(false)
    let others = Counter()
    var engine = HookedEngine()
    engine.onCheck = { name, _ throws(EngineError) in
      if name != "orders-3" { others.add() }
      guard name == "orders-3", isFollowing.isOn else { return }
      throw EngineError(.unresponsive, name, "it is being given other storage")
    }
    engine.onAttach = { name, role in
      guard name == "orders-3", role == .reader else { return }
      isFollowing.isOn = true
      let before = others.value
      while others.value < before + 4 * Self.failuresMax { try? await Task.sleep(for: .milliseconds(1)) }
      isFollowing.isOn = false
    }
    let cluster = try await makeCluster(engine)
    try await cluster.failover(to: "orders-2")
    try await eventually("it follows in the end") {
      await cluster.status().instances.map(\.state) == ["available", "available", "available"]
    }
    #expect(failures(cluster) == [])
    await cluster.stop()
  }

  @Test("a writer that was silent once and then ends has ended")
  func silentAndEnded() async throws {
    let (isBusy, checks) = (Flag(false), Counter())
    var engine = HookedEngine()
    engine.onCheck = { name, role throws(EngineError) in
      guard isBusy.isOn, name == "orders-1", role == .writer else { return }
      checks.add()
      throw EngineError(checks.value == 1 ? .unresponsive : .terminated, name, "no answer, then no process")
    }
    let cluster = try await makeCluster(engine)
    isBusy.isOn = true
    try await eventually("it is replaced") { await !cluster.failoverReports.isEmpty }
    #expect(await cluster.failoverReports.map(\.cause) == [.writerEnded])
    await cluster.stop()
  }
}
