#if S3
  public import BorealisModelEndpoint
  public import Foundation

  /// Sentiment analysis by Amazon Comprehend, or by a compatible service.
  ///
  /// Credentials and the AWS Region are found as the AWS CLI finds them. The credentials need the permission
  /// `comprehend:BatchDetectSentiment`.
  public struct ComprehendModel: ModelEndpoint {
    private struct Request: Encodable {
      private enum CodingKeys: String, CodingKey { case texts = "TextList", language = "LanguageCode" }
      let texts: [String]
      let language: String
    }
    private struct Item: Decodable {
      private enum CodingKeys: String, CodingKey {
        case index = "Index", label = "Sentiment", scores = "SentimentScore", message = "ErrorMessage"
      }
      let index: Int
      let label: String?
      let scores: [String: Double]?
      let message: String?
    }
    private struct Reply: Decodable {
      private enum CodingKeys: String, CodingKey { case results = "ResultList", errors = "ErrorList" }
      let results: [Item]
      let errors: [Item]?
    }
    private let client: ModelClient

    /// Uses the service at a URL such as `https://comprehend.eu-west-1.amazonaws.com`.
    public init(
      _ url: String, region: String? = nil, environment: [String: String] = ProcessInfo.processInfo.environment
    ) {
      client = ModelClient(url, service: ("comprehend", region), environment: environment)
    }

    /// Returns 25 for sentiments, which is the limit of the service, and 0 for the other tasks.
    public func batchSize(for task: ModelTask) -> Int { task == .sentiment ? 25 : 0 }
    /// Calls `BatchDetectSentiment`.
    public func sentiment(of texts: [String], language: String) async throws(ModelError) -> [ModelSentiment] {
      let headers = [
        "content-type": "application/x-amz-json-1.1", "x-amz-target": "Comprehend_20171127.BatchDetectSentiment",
      ]
      let reply: Reply = try await client.post("/", json: Request(texts: texts, language: language), headers: headers)
      if let failed = reply.errors?.first {
        throw ModelError(.refused, "it has refused a text: \((failed.message ?? "").prefix(300))")
      }
      let results = reply.results.compactMap { item -> (index: Int, value: ModelSentiment)? in
        guard let label = item.label, let score = item.scores?.first(where: { $0.key.uppercased() == label }) else {
          return nil
        }
        return (item.index, ModelSentiment(label, confidence: score.value))
      }
      return try ordered(results, count: texts.count)
    }
  }

  extension ModelEndpoint where Self == ComprehendModel {
    /// The sentiment analysis of Comprehend.
    public static func comprehend(_ url: String, region: String? = nil) -> ComprehendModel {
      ComprehendModel(url, region: region)
    }
  }
#endif
