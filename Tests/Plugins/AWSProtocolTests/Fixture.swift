#if API
  import Foundation
  import NIOHTTP1
  import Testing

  @testable import BorealisAWSProtocol

  /// A request that botocore has serialized and signed; see Fixtures/make.py.
  struct Fixture: Decodable {
    /// The time of all signatures, 2026-01-31T12:00:00Z.
    static let time = 1_769_860_800.0
    static let names = ["cluster", "identity", "metric-query", "metric-json", "metric-cbor", "secret", "statement"]

    let method: String
    let uri: String
    let headers: [String: String]
    let body: Data

    static func request(_ name: String) throws -> HTTPRequest {
      let file = try #require(Bundle.module.url(forResource: "Fixtures/requests", withExtension: "json"))
      let fixture = try #require(try JSONDecoder().decode([String: Fixture].self, from: Data(contentsOf: file))[name])
      let headers = HTTPHeaders(fixture.headers.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
      let method = HTTPMethod(rawValue: fixture.method)
      let head = HTTPRequestHead(version: .http1_1, method: method, uri: fixture.uri, headers: headers)
      return HTTPRequest(head: head, body: Array(fixture.body))
    }

    static func dispatcher(_ operations: AWSOperation..., report: @escaping @Sendable (String) -> Void = { _ in })
      -> AWSDispatcher
    {
      AWSDispatcher(
        operations: operations, secret: { $0 == "EXAMPLEKEY" ? "example-secret" : nil }, translate: { _ in nil },
        report: report)
    }
  }

  extension HTTPResponse {
    var text: String { String(decoding: body, as: UTF8.self) }
  }
#endif
