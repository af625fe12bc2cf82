public import Borealis
import Synchronization
public import Testing

/// A trait that prepares a database once, and gives each test its own copy-on-write clone of it.
///
///     extension Trait where Self == ClonedDatabaseTrait {
///       static var shop: Self { .clonedDatabase { try await $0.writer.execute("CREATE TABLE orders (item TEXT)") } }
///     }
///     @Suite(.shop) struct OrderTests {
///       @Test func anOrderIsStored() async throws {
///         try await Cluster.testClone.writer.execute("INSERT INTO orders VALUES ('tea')")
///       }
///     }
///
/// On a suite, the database is prepared once for all its tests, including those of nested suites. On a test, it is
/// prepared once for all the test's arguments. The clones are in memory, and each is stopped when its test ends.
public struct ClonedDatabaseTrait: SuiteTrait, TestTrait, TestScoping {
  /// Identifies one use of the trait, whose copies Swift Testing passes on to nested suites and tests.
  private final class Identity: Sendable {}
  /// The prepared clusters of the enclosing suites and of the test.
  @TaskLocal private static var prepared: [ObjectIdentifier: Cluster] = [:]
  @TaskLocal fileprivate static var clone: Cluster?
  /// Numbers the clones, because database servers keep their files in a folder with the cluster's name.
  private static let clones = Atomic(0)

  private let identity = Identity()
  private let configuration: ClusterConfiguration
  private let readers: Int
  private let prepare: @Sendable (Cluster) async throws -> Void

  fileprivate init(
    _ configuration: ClusterConfiguration, readers: Int, _ prepare: @escaping @Sendable (Cluster) async throws -> Void
  ) {
    self.configuration = configuration
    self.readers = readers
    self.prepare = prepare
  }

  /// True, so that the tests of a suite get the trait too.
  public var isRecursive: Bool { true }
  /// Returns the trait itself, which provides a scope for each suite, test and test case.
  public func scopeProvider(for test: Test, testCase: Test.Case?) -> Self? { self }
  /// Prepares the database for the outermost suite or test, and clones it for a test case.
  @concurrent public func provideScope(
    for test: Test, testCase: Test.Case?, performing function: @Sendable @concurrent () async throws -> Void
  ) async throws {
    let key = ObjectIdentifier(identity)
    guard let source = Self.prepared[key] else {
      return try await Cluster.with(configuration) { source in
        try await prepare(source)
        try await Self.$prepared.withValue(Self.prepared.merging([key: source]) { $1 }) {
          try await provideScope(for: test, testCase: testCase, performing: function)
        }
      }
    }
    guard testCase != nil else { return try await function() }
    let number = Self.clones.add(1, ordering: .relaxed).newValue
    let clone = try await source.clone(
      ClusterConfiguration("\(source.identifier.prefix(40))-test-\(number)") {
        Storage(.inMemory, replication: .single)
        Readers(readers)
      })
    var failure: (any Error)?
    do { try await Self.$clone.withValue(clone) { try await function() } } catch { failure = error }
    await clone.stop()
    if let failure { throw failure }
  }
}

extension Trait where Self == ClonedDatabaseTrait {
  /// Gives each test a clone of the database that `prepare` fills, which the test finds in `Cluster.testClone`.
  ///
  /// - Parameters:
  ///   - configuration: The cluster to prepare, whose engine the clones use too. The default is SQLite in memory.
  ///   - readers: The number of readers of each clone.
  ///   - prepare: Creates the schema and the data. If it throws, the tests do not run, and the error is recorded.
  /// - Returns: The trait.
  public static func clonedDatabase(
    _ configuration: ClusterConfiguration = ClusterConfiguration("prepared") { Storage(.inMemory) },
    readers: Int = 0, prepare: @escaping @Sendable (Cluster) async throws -> Void
  ) -> Self {
    Self(configuration, readers: readers, prepare)
  }
}

extension Cluster {
  /// The running test's own clone, which is also available in the initializer of its suite and in child tasks.
  ///
  /// - Throws: `.refused` if the test does not have the trait `clonedDatabase`, or the caller is a detached task.
  public static var testClone: Cluster {
    get throws(ClusterError) {
      guard let clone = ClonedDatabaseTrait.clone else {
        throw .refused("this task has no clone; add the trait `.clonedDatabase` to the test or to its suite")
      }
      return clone
    }
  }
}
