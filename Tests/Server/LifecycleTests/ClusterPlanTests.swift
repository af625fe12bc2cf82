import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// Random requests, kills and interrupted steps, after which a cluster must settle in the requested state.
struct ClusterPlanTests {
  /// SplitMix64, so that a seed gives the same history everywhere.
  private struct Generator: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
      state &+= 0x9e37_79b9_7f4a_7c15
      let mixed = (state ^ state >> 30) &* 0xbf58_476d_1ce4_e5b9
      return (mixed ^ mixed >> 27) &* 0x94d0_49bb_1331_11eb
    }
  }

  private static func request(_ model: inout ModelCluster, number: Int, _ random: inout Generator) {
    guard var record = model.record, record.deletion == nil else { return }
    let some = record.instances.indices.filter { !record.instances[$0].isDeleting }.randomElement(using: &random)
    switch Int.random(in: 0..<11, using: &random) {
    case 0, 1:
      record.instances.append(
        InstanceRecord(id: "i\(number)", identifier: "i", created: 1, host: 10, instanceClass: "local.small", zone: "a")
      )
    case 2: if let some { record.instances[some].isDeleting = true }
    case 3: if let some { record.instances[some].promotionTier = number % 16 }
    case 4: record.isStopped.toggle()
    case 5: model.snapshots.append("s\(number)")
    case 6: record.backupRetentionDays = 1 + number % 35
    case 7: record.port += 1
    case 8: record.pendingPassword = "password \(number)"
    case 9: if let some { record.commands.append(.reboot(instance: record.instances[some].id)) }
    default:
      guard some == nil else { break }
      model.snapshots.append("final")
      record.deletion = ClusterRecord.Deletion(backupExpires: 0)
    }
    model.record = record
  }

  /// Runs one history, in which `choose` picks the step, and returns the problems.
  private static func problems(seed: UInt64, choose: (ClusterPlan) -> ClusterStep?) -> [String] {
    var (model, random) = (ModelCluster(), Generator(state: seed))
    for number in 0..<60 {
      switch Int.random(in: 0..<10, using: &random) {
      case 0..<4: request(&model, number: number, &random)
      case 4: if model.isRunning { (model.isRunning, model.wasKilled) = (false, true) }
      case let other: if let step = model.plan.flatMap(choose) { model.apply(step, isInterrupted: other == 5) }
      }
    }
    for _ in 0..<200 { if let step = model.plan.flatMap(choose) { model.apply(step, isInterrupted: false) } }
    guard let plan = model.plan else { return model.violations }
    let statuses = [plan.state.status] + plan.state.instances.map(\.status)
    let running = model.file?.instances.map(\.identifier).sorted()
    let outcomes = [
      "the plan has ended": plan.steps.isEmpty,
      "no status is transitional": !statuses.contains(where: \.isTransitional),
      "the cluster runs if it should": model.isRunning == plan.target.shouldRun,
      "no mount is left": !model.wasKilled, "all snapshots were taken": model.snapshots.isEmpty,
      "the requested instances run": !model.isRunning || running == plan.target.instances.map(\.id).sorted(),
    ]
    return model.violations + outcomes.filter { !$0.value }.keys.sorted()
  }

  @Test func everyHistorySettlesSafely() {
    for seed in UInt64(1)...500 { #expect(Self.problems(seed: seed) { $0.steps.first } == [], "seed \(seed)") }
  }
  /// A step that fails is passed over for a while, so the later ones must be safe too.
  @Test func stepsAreSafeInAnyOrder() {
    for seed in UInt64(1)...500 { #expect(Self.problems(seed: seed) { $0.steps.last } == [], "seed \(seed)") }
  }
  @Test func aModificationThatWasTakenBackIsShownUntilItHasEnded() throws {
    var model = ModelCluster()
    model.record?.instances = [
      InstanceRecord(id: "i", identifier: "i", created: 1, host: 10, instanceClass: "local.small", zone: "a")
    ]
    while let step = model.plan?.steps.first { model.apply(step, isInterrupted: false) }
    let settled = try #require(model.plan)
    func statuses(modifying subject: ClusterStep.Subject?) -> [ClusterState.Status] {
      var seen = settled.seen
      seen.modifying = subject
      let state = ClusterPlan(target: settled.target, seen: seen).state
      return [state.status] + state.instances.map(\.status)
    }
    #expect(statuses(modifying: nil) == [.available, .available])
    #expect(statuses(modifying: .settings) == [.modifying, .available])
    #expect(statuses(modifying: .parameters) == [.available, .modifying])
    #expect(statuses(modifying: .instance("i")) == [.available, .modifying])
  }
  @Test func aPlanThatIgnoresSnapshotsIsCaught() {
    let found = (UInt64(1)...100).flatMap { seed in
      Self.problems(seed: seed) { ClusterPlan(target: $0.target, seen: $0.seen).steps.first }
    }
    #expect(found.contains("destroy"))
  }
  @Test func aPlanThatIgnoresKillsIsCaught() {
    let found = (UInt64(1)...100).flatMap { seed in
      Self.problems(seed: seed) { plan in
        var seen = plan.seen
        if seen.wasKilled { seen.process = .absent(wasKilled: false) }
        return ClusterPlan(target: plan.target, seen: seen, dependencies: plan.dependencies).steps.first
      }
    }
    #expect(found.contains("no mount is left"))
  }
}
