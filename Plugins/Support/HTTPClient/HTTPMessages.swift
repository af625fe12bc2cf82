#if S3 || Etcd
  import BorealisSystem
  import CBorealisCurl
  import Foundation

  /// A request, ready to be sent.
  package struct HTTPRequest: Sendable {
    let method: String
    let url: String
    /// The headers, in which an empty value removes a header that libcurl would add.
    package let headers: [String: String]
    let body: [UInt8]?

    package init(method: String, url: String, headers: [String: String], body: [UInt8]?) {
      (self.method, self.url, self.headers, self.body) = (method, url, headers, body)
    }
  }

  /// A complete response, with header names in lowercase.
  package struct HTTPResponse: Sendable {
    package var status: Int = 0
    package var headers: [String: String] = [:]
    package var body: [UInt8] = []

    /// The server's time in seconds since 1970, or nil if the response has no valid `Date` header.
    package var serverTime: Int? { headers["date"].map { Int(curl_getdate($0, nil)) }.flatMap { $0 > 0 ? $0 : nil } }
  }

  /// The timeouts, the certificates and the proxy and address overrides of a request.
  package struct HTTPOptions: Sendable {
    /// The time to connect, or nil for libcurl's 300 s.
    package var connectLimit: Duration?
    /// The time for which a transfer may make no progress, or nil for no limit.
    let silenceLimit: Duration?
    /// The time of the whole request, or nil for no limit.
    let requestLimit: Duration?
    /// The file of the only CA certificates that are trusted, or nil for those of the system.
    let certificateAuthorities: String?
    /// Whether a proxy that the environment names is bypassed.
    package var isDirect: Bool
    /// The `ADDRESS:PORT` to connect to instead of the host of the URL.
    let connectingTo: String?
    // These two need a newer libcurl than the trait S3 requires.
    #if Etcd
      /// The credentials for mutual TLS, whose CAs are then the only trusted ones.
      package var identity: HTTPIdentity?
      /// Whether a request that has timed out returns without waiting for an unresponsive DNS server.
      package var abandonsLookups: Bool = false
    #endif

    /// Creates options in which `silenceLimit` is also the time to connect.
    package init(
      silenceLimit: Duration?, requestLimit: Duration?, certificateAuthorities: String? = nil, isDirect: Bool,
      connectingTo: String? = nil
    ) {
      (connectLimit, self.silenceLimit, self.requestLimit) = (silenceLimit, silenceLimit, requestLimit)
      (self.certificateAuthorities, self.isDirect, self.connectingTo) = (certificateAuthorities, isDirect, connectingTo)
    }

    /// Whether the host of a URL is the loopback.
    package static func isLoopback(_ url: String) -> Bool {
      guard let host = URLComponents(string: url)?.host else { return false }
      var address = in_addr()
      return ["localhost", "::1", "[::1]"].contains(host)
        || host.hasPrefix("127.") && inet_pton(AF_INET, host, &address) == 1
    }
  }

  /// A client's key and certificate, and the certificates of the CAs that it trusts, each as PEM.
  package struct HTTPIdentity: Equatable, Sendable {
    let key: String
    let certificate: String
    let authority: String

    package init(key: String, certificate: String, authority: String) {
      (self.key, self.certificate, self.authority) = (key, certificate, authority)
    }
  }

  /// The reason why a request received no response.
  package struct HTTPFailure: Error {
    package enum Kind: Sendable { case broken, untrusted, tooLarge, cancelled }
    package let kind: Kind
    package let detail: String
  }
#endif
