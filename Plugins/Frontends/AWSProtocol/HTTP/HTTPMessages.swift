#if API
  import Foundation
  import NIOHTTP1

  /// A request with its complete body.
  package struct HTTPRequest: Sendable {
    var head: HTTPRequestHead
    package internal(set) var body: [UInt8] = []
    /// The IP address of the client.
    var client = "an unknown address"

    package var path: String { String(Substring(head.uri.utf8.prefix { $0 != UInt8(ascii: "?") })) }
    /// The query string without the question mark.
    var query: String { String(Substring(head.uri.utf8.drop { $0 != UInt8(ascii: "?") }.dropFirst())) }
    /// Whether the method is `GET` or `HEAD`.
    package var isRead: Bool { head.method == .GET || head.method == .HEAD }
    /// False if a browser has sent the request on behalf of a page of another site.
    package var isSameOrigin: Bool {
      let host = header("host") ?? ""
      return head.headers["origin"].allSatisfy { ["http://\(host)", "https://\(host)"].contains($0) }
    }

    package func header(_ name: String) -> String? { head.headers.first(name: name) }
  }

  /// A response with its complete body.
  package struct HTTPResponse: Sendable {
    let status: Int
    var headers: HTTPHeaders
    let body: [UInt8]
  }

  extension HTTPResponse {
    /// Creates a response that must not be cached.
    package init(_ status: Int, type: String, body: [UInt8]) {
      let headers: HTTPHeaders = [
        "Content-Type": type, "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff",
      ]
      self.init(status: status, headers: headers, body: body)
    }
    package mutating func add(headers more: KeyValuePairs<String, String>) {
      for (name, value) in more { headers.add(name: name, value: value) }
    }
  }
#endif

#if API
  /// A request or a response that is forwarded to another process.
  package struct ForwardedHTTP: Codable, Sendable {
    /// The method, the URI and the client's address for a request, or only the status code for a response.
    private var line: [String]
    private let headers: [[String]]
    private let body: Data
    /// Whether the forwarding process has already verified and used up the web console's one-time login link in this
    /// request.
    package var hasRedeemedLink = false
    /// Whether the request comes from the service of another Region, and so must not be forwarded again; nil for no.
    package var isFromPeer: Bool?

    package init(_ request: HTTPRequest) {
      line = [request.head.method.rawValue, request.head.uri, request.client]
      headers = request.head.headers.map { [$0.name, $0.value] }
      body = Data(request.body)
    }
    package init(_ response: HTTPResponse) {
      line = ["\(response.status)"]
      headers = response.headers.map { [$0.name, $0.value] }
      body = Data(response.body)
    }

    private var httpHeaders: HTTPHeaders { HTTPHeaders(headers.map { ($0.first ?? "", $0.last ?? "") }) }
    package var request: HTTPRequest? {
      guard line.count == 3 else { return nil }
      let head = HTTPRequestHead(
        version: .http1_1, method: HTTPMethod(rawValue: line[0]), uri: line[1], headers: httpHeaders)
      return HTTPRequest(head: head, body: Array(body), client: line[2])
    }
    package var response: HTTPResponse {
      HTTPResponse(status: line.first.flatMap { Int($0) } ?? 500, headers: httpHeaders, body: Array(body))
    }
  }
#endif
