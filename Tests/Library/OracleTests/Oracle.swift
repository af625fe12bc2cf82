import Borealis
import BorealisTestSupport

/// Compares each call of one caller with a plain connection, and each error with the stored rows.
struct Oracle {
  /// A call that has neither the plain result nor a true error.
  struct Violation: Error, CustomStringConvertible {
    let description: String
  }
  enum Verdict { case plainResult, refusal, fault }

  private let caller: EndpointCaller
  private var plain: PlainConnection
  /// Whether another task may commit, or hold SQLite's write lock.
  private let hasCompetitors: Bool
  /// The connection that reads what the tested cluster has stored.
  private var observer: (any SQLConnection)?

  init(_ caller: EndpointCaller, reference: Cluster, hasCompetitors: Bool) async throws {
    (self.caller, self.hasCompetitors) = (caller, hasCompetitors)
    plain = try await PlainConnection(to: reference, caller.tables)
  }
  func close() {
    plain.close()
    observer?.close()
  }

  /// Runs the calls of a scenario, and returns their verdicts.
  mutating func run(_ scenario: Scenario) async throws -> [Verdict] {
    var verdicts: [Verdict] = []
    for call in scenario.calls where verdicts.last != .fault {
      do { verdicts.append(try await check(call)) } catch let violation as Violation {
        throw Violation(description: "\(scenario.name): \(violation); the call was \(call)")
      }
      if call.endsSession || verdicts.last == .fault { try await plain.reconnect() }
    }
    return verdicts
  }

  private mutating func check(_ call: Call) async throws -> Verdict {
    let before: Rows = try await plain.contents()
    let seen: EndpointCaller.Observation = try await caller.run(call)
    let failure: (any Error)? = if case .failure(let error) = seen.result { error } else { nil }
    let isUnknown: Bool = (failure as? SQLError)?.isOutcomeUnknown == true
    let stored: Rows = try await contents(onNewConnection: isUnknown)
    try require(!seen.hasOutwaited, "neither a timeout nor a cancellation has ended the wait for the write quorum")
    try require(!seen.hasHitQuery || hasCompetitors, "the fault for the next commit has hit a query")
    try require(seen.earlyContents ?? stored == stored, "a later call has shown rows that were not final")
    if let failure, !isUnknown, !(failure is Call.OwnError) {
      try require(stored == before, "the call has changed rows, but its error denies that: \(failure)")
    }
    let verdict: Verdict = failure.map { excuse(for: $0, of: call) } ?? .plainResult
    if verdict == .plainResult {
      try require(call.expectation != .refusal, "the call was not refused")
      try require(call.expectation != .interruption, "the call was not interrupted, but ended with \(seen.result)")
      let expected: Result<Rows, any Error> = try await plain.run(call.form)
      try require(Self.agree(seen.result, expected), "the result is \(brief(seen.result)), not \(brief(expected))")
    } else if stored != before {
      _ = try await plain.run(call.form, until: stored)
    }
    let expected: Rows = try await plain.contents()
    try require(stored == expected, "after \(brief(seen.result)), the tables have \(stored), not \(expected)")
    return verdict
  }

  /// Returns why a call may fail although it may succeed on a plain connection, or `.plainResult` if it may not.
  private func excuse(for failure: any Error, of call: Call) -> Verdict {
    let mayStop: Bool = call.fault != nil || call.expectation == .interruption
    if failure is CancellationError, mayStop { return .fault }
    guard let error = failure as? SQLError else { return .plainResult }
    if error.isTimeout || error.isCancelled, mayStop { return .fault }
    // A failover affects every caller, and an overloaded machine can cause one too.
    if error.code == .connectionLost || error.code == .unavailable { return .fault }
    if error.code == .busy, hasCompetitors, caller.tables.dialect == .sqlite { return .fault }
    let mayRefuse: Bool = call.expectation == .refusal || call.expectation == .plainResultOrRefusal
    return mayRefuse && !error.isRetryable ? .refusal : .plainResult
  }
  private static func agree(_ seen: Result<Rows, any Error>, _ expected: Result<Rows, any Error>) -> Bool {
    switch (seen, expected) {
    case (.success(let rows), .success(let plainRows)): rows == plainRows
    case (.failure(let error), .failure(let plainError)): (error as? SQLError)?.code == (plainError as? SQLError)?.code
    default: false
    }
  }

  /// Reads the stored rows; after an unknown outcome, only a new connection is promised to show the final ones.
  private mutating func contents(onNewConnection: Bool) async throws -> Rows {
    if !onNewConnection, let rows = try? await observer?.rows(caller.tables.contents) { return rows.map(\.values) }
    var (rows, connection): (Rows, (any SQLConnection)?) = ([], observer)
    try await eventually("the stored rows can be read") { [caller] in
      connection?.close()
      connection = try await caller.cluster.writer.connect()
      rows = try await connection?.rows(caller.tables.contents).map(\.values) ?? []
      return true
    }
    observer = connection
    return rows
  }
  private func require(_ condition: Bool, _ problem: @autoclosure () -> String) throws {
    guard condition else { throw Violation(description: problem()) }
  }
  private func brief(_ result: Result<Rows, any Error>) -> Substring {
    "\(result.map { $0.map { $0.map { if case .text(let text) = $0 { "'\(text)'" } else { "\($0)" } } } })".prefix(400)
  }
}
