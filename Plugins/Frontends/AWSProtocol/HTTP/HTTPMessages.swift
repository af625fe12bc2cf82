#if API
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
    /// False if a browser has sent the request for a page of another site.
    package var isSameOrigin: Bool {
      let host = header("host") ?? ""
      return head.headers["origin"].allSatisfy { $0 == "http://" + host || $0 == "https://" + host }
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
