/// A model that is a Swift closure, which receives the inputs of a batch.
public struct ClosureModel: ModelEndpoint {
  fileprivate let task: ModelTask
  fileprivate let size: Int
  fileprivate var embedding: (@Sendable ([String]) async throws -> [[Float]])?
  fileprivate var prediction: (@Sendable ([[String]]) async throws -> [String])?
  fileprivate var sentiment: (@Sendable ([String], String) async throws -> [ModelSentiment])?

  /// Returns the batch size for the closure's task, and 0 for the others.
  public func batchSize(for task: ModelTask) -> Int { task == self.task ? size : 0 }
  /// Calls the closure of `embedding(batchSize:_:)`.
  public func embed(_ texts: [String]) async throws(ModelError) -> [[Float]] {
    try await call(.embedding) { try await embedding?(texts) }
  }
  /// Calls the closure of `prediction(batchSize:_:)`.
  public func predict(_ rows: [[String]]) async throws(ModelError) -> [String] {
    try await call(.prediction) { try await prediction?(rows) }
  }
  /// Calls the closure of `sentiment(batchSize:_:)`.
  public func sentiment(of texts: [String], language: String) async throws(ModelError) -> [ModelSentiment] {
    try await call(.sentiment) { try await sentiment?(texts, language) }
  }
  private func call<T>(_ task: ModelTask, _ body: () async throws -> T?) async throws(ModelError) -> T {
    let result: T?
    do { result = try await body() } catch { throw error as? ModelError ?? ModelError(.refused, "\(error)") }
    guard let result else { throw .unsupported(task) }
    return result
  }
}

extension ModelEndpoint where Self == ClosureModel {
  /// A model that returns a vector for each text.
  public static func embedding(
    batchSize: Int = 256, _ body: @escaping @Sendable (_ texts: [String]) async throws -> [[Float]]
  ) -> ClosureModel {
    ClosureModel(task: .embedding, size: batchSize, embedding: body)
  }
  /// A model that returns a prediction for each row of features.
  public static func prediction(
    batchSize: Int = 256, _ body: @escaping @Sendable (_ rows: [[String]]) async throws -> [String]
  ) -> ClosureModel {
    ClosureModel(task: .prediction, size: batchSize, prediction: body)
  }
  /// A model that returns the sentiment of each text.
  public static func sentiment(
    batchSize: Int = 256,
    _ body: @escaping @Sendable (_ texts: [String], _ language: String) async throws -> [ModelSentiment]
  ) -> ClosureModel {
    ClosureModel(task: .sentiment, size: batchSize, sentiment: body)
  }
}
