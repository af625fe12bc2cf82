public import BorealisModelEndpoint
import BorealisSystem

/// The checks that every `ModelEndpoint` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: ModelEndpointConformance.checks)
///     func conforms(check: ModelEndpointConformance.Check) async throws { try await check.run(MyModel()) }
///
/// The checks compare results, so the model must answer the same input in the same way.
public enum ModelEndpointConformance {
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    let body: @Sendable (any ModelEndpoint, ModelTask) async throws -> Void

    /// Runs the check for each kind of `ModelTask` to which it applies.
    ///
    /// Check 6 applies to the unsupported tasks, whose batch size is 0, and all other checks to the supported ones.
    ///
    /// - Throws: A description of the violation.
    public func run(_ endpoint: any ModelEndpoint) async throws(ConformanceFailure) {
      for task in ModelTask.allCases where (endpoint.batchSize(for: task) > 0) != name.hasPrefix("6") {
        do { try await body(endpoint, task) } catch {
          throw ConformanceFailure(check: name, reason: "\(task): \(error)")
        }
      }
    }
    /// The name.
    public var description: String { name }
  }
  /// The result for one input, whose numbers are compared with a tolerance because batching can change them slightly.
  private struct Answer: Equatable {
    var text = ""
    var numbers: [Double] = []

    static func == (left: Answer, right: Answer) -> Bool {
      left.text == right.text && left.numbers.elementsEqual(right.numbers) { abs($0 - $1) < 0.01 }
    }
  }
  private static let plain = ["I love it", "This is terrible", "1", "The train leaves at noon"]
  private static let unusual = ["a,b", "say \"yes\"", "two\nlines", "back\\slash\t'", "größer 猫 🙂", "{\"input\": []}"]

  private static func ask(_ endpoint: any ModelEndpoint, _ task: ModelTask, _ texts: [String]) async throws -> [Answer]
  {
    let answers =
      switch task {
      case .embedding: try await endpoint.embed(texts).map { Answer(numbers: $0.map(Double.init)) }
      case .prediction: try await endpoint.predict(texts.map { [$0] }).map { Answer(text: $0) }
      case .sentiment:
        try await endpoint.sentiment(of: texts, language: "en").map { Answer(text: $0.label, numbers: [$0.confidence]) }
      }
    try expect(answers.count == texts.count, "\(texts.count) inputs have \(answers.count) results")
    return answers
  }
  /// Checks that inputs that are sent together get the same results as when each is sent alone.
  private static func compare(_ endpoint: any ModelEndpoint, _ task: ModelTask, _ texts: [String], count: Int)
    async throws
  {
    var alone: [Answer] = []
    for text in texts { alone += try await ask(endpoint, task, [text]) }
    let order = (0..<min(count, endpoint.batchSize(for: task))).map { ($0 + $0 / 7) % texts.count }
    let together = try await ask(endpoint, task, order.map { texts[$0] })
    try expect(together == order.map { alone[$0] }, "the results of a batch differ from those of its inputs")
  }
  private static func expect(_ condition: Bool, _ message: String) throws {
    if !condition { throw StorageTrial.Violation(message) }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "1 a full batch has its results in order") { try await compare($0, $1, plain, count: 1024) },
    Check(name: "2 any text is one input") { try await compare($0, $1, unusual + plain, count: 12) },
    Check(name: "3 numbers are valid") { endpoint, task in
      var all: [[Double]] = []
      for text in plain { all += try await ask(endpoint, task, [text]).map(\.numbers) }
      try expect(
        Set(all.map(\.count)).count == 1 && (task == .prediction || all[0] != []), "the dimensions differ or are 0")
      try expect(
        all.joined().allSatisfy { task == .sentiment ? (0...1).contains($0) : $0.isFinite }, "a number is invalid")
    },
    Check(name: "4 calls may come from several tasks") { endpoint, task in
      try await withThrowingDiscardingTaskGroup { group in
        for shift in 0..<8 {
          group.addTask { try await compare(endpoint, task, plain.map { "\($0) \(shift)" }, count: 4) }
        }
      }
    },
    Check(name: "5 a cancelled call ends, and leaves the model usable") { endpoint, task in
      let call = Task { _ = try await ask(endpoint, task, [plain[0]]) }
      call.cancel()
      try expect(await withTimeout(milliseconds: 60_000) { await call.result } != nil, "the call has not ended")
      _ = try await ask(endpoint, task, [plain[0]])
    },
    Check(name: "6 another task is unsupported") { endpoint, task in
      do { _ = try await ask(endpoint, task, [plain[0]]) } catch let error as ModelError
        where error.code == .unsupported
      {
        return
      }
      try expect(false, "a task whose batch size is 0 has succeeded")
    },
  ]
}
