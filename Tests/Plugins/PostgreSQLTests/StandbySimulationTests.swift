import BorealisComputeEngine
import BorealisCore
import Testing

@testable import BorealisPostgreSQL

/// Drives a `StandbyWatch` with a `StandbyModel`, and compares all that it claims with the truth.
private struct StandbySimulation {
  enum Violation: Error, Equatable {
    case twoHistories, falselyCurrent, sourceCanWaitForStandby, writesWithoutNeed, neverFollows, neverPromotes
    case promotedBesideSource, promotedWithoutShutdown, promotedAgainstSighting, forcedPromotionFails
  }
  private let model: StandbyModel
  private var watch: StandbyWatch
  /// The newest record that existed when a primary was last seen running, and the highest timeline of one.
  private var seen: (record: Int, timeline: UInt64) = (0, 0)
  /// The most records that a replica has shown since a primary was last seen.
  private var seenOnReplica: Int = 0
  /// Whether an earlier release has spliced two histories.
  private var isSpliced: Bool = false
  private(set) var provedCount: Int = 0

  init(seed: UInt64, _ defect: StandbyModel.Defect? = nil) {
    model = StandbyModel(seed: seed, defect)
    watch = StandbyWatch(title: "source", hosts: model.hosts)
  }

  mutating func run() throws(Violation) {
    for _ in 0..<400 {
      for _ in 0..<model.chance.below(4) { model.pass() }
      guard isSpliced || model.isOneHistory else { throw .twoHistories }
      if !model.isAlive { restart() }
      switch model.chance.below(20) {
      case 0..<6: _ = try promote()
      case 6: try promoteByForce()
      default:
        let state: ExternalReplication? = try step()
        if state?.problem?.hasPrefix("it has stopped") == true, model.chance.below(10) == 0 { copyAgain() }
      }
    }
    try finish()
  }
  private mutating func restart() {
    model.restart()
    if !model.isCalm, model.chance.below(8) == 0 {
      model.runEarlierRelease()
      isSpliced = !model.isOneHistory
      // Nothing can reveal a splice of which this release has seen no sign.
      if isSpliced, model.memory.divergence == nil { return copyAgain() }
      model.restart()
    }
    watch = StandbyWatch(title: "source", hosts: model.hosts)
  }
  private mutating func copyAgain() {
    model.copyAgain()
    model.restart()
    (seen, seenOnReplica, isSpliced) = ((0, 0), 0, false)
    watch = StandbyWatch(title: "source", hosts: model.hosts)
  }
  /// Notes what the watch has seen in a call that has returned, and must therefore know after any restart.
  private mutating func noteSightings(_ sightings: [StandbyModel.Sighting]) {
    for sighting in sightings {
      let server: ModelServer = sighting.server
      if server.refusesLogin {
        if server.isPrimary, model.lastReplay?.isStreaming != true, server.wal.starts(with: model.wal) {
          seen.record = max(seen.record, model.wal[sighting.received - 1].number)
        }
      } else if server.isPrimary {
        // A former primary that returns says nothing about the shutdown of its successor.
        if server.timeline >= seen.timeline { seen = (sighting.lastRecord, server.timeline) }
        seenOnReplica = 0
      } else if model.memory.divergence == nil {
        seenOnReplica = max(seenOnReplica, server.wal.count)
      }
    }
  }

  /// Returns the state that the watch reports, or nil if the standby was killed meanwhile.
  private mutating func step() throws(Violation) -> ExternalReplication? {
    (model.sightings, model.lastReplay) = ([], nil)
    let state: ExternalReplication = watch.step(in: model)
    guard model.isAlive else { return nil }
    let followed: StandbyModel.Sighting? = model.sightings.last.flatMap {
      !$0.server.refusesLogin && ($0.server.isPrimary || model.layout != .pair) ? $0 : nil
    }
    noteSightings(followed.map { [$0] } ?? model.sightings)
    if followed?.server.synchronousNames.contains("*") == true, model.upstream != nil { throw .sourceCanWaitForStandby }
    guard state.state == .running, state.lagBytes == 0 else { return state }
    guard let followed, model.isOneHistory, model.wal[..<model.replayed].starts(with: followed.server.wal),
      !followed.server.isPrimary || followed.received <= followed.server.wal.count
    else { throw .falselyCurrent }
    return state
  }
  /// Returns whether the watch allows a promotion, which the simulation then abandons, as a crash can.
  private mutating func promote() throws(Violation) -> Bool {
    (model.sightings, model.lastReplay) = ([], nil)
    guard let verdict = try? watch.judgePromotion(in: model), model.isAlive else { return false }
    noteSightings(model.sightings)
    guard case .proved(let position) = verdict else { return false }
    guard !model.sightings.contains(where: \.server.isPrimary) else { throw .promotedBesideSource }
    let index: Int = Int((position - ModelRecord.position(0)) / ModelRecord.bytes)
    guard model.isOneHistory else { throw .twoHistories }
    guard model.wal[index].isShutdown, model.lastReplay?.replayed == ModelRecord.position(index + 1) else {
      throw .promotedWithoutShutdown
    }
    guard model.wal[index].number > seen.record, model.wal[index].timeline >= seen.timeline, index + 1 >= seenOnReplica
    else { throw .promotedAgainstSighting }
    provedCount += 1
    return true
  }
  private func promoteByForce() throws(Violation) {
    let verdict: PromotionProof.Verdict? = try? PromotionProof.forced(replayed: model.askServer().replay?.replayed) {
      guard model.defect != .forcedPromotionNeedsServer else { throw StandbyModel.Failure() }
      return ModelRecord.position(model.restartpoint)
    }
    guard case .proved(let position) = verdict, position <= ModelRecord.position(model.replayed) else {
      throw .forcedPromotionFails
    }
  }

  /// Ends all faults; the standby must then follow, at worst after a new copy, and be promoted after a shutdown.
  private mutating func finish() throws(Violation) {
    (model.isCalm, model.isLockedOut, model.isShortOfSpace) = (true, false, false)
    restart()
    if model.layout == .replica, model.primary == 1 || model.servers[1].isPrimary {
      model.servers[0].isPrimary = false
    }
    model.rejoin()
    for index in 0...1 {
      while model.servers[index].state == .stopping { model.pass() }
      model.start(index)
      (model.servers[index].refusesLogin, model.servers[index].refusesReplication) = (false, false)
      (model.servers[index].isUnreachable, model.servers[index].synchronousNames) = (false, "")
    }
    let source: Int = model.layout == .replica ? 1 : model.primary
    for _ in 0..<max(1, seenOnReplica) { model.write(on: model.primary) }
    model.pass()
    let server: ModelServer = model.servers[source]
    let canFollow: Bool =
      server.wal.starts(with: model.wal) && server.removed < model.wal.count && model.memory.divergence == nil
      && server.wal[model.replayed...].allSatisfy(\.isReplayable) && model.memory.timeline <= server.timeline
      && (server.isPrimary || model.memory.needed <= ModelRecord.position(server.wal.count))
    if !canFollow { copyAgain() }
    for _ in 0..<5 { _ = try step() }
    let writes: Int = model.writeCount
    for _ in 0..<10 {
      model.write(on: model.primary)
      model.pass()
      guard let state = try step(), state.state == .running, state.lagBytes == 0 else { throw .neverFollows }
    }
    guard model.writeCount == writes else { throw .writesWithoutNeed }
    model.shutDown(model.primary)
    while model.servers[model.primary].state == .stopping { _ = try step() }
    model.pass()
    if model.chance.below(2) == 0 { restart() }
    guard try promote() else { throw .neverPromotes }
  }
}

@Suite struct StandbySimulationTests {
  private static let seeds: Range<UInt64> = 0..<150

  @Test func aStandbyClaimsOnlyWhatItHasProved() {
    var provedCount: Int = 0
    for seed in Self.seeds {
      var simulation: StandbySimulation = StandbySimulation(seed: seed)
      #expect(throws: Never.self, "seed \(seed)") { try simulation.run() }
      provedCount += simulation.provedCount
    }
    #expect(provedCount > 2 * Self.seeds.count, "promotions also succeed among the faults")
  }

  @Test(arguments: StandbyModel.Defect.allCases) func aPlantedDefectIsFound(defect: StandbyModel.Defect) {
    let expected: StandbySimulation.Violation =
      switch defect {
      case .volatileMemory: .promotedAgainstSighting
      case .noComparison: .twoHistories
      case .forcedPromotionNeedsServer: .forcedPromotionFails
      }
    let isFound: Bool = Self.seeds.contains { seed in
      var simulation: StandbySimulation = StandbySimulation(seed: seed, defect)
      do throws(StandbySimulation.Violation) { try simulation.run() } catch { return error == expected }
      return false
    }
    #expect(isFound)
  }
}
