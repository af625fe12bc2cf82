#if S3
  public import BorealisModelEndpoint

  /// A model behind an OpenAI-compatible API, such as those of llama.cpp, Ollama and vLLM.
  ///
  /// It returns embeddings in batches, and predictions as chat completions with one request for each row.
  public struct OpenAIModel: ModelEndpoint {
    private struct Message: Codable {
      var role: String? = "user"
      let content: String
    }
    private let client: ModelClient
    private let model: String
    private let key: String?
    private let size: Int

    /// Uses the server at a base URL such as `http://127.0.0.1:11434/v1`, with a bearer token if there is a `key`.
    public init(_ url: String, model: String, key: String? = nil, batchSize: Int = 256) {
      (client, self.model, self.key, size) = (ModelClient(url), model, key, batchSize)
    }

    /// Returns the batch size for embeddings, 1 for predictions, and 0 for sentiments, which are not supported.
    public func batchSize(for task: ModelTask) -> Int { task == .embedding ? size : task == .prediction ? 1 : 0 }
    /// Posts to `/embeddings`.
    ///
    /// An empty text is sent as one space, because OpenAI's API refuses a whole batch that contains an empty text.
    public func embed(_ texts: [String]) async throws(ModelError) -> [[Float]] {
      struct Request: Encodable {
        let model: String
        let input: [String]
      }
      struct Reply: Decodable {
        struct Item: Decodable {
          let index: Int
          let embedding: [Float]
        }
        let data: [Item]
      }
      let reply: Reply = try await post(
        "/embeddings", Request(model: model, input: texts.map { $0.isEmpty ? " " : $0 }))
      return try ordered(reply.data.map { ($0.index, $0.embedding) }, count: texts.count)
    }
    /// Posts each row to `/chat/completions`, with one line for each of its values.
    public func predict(_ rows: [[String]]) async throws(ModelError) -> [String] {
      struct Request: Encodable {
        let model: String
        let messages: [Message]
      }
      struct Reply: Decodable {
        struct Choice: Decodable { let message: Message }
        let choices: [Choice]
      }
      var answers: [String] = []
      for row in rows {
        let request = Request(model: model, messages: [Message(content: row.joined(separator: "\n"))])
        answers += (try await post("/chat/completions", request) as Reply).choices.prefix(1).map(\.message.content)
      }
      return answers
    }

    private func post<Reply: Decodable>(_ path: String, _ request: some Encodable) async throws(ModelError) -> Reply {
      guard key?.utf8.allSatisfy({ (33...126).contains($0) }) != false else {
        throw ModelError(.refused, "its key contains a space or a special character")
      }
      var headers = ["content-type": "application/json"]
      headers["authorization"] = key.map { "Bearer " + $0 }
      return try await client.post(path, json: request, headers: headers, hiding: key)
    }
  }

  extension ModelEndpoint where Self == OpenAIModel {
    /// A model behind an OpenAI-compatible API.
    public static func openAI(_ url: String, model: String, key: String? = nil, batchSize: Int = 256) -> OpenAIModel {
      OpenAIModel(url, model: model, key: key, batchSize: batchSize)
    }
  }
#else
  /// A placeholder for the type that the package trait `ModelServices` enables.
  @available(*, unavailable, message: "add traits: [\"ModelServices\"] to the .package line of borealis")
  public enum OpenAIModel {}
#endif
