import Borealis
import Testing

@Suite struct WarmingPlanTests {
  /// Returns the plan for a table, an index of 9 MiB and a log; the sizes are in MiB.
  private func plan(table: UInt64, budget: UInt64) throws -> WarmingPlan {
    let files = try makeFiles().0
    _ = try files.makeDirectory("base", in: .root)
    for (path, size) in [("/base/table", table << 20), ("/base/index", 9 << 20), ("/tiny", 8192), ("/log", 1 << 30)] {
      try files.truncate(try files.file(at: path, .exclusive), to: size)
    }
    return try WarmingPlan(files, budget: budget << 20) { $0 != "log" }
  }

  @Test func theSmallestFilesComeFirst() throws {
    let plan = try plan(table: 160, budget: 200)
    #expect(plan.bytes >> 20 == 169 && plan.regions.first?.path == ["base", "index"])
    let numbers: [UInt64] = [0, 1] + (0..<20)
    #expect(plan.regions.map(\.number) == numbers)
  }
  @Test func theBudgetIsALimit() throws { #expect(try plan(table: 160, budget: 100).bytes >> 20 == 97) }
  @Test func smallAndVeryLargeDatabasesAreNotLoaded() throws {
    #expect(try plan(table: 100, budget: 200).regions.isEmpty)
    #expect(try plan(table: 400, budget: 200).regions.isEmpty)
  }
}
