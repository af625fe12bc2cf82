#if MySQL
  import Borealis
  import Testing

  @testable import BorealisMySQL

  @Suite struct DrainTests {
    @Test func aFailedQueryDoesNotEndTheDrain() {
      let isDrainedWithoutResult = MySQLEngineInstance.waitForTransactions(until: .zero) { nil }
      #expect(!isDrainedWithoutResult)
      var results: [Set<SQLValue>?] = [nil, ["old"], nil, ["new"]]
      let isDrained = MySQLEngineInstance.waitForTransactions(until: Instant(nanoseconds: .max)) {
        results.isEmpty ? [] : results.removeFirst()
      }
      #expect(isDrained && results.isEmpty)
    }
  }
#endif
