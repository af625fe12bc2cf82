#if API
  import NIOHTTP1

  /// A request with its complete body.
  struct HTTPRequest: Sendable {
    var head: HTTPRequestHead
    var body: [UInt8] = []

    var path: String { String(Substring(head.uri.utf8.prefix { $0 != UInt8(ascii: "?") })) }
    /// The query string without the question mark.
    var query: String { String(Substring(head.uri.utf8.drop { $0 != UInt8(ascii: "?") }.dropFirst())) }
  }

  /// A response with its complete body.
  struct HTTPResponse: Sendable {
    let status: Int
    var headers: HTTPHeaders
    let body: [UInt8]
  }
#endif
