import Borealis
import BorealisConformance
import Testing

/// Wrappers that say nothing but what they wrap keep the contract of the engine in them.
@Suite(.serialized) struct WrappingEngineTests {
  private struct Plain: WrappingEngine {
    let base: any ComputeEngine
  }
  private struct Engine: WrappingEngine {
    let base: any ComputeEngine
    func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      Instance(try await base.start(start))
    }
  }
  private final class Instance: WrappingEngineInstance {
    let base: any EngineInstance
    init(_ base: any EngineInstance) { self.base = base }
    func connect() async throws(SQLError) -> any SQLConnection { Connection(try await base.connect()) }
  }
  private final class Connection: WrappingSQLConnection {
    let base: any SQLConnection
    init(_ base: any SQLConnection) { self.base = base }
  }

  @Test(arguments: ComputeEngineConformance.checks)
  func conforms(check: ComputeEngineConformance.Check) async throws {
    let engine = Engine(base: Plain(base: SQLiteEngine()))
    #expect(engine.name == "sqlite")
    try await check.run(engine)
  }

  @Test(arguments: [EngineFlaw.inventsAnObstacle, .inventsDifferences, .alwaysWantsARestart])
  func theReportsOfTheBaseAreForwarded(flaw: EngineFlaw) async throws {
    let check = try #require(ComputeEngineConformance.checks.first { $0.name == flaw.check })
    await #expect(throws: ConformanceFailure.self) { try await check.run(Engine(base: BrokenEngine(flaw))) }
  }
}
