public import BorealisComputeEngine

/// The checks that every `ComputeEngine` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: ComputeEngineConformance.checks)
///     func conforms(check: ComputeEngineConformance.Check) async throws { try await check.run(MyEngine()) }
///
/// Each check runs on its own in-memory storage nodes, and uses SQL that SQLite, PostgreSQL and MySQL all accept.
public enum ComputeEngineConformance {
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    let body: @Sendable (EngineTrial) async throws -> Void

    /// Runs the check, and then terminates the instances that it started.
    ///
    /// - Parameters:
    ///   - engine: the engine to check.
    ///   - patienceMilliseconds: the timeout of each operation, which should be far above its normal duration.
    /// - Throws: a description of the violation.
    public func run(
      _ engine: any ComputeEngine, patienceMilliseconds: UInt64 = 20_000
    ) async throws(ConformanceFailure) {
      do {
        let trial = try EngineTrial(engine, timeout: patienceMilliseconds)
        do { try await body(trial) } catch {
          await trial.end()
          throw error
        }
        await trial.end()
      } catch { throw ConformanceFailure(check: name, reason: "engine \(engine.name): \(error)") }
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = commits + roles + lifecycle + statements
}
