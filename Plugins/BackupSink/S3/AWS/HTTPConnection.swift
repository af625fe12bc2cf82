#if S3
  import BorealisSystem
  import CBorealisS3
  import Foundation
  import Synchronization

  /// A request, ready to be sent.
  struct HTTPRequest: Sendable {
    let method: String
    let url: String
    let headers: [String: String]
    let body: [UInt8]?
  }

  /// A complete response, with header names in lowercase.
  package struct HTTPResponse: Sendable {
    var status = 0
    var headers: [String: String] = [:]
    var body: [UInt8] = []

    /// The server's time in seconds since 1970, or nil if the response has no valid `Date` header.
    var serverTime: Int? { headers["date"].map { Int(curl_getdate($0, nil)) }.flatMap { $0 > 0 ? $0 : nil } }
  }

  /// The timeouts, the trusted certificates and the proxy and address overrides of a request.
  struct HTTPOptions: Sendable {
    var silenceLimit: Duration
    var requestLimit: Duration
    /// The file of the only CA certificates that are trusted, or nil for those of the system.
    var certificateAuthorities: String?
    /// Whether a proxy that the environment names is bypassed.
    var isDirect = false
    /// The `ADDRESS:PORT` to connect to instead of the host of the URL.
    var connectingTo: String?

    /// Whether the host of a URL is the loopback.
    static func isLoopback(_ url: String) -> Bool {
      guard let host = URLComponents(string: url)?.host else { return false }
      var address = in_addr()
      return ["localhost", "::1", "[::1]"].contains(host)
        || host.hasPrefix("127.") && inet_pton(AF_INET, host, &address) == 1
    }
  }

  /// The reason why a request received no response.
  struct HTTPFailure: Error {
    enum Kind { case broken, untrusted, tooLarge, cancelled }
    let kind: Kind
    let detail: String
  }

  /// A connection that stays open between requests, and serves one at a time.
  final class HTTPConnection: @unchecked Sendable {
    // @unchecked: one thread at a time uses the handles, except in `curl_multi_wakeup`, which is thread-safe.
    private let multi: UnsafeMutableRawPointer
    private let easy: UnsafeMutableRawPointer
    private let isCancelled = Atomic(false)
    private var response = HTTPResponse()
    private let bodyBytesMax: Int

    private static let isReady = borealis_s3_begin() == CURLE_OK

    init?(bodyBytesMax: Int) {
      guard Self.isReady, let multi = curl_multi_init() else { return nil }
      guard let easy = curl_easy_init() else {
        curl_multi_cleanup(multi)
        return nil
      }
      (self.multi, self.easy, self.bodyBytesMax) = (multi, easy, bodyBytesMax)
    }

    deinit {
      curl_easy_cleanup(easy)
      curl_multi_cleanup(multi)
    }

    /// Whether it can serve another request.
    var isUsable: Bool { !isCancelled.load(ordering: .acquiring) }

    /// Cancels the request in progress and all later ones; any thread may call it.
    func cancel() {
      isCancelled.store(true, ordering: .releasing)
      curl_multi_wakeup(multi)
    }

    /// Sends a request and blocks until the response arrives.
    ///
    /// It blocks SIGPIPE on the calling thread and does not restore the signal mask, so the caller must use a temporary
    /// thread.
    func perform(_ request: HTTPRequest, _ options: HTTPOptions) -> Result<HTTPResponse, HTTPFailure> {
      // Writing to a connection that the server has closed raises SIGPIPE, which would terminate the process.
      var signals = sigset_t()
      sigemptyset(&signals)
      sigaddset(&signals, SIGPIPE)
      pthread_sigmask(SIG_BLOCK, &signals, nil)

      let headers = request.headers.reduce(nil) { curl_slist_append($0, "\($1.key): \($1.value)") }
      let connectTo = options.connectingTo.flatMap { curl_slist_append(nil, "::" + $0) }
      let message = UnsafeMutablePointer<CChar>.allocate(capacity: Int(CURL_ERROR_SIZE))
      message.initialize(to: 0)
      defer {
        curl_easy_reset(easy)
        curl_slist_free_all(headers)
        curl_slist_free_all(connectTo)
        message.deallocate()
        response = HTTPResponse()
      }
      configure(options)
      borealis_curl_text(easy, CURLOPT_URL, request.url)
      borealis_curl_text(easy, CURLOPT_CUSTOMREQUEST, request.method)
      if request.method == "HEAD" { borealis_curl_number(easy, CURLOPT_NOBODY, 1) }
      borealis_curl_pointer(easy, CURLOPT_HTTPHEADER, headers)
      borealis_curl_pointer(easy, CURLOPT_CONNECT_TO, connectTo)
      borealis_curl_pointer(easy, CURLOPT_ERRORBUFFER, message)
      let code = (request.body ?? []).withUnsafeBytes { body in
        if request.body != nil {
          // libcurl does not copy the body, so the transfer runs inside this closure. An empty body gets a dummy
          // pointer, because a null pointer would make libcurl read standard input.
          borealis_curl_pointer(easy, CURLOPT_POSTFIELDS, body.baseAddress ?? UnsafeRawPointer(message))
          borealis_curl_number(easy, CURLOPT_POSTFIELDSIZE, body.count)
        }
        return transfer()
      }
      guard let code else { return .failure(HTTPFailure(kind: .cancelled, detail: "the request was cancelled")) }
      response.status = borealis_curl_status(easy)
      if code == CURLE_OK { return .success(response) }
      let kind: HTTPFailure.Kind =
        switch code {
        case CURLE_PEER_FAILED_VERIFICATION, CURLE_SSL_CACERT_BADFILE: .untrusted
        case CURLE_WRITE_ERROR: .tooLarge
        default: .broken
        }
      return .failure(
        HTTPFailure(
          kind: kind, detail: String(cString: message[0] == 0 ? curl_easy_strerror(code) : UnsafePointer(message))))
    }

    private func configure(_ options: HTTPOptions) {
      func milliseconds(_ limit: Duration) -> Int { Int(min(max(limit / .milliseconds(1), 1), 2e9)) }
      borealis_curl_number(easy, CURLOPT_NOSIGNAL, 1)
      borealis_curl_number(easy, CURLOPT_HTTP_VERSION, Int(CURL_HTTP_VERSION_1_1))
      borealis_curl_number(easy, CURLOPT_TCP_KEEPALIVE, 1)
      borealis_curl_number(easy, CURLOPT_BUFFERSIZE, 256 << 10)
      borealis_curl_number(easy, CURLOPT_CONNECTTIMEOUT_MS, milliseconds(options.silenceLimit))
      borealis_curl_number(easy, CURLOPT_LOW_SPEED_LIMIT, 1)
      borealis_curl_number(easy, CURLOPT_LOW_SPEED_TIME, (milliseconds(options.silenceLimit) + 999) / 1000)
      borealis_curl_number(easy, CURLOPT_TIMEOUT_MS, milliseconds(options.requestLimit))
      borealis_curl_text(easy, CURLOPT_USERAGENT, "borealis")
      borealis_curl_close_on_exec(easy)
      if let path = options.certificateAuthorities {
        borealis_curl_text(easy, CURLOPT_CAINFO, path)
        // Without this, libcurl also trusts the directory of certificates that it was built with.
        borealis_curl_text(easy, CURLOPT_CAPATH, nil)
      }
      if options.isDirect { borealis_curl_text(easy, CURLOPT_NOPROXY, "*") }
      for option in [CURLOPT_WRITEDATA, CURLOPT_HEADERDATA] {
        borealis_curl_pointer(easy, option, Unmanaged.passUnretained(self).toOpaque())
      }
      borealis_curl_receiver(easy, CURLOPT_WRITEFUNCTION) { bytes, _, count, context in
        HTTPConnection.of(context)?.take(body: UnsafeRawBufferPointer(start: bytes, count: count)) ?? 0
      }
      borealis_curl_receiver(easy, CURLOPT_HEADERFUNCTION) { bytes, _, count, context in
        HTTPConnection.of(context)?.take(header: UnsafeRawBufferPointer(start: bytes, count: count)) ?? 0
      }
    }

    private static func of(_ context: UnsafeMutableRawPointer?) -> HTTPConnection? {
      context.map { Unmanaged.fromOpaque($0).takeUnretainedValue() }
    }

    /// Returns the number of bytes consumed; libcurl aborts the transfer if that is fewer than it passed.
    private func take(body bytes: UnsafeRawBufferPointer) -> Int {
      guard response.body.count + bytes.count <= bodyBytesMax else { return 0 }
      if response.body.isEmpty, let length = response.headers["content-length"].flatMap({ Int($0) }) {
        response.body.reserveCapacity(min(max(length, 0), bodyBytesMax))
      }
      response.body.append(contentsOf: bytes.assumingMemoryBound(to: UInt8.self))
      return bytes.count
    }

    private func take(header bytes: UnsafeRawBufferPointer) -> Int {
      let parts = String(decoding: bytes, as: UTF8.self).split(separator: ":", maxSplits: 1)
      if parts.count == 2, response.headers.count < 200 {
        response.headers[parts[0].lowercased()] = parts[1].trimmingCharacters(in: .whitespacesAndNewlines)
      }
      return bytes.count
    }

    /// Runs the transfer to completion, and returns nil if it was cancelled.
    private func transfer() -> CURLcode? {
      guard curl_multi_add_handle(multi, easy) == CURLM_OK else { return CURLE_FAILED_INIT }
      defer { curl_multi_remove_handle(multi, easy) }
      var count: Int32 = 0
      while isUsable {
        guard curl_multi_perform(multi, &count) == CURLM_OK else { return CURLE_FAILED_INIT }
        if count == 0 { return curl_multi_info_read(multi, &count)?.pointee.data.result ?? CURLE_FAILED_INIT }
        guard curl_multi_poll(multi, nil, 0, 500, nil) == CURLM_OK else { return CURLE_FAILED_INIT }
      }
      return nil
    }
  }
#endif
