import BorealisSystem

/// A model that SQL can call by its name, such as `ml_embed('search', text)`.
///
///     ClusterConfiguration("shop") {
///       InferenceModel("search", .openAI("http://127.0.0.1:8080/v1", model: "all-MiniLM-L6-v2"))
///     }
///
/// SQL refers to the model only by name, and cannot read its URL or API key. The engine must be SQLite or PostgreSQL.
public struct InferenceModel: Sendable {
  /// The maximum bytes of text in one request, and therefore in one input.
  package static let requestBytesMax = 1 << 20

  /// The name in SQL: 1 to 56 ASCII letters, digits, `_`, `-`, `.` and `:`.
  public let name: String
  private let endpoint: any ModelEndpoint
  private let timeout: Duration
  /// Whether SQLite clients that authenticate with an application's bundle may call the model.
  package let allowsApplications: Bool

  /// Describes a model.
  ///
  /// - Parameters:
  ///   - name: The name in SQL.
  ///   - endpoint: The server or other implementation that computes the model's results.
  ///   - timeout: The maximum time for one request with a batch of inputs, including retries, from 1 ms to 1 hour.
  ///   - allowsApplications: Whether SQLite clients that authenticate with an application's bundle may call the model.
  ///     On PostgreSQL, `GRANT` controls access instead.
  public init(
    _ name: String, _ endpoint: any ModelEndpoint, timeout: Duration = .seconds(30), allowsApplications: Bool = false
  ) {
    (self.name, self.endpoint, self.timeout, self.allowsApplications) = (name, endpoint, timeout, allowsApplications)
  }

  package var problem: (reason: String, remedy: String)? {
    guard (1...56).contains(name.utf8.count),
      name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber) || "_-.:".contains($0) })
    else { return ("has an invalid name", "use 1 to 56 ASCII letters, digits, '_', '-', '.' and ':'") }
    guard (.milliseconds(1) ... .seconds(3600)).contains(timeout) else {
      return ("has a timeout of \(timeout)", "specify 1 ms to 1 hour")
    }
    return ModelTask.allCases.contains { batchSize(for: $0) > 0 }
      ? nil : ("has no task", "use a batch size of 1 or more")
  }
  package func batchSize(for task: ModelTask) -> Int { endpoint.batchSize(for: task) }

  /// Returns the result for each row, with one request for each batch; blocks.
  ///
  /// - Parameter isCancelled: Polled every 20 ms on the calling thread.
  package func call(_ task: ModelTask, language: String, rows: [[String]], isCancelled: () -> Bool) throws(ModelError)
    -> [ModelOutput]
  {
    var (outputs, size) = ([ModelOutput](), batchSize(for: task))
    do throws(ModelError) {
      guard size > 0 else { throw .unsupported(task) }
      while outputs.count < rows.count {
        var bytes = 0
        let batch = rows[outputs.count...].prefix(size).prefix { row in
          bytes = row.reduce(bytes) { $0 + $1.utf8.count }
          return bytes <= Self.requestBytesMax
        }
        guard !batch.isEmpty else { throw ModelError(.refused, "an input has more than 1 MiB; split the text") }
        outputs += try wait(isCancelled) { () async throws(ModelError) in
          try await retrying(task, language, Array(batch))
        }
      }
    } catch { throw ModelError(error.code, "the model '\(name)' has failed: \(error)") }
    return outputs
  }
  /// Runs `body` as a task; at the timeout or when the statement is cancelled, throws without waiting for it to end.
  private func wait(_ isCancelled: () -> Bool, _ body: @escaping @Sendable () async throws(ModelError) -> [ModelOutput])
    throws(ModelError) -> [ModelOutput]
  {
    let (outcome, done) = (Guarded<Result<[ModelOutput], ModelError>?>(nil), ThreadSignal())
    let (deadline, cancelled) = (ContinuousClock.now + timeout, ModelError(.cancelled, "the statement was cancelled"))
    guard !isCancelled() else { throw cancelled }
    let task = Task {
      let result: Result<[ModelOutput], ModelError>
      do throws(ModelError) { result = .success(try await body()) } catch { result = .failure(error) }
      outcome.withLock { $0 = result }
      done.raise()
    }
    defer { task.cancel() }
    while true {
      _ = done.wait(milliseconds: 20)
      if let result = outcome.withLock({ $0 }) { return try result.get() }
      guard !isCancelled() else { throw cancelled }
      guard .now < deadline else {
        throw ModelError(.timedOut, "it has not replied within \(timeout); check its server, or raise its timeout")
      }
    }
  }
  private func retrying(_ task: ModelTask, _ language: String, _ rows: [[String]]) async throws(ModelError)
    -> [ModelOutput]
  {
    for delay in [100, 400, 1600] {
      do { return try await request(task, language, rows) } catch {
        guard error.code == .unavailable, (try? await Task.sleep(for: .milliseconds(delay))) != nil else { throw error }
      }
    }
    return try await request(task, language, rows)
  }
  private func request(_ task: ModelTask, _ language: String, _ rows: [[String]]) async throws(ModelError)
    -> [ModelOutput]
  {
    let texts = rows.map { $0.first ?? "" }
    let outputs: [ModelOutput] =
      switch task {
      case .embedding: try await endpoint.embed(texts).map { .embedding($0) }
      case .prediction: try await endpoint.predict(rows).map { .prediction($0) }
      case .sentiment: try await endpoint.sentiment(of: texts, language: language).map { .sentiment($0) }
      }
    guard outputs.count == rows.count else {
      throw ModelError(.invalidReply, "it has returned \(outputs.count) results for \(rows.count) inputs")
    }
    for case .embedding(let vector) in outputs where vector.isEmpty || !vector.allSatisfy(\.isFinite) {
      throw ModelError(.invalidReply, "it has returned an embedding that is empty or not finite")
    }
    return outputs
  }
}

/// The result for one input.
package enum ModelOutput: Sendable {
  case embedding([Float])
  case prediction(String)
  case sentiment(ModelSentiment)

  /// The 32-bit floats of an embedding in little-endian order, or the text of a prediction or a label in UTF-8.
  package var bytes: [UInt8] {
    switch self {
    case .embedding(let vector): vector.map(\.bitPattern.littleEndian).withUnsafeBytes { Array($0) }
    case .prediction(let text): Array(text.utf8)
    case .sentiment(let sentiment): Array(sentiment.label.utf8)
    }
  }
}

extension [InferenceModel] {
  /// Returns the model named `name`, or throws `.unsupported` with the names that exist.
  package func named(_ name: String) throws(ModelError) -> InferenceModel {
    if let model = first(where: { $0.name == name }) { return model }
    let known = map(\.name).sorted().joined(separator: ", ")
    throw ModelError(.unsupported, "there is no model '\(name.prefix(64))'; the configured models are: \(known)")
  }
}
