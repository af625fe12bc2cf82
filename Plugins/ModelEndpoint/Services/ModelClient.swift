#if S3
  import BorealisBackupSink
  import BorealisModelEndpoint
  import BorealisParsing
  import BorealisS3
  import Foundation

  /// Sends the HTTP requests of a model endpoint, and classifies their failures as transient or permanent.
  struct ModelClient: Sendable {
    private let url: String
    private let client: ServiceClient
    /// The AWS service for which requests are signed, and its Region, which defaults to that of the AWS settings.
    private let service: (name: String, region: String?)?

    init(_ url: String, service: (name: String, region: String?)? = nil, environment: [String: String] = [:]) {
      // This timeout is only an upper bound, because `InferenceModel` cancels each call at its configured timeout.
      (self.url, self.service, client) = (
        url, service, ServiceClient(environment: environment, timeout: .seconds(3600))
      )
    }

    /// Returns the body of a successful response; `secret` is removed from the message of an error.
    func post(_ path: String, _ body: Data, headers: [String: String], hiding secret: String? = nil)
      async throws(ModelError) -> Data
    {
      let response: (status: Int, body: [UInt8])
      let scope = try scope()
      do { response = try await client.post(path, to: url, headers: headers, body: Array(body), for: scope) } catch {
        throw ModelError(error.code == .unavailable ? .unavailable : .refused, error.detail)
      }
      guard response.status != 200 else { return Data(response.body) }
      var text = String(decoding: response.body.prefix(64 << 10), as: UTF8.self)
      if let secret, !secret.isEmpty { text = text.replacing(secret, with: "…") }
      let isTransient = response.status == 429 || response.status >= 500 || text.contains("ThrottlingException")
      let shown = String(text.prefix(300).map { $0.isASCII && $0 < " " || $0.isNewline ? " " : $0 })
      throw ModelError(
        isTransient ? .unavailable : .refused, "its server has answered HTTP \(response.status): \(shown)")
    }
    /// Sends JSON, and decodes the JSON of a successful response.
    func post<Reply: Decodable>(
      _ path: String, json: some Encodable, headers: [String: String], hiding secret: String? = nil
    ) async throws(ModelError) -> Reply {
      let body = try await post(path, Data(JSONText.encode(json).utf8), headers: headers, hiding: secret)
      guard let reply = try? JSONDecoder().decode(Reply.self, from: body) else {
        throw ModelError(.invalidReply, "its server has answered in another protocol; check the model's URL")
      }
      return reply
    }
    private func scope() throws(ModelError) -> (service: String, region: String)? {
      guard let service else { return nil }
      guard let region = service.region ?? client.region, !region.isEmpty,
        region.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") })
      else { throw ModelError(.refused, "its Region is unknown; specify one, or set AWS_REGION") }
      return (service.name, region)
    }
  }

  /// Returns results in the order of their indexes, which must be exactly those of `count` inputs.
  func ordered<T>(_ results: [(index: Int, value: T)], count: Int) throws(ModelError) -> [T] {
    let sorted = results.sorted { $0.index < $1.index }
    guard sorted.map(\.index).elementsEqual(0..<count) else {
      throw ModelError(.invalidReply, "the \(results.count) results do not belong to the \(count) inputs")
    }
    return sorted.map(\.value)
  }
#endif
