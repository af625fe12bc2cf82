/// A machine learning model that SQL can call, as Aurora calls SageMaker and Comprehend.
///
/// Use `InferenceModel` to give an implementation the name by which SQL calls it, and test the implementation with
/// `ModelEndpointConformance`. An implementation needs only the methods for the `ModelTask` values that it supports.
/// The cluster divides the rows into batches, retries calls that throw `.unavailable`, and enforces the timeout.
///
/// ## Contract
///
/// The conformance suite cites these numbers.
///
/// 1. A call returns one result for each input, in the order of the inputs. It accepts 1 to `batchSize` inputs.
/// 2. Inputs are arbitrary text, including quotes, commas and line breaks, and never affect the results of others.
/// 3. All embeddings have the same number of dimensions, which is at least 1, and their values are finite. A confidence
///    is from 0 to 1.
/// 4. Calls may be concurrent, and must not block their threads.
/// 5. A call ends promptly when its Swift task is cancelled.
/// 6. The method for a `ModelTask` whose `batchSize` is 0 throws `.unsupported`.
public protocol ModelEndpoint: Sendable {
  /// Returns the maximum number of inputs per call, or 0 if the model cannot perform the task.
  func batchSize(for task: ModelTask) -> Int
  /// Returns a vector for each text.
  func embed(_ texts: [String]) async throws(ModelError) -> [[Float]]
  /// Returns a prediction for each row of features.
  func predict(_ rows: [[String]]) async throws(ModelError) -> [String]
  /// Returns the sentiment of each text in a language such as `en`.
  func sentiment(of texts: [String], language: String) async throws(ModelError) -> [ModelSentiment]
}

extension ModelEndpoint {
  /// Throws `.unsupported`.
  public func embed(_ texts: [String]) async throws(ModelError) -> [[Float]] { throw .unsupported(.embedding) }
  /// Throws `.unsupported`.
  public func predict(_ rows: [[String]]) async throws(ModelError) -> [String] { throw .unsupported(.prediction) }
  /// Throws `.unsupported`.
  public func sentiment(of texts: [String], language: String) async throws(ModelError) -> [ModelSentiment] {
    throw .unsupported(.sentiment)
  }
}

/// What a model can be asked for.
public enum ModelTask: String, CaseIterable, Sendable {
  /// A vector for a text.
  case embedding
  /// A value for a row of features, or the answer to a prompt.
  case prediction
  /// Whether a text is positive or negative.
  case sentiment
}

/// The sentiment of a text.
public struct ModelSentiment: Hashable, Sendable {
  /// `POSITIVE`, `NEGATIVE`, `NEUTRAL` or `MIXED`.
  public let label: String
  /// The model's confidence in the label, from 0 to 1.
  public let confidence: Double

  /// Creates a sentiment.
  public init(_ label: String, confidence: Double) { (self.label, self.confidence) = (label, confidence) }
}

/// The failure of a call of a model.
public struct ModelError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// The endpoint cannot be reached or is overloaded; the same call may succeed later.
    case unavailable
    /// The endpoint has refused the credentials or an input.
    case refused
    /// The reply is not what the contract requires.
    case invalidReply
    /// There is no such model, or it cannot perform the task.
    case unsupported
    /// The endpoint has not replied within the timeout.
    case timedOut
    /// The statement was cancelled.
    case cancelled
  }
  /// The kind of failure.
  public let code: Code
  /// The cause and the remedy, which never contain an API key.
  public let description: String

  /// Creates an error.
  public init(_ code: Code, _ description: String) { (self.code, self.description) = (code, description) }
  package static func unsupported(_ task: ModelTask) -> ModelError {
    ModelError(.unsupported, "it returns no \(task.rawValue)s; use another model")
  }
}
