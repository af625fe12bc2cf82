import Borealis
import BorealisSystem
import BorealisTesting
import Testing

private let preparations = Guarded(0)

extension Trait where Self == ClonedDatabaseTrait {
  fileprivate static var stock: Self {
    .clonedDatabase(readers: 1) { cluster in
      preparations.withLock { $0 += 1 }
      try await cluster.writer.execute("CREATE TABLE stock (pieces INTEGER); INSERT INTO stock VALUES (10)")
    }
  }
}

private func take(_ count: Int, from cluster: Cluster) async throws -> Int {
  try await cluster.writer.execute("UPDATE stock SET pieces = pieces - $1", count)
  return try await cluster.reader.rows("SELECT pieces FROM stock")[0].get(0)
}

@Suite(.stock) struct ClonedDatabaseTests {
  private let cluster: Cluster
  init() throws { cluster = try Cluster.testClone }

  @Test(arguments: 1...6) func eachCaseSeesOnlyItsOwnChanges(count: Int) async throws {
    #expect(try await take(count, from: cluster) == 10 - count)
    #expect(preparations.withLock { $0 } == 1)
  }

  @Test func aCloneSurvivesAFailover() async throws {
    try await cluster.chaos.killWriterDuringNextCommit()
    await #expect(throws: SQLError.self) { try await take(1, from: cluster) }
    #expect([9, 10].contains(try await take(0, from: cluster)))
  }

  @Suite struct Nested {
    @Test func aNestedSuiteSharesThePreparation() async throws {
      #expect(try await take(7, from: Cluster.testClone) == 3)
      #expect(preparations.withLock { $0 } == 1)
    }
  }
}

@Suite struct ClonedDatabaseScopeTests {
  @Test(.clonedDatabase { try await $0.writer.execute("CREATE TABLE t (n)") }, arguments: 1...2)
  func aSingleTestCanHaveTheTrait(number: Int) async throws {
    try await Cluster.testClone.writer.execute("INSERT INTO t VALUES ($1)", number)
    #expect(try await Cluster.testClone.writer.rows("SELECT n FROM t").count == 1)
  }

  @Test func bothClustersStopWhenATestThrows() async throws {
    struct Failure: Error {}
    let (clusters, test) = (Guarded<[Cluster]>([]), try #require(Test.current))
    let trait = ClonedDatabaseTrait.clonedDatabase { source in clusters.withLock { $0.append(source) } }
    await #expect(throws: Failure.self) {
      try await trait.provideScope(for: test, testCase: Test.Case.current) {
        let clone = try Cluster.testClone
        clusters.withLock { $0.append(clone) }
        throw Failure()
      }
    }
    #expect(clusters.withLock { $0 }.map(\.instances.isEmpty) == [true, true])
  }

  @Test func aTestWithoutTheTraitGetsAnError() {
    #expect(throws: ClusterError.self) { try Cluster.testClone }
  }
}
