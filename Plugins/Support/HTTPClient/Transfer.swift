#if S3 || Etcd
  import CBorealisCurl
  import Foundation

  /// The libcurl handle of one slot of an `HTTPClient`, and the state of its current request.
  final class Transfer {
    let easy: UnsafeMutableRawPointer
    /// The result of the request, once it has ended.
    private(set) var result: Result<HTTPResponse, HTTPFailure>?
    private let bodyBytesMax: Int
    private let message: UnsafeMutablePointer<CChar>
    private var isStarted: Bool = false
    private var response: HTTPResponse = HTTPResponse()
    private var headers: UnsafeMutablePointer<curl_slist>?
    private var connectTo: UnsafeMutablePointer<curl_slist>?

    init?(bodyBytesMax: Int) {
      guard let easy = curl_easy_init() else { return nil }
      (self.easy, self.bodyBytesMax, message) = (easy, bodyBytesMax, .allocate(capacity: Int(CURL_ERROR_SIZE)))
    }

    deinit {
      curl_easy_cleanup(easy)
      message.deallocate()
    }

    /// Adds a request to `multi`, or ends it at once if libcurl refuses one of its options.
    ///
    /// The option `fields` says whether libcurl copies `body`, which are the bytes of the request's body.
    func start(
      _ request: HTTPRequest, _ options: HTTPOptions, body: UnsafeRawBufferPointer, as fields: CURLoption,
      in multi: UnsafeMutableRawPointer
    ) {
      (isStarted, message[0]) = (true, 0)
      headers = request.headers.reduce(nil) { curl_slist_append($0, "\($1.key): \($1.value)") }
      connectTo = options.connectingTo.flatMap { curl_slist_append(nil, "::" + $0) }
      var codes: [CURLcode] = configure() + limit(by: options) + secure(by: options)
      codes += [
        borealis_curl_text(easy, CURLOPT_URL, request.url),
        borealis_curl_text(easy, CURLOPT_CUSTOMREQUEST, request.method),
        borealis_curl_pointer(easy, CURLOPT_HTTPHEADER, headers),
        borealis_curl_pointer(easy, CURLOPT_CONNECT_TO, connectTo),
      ]
      // An empty proxy makes libcurl ignore environment variables such as `https_proxy`.
      if options.isDirect { codes.append(borealis_curl_text(easy, CURLOPT_PROXY, "")) }
      if request.method == "HEAD" { codes.append(borealis_curl_number(easy, CURLOPT_NOBODY, 1)) }
      if request.body != nil {
        // An empty body gets a dummy pointer, because a null pointer would make libcurl read standard input.
        codes.append(borealis_curl_number(easy, CURLOPT_POSTFIELDSIZE, body.count))
        codes.append(borealis_curl_pointer(easy, fields, body.baseAddress ?? UnsafeRawPointer(message)))
      }
      if let refusal = codes.first(where: { $0 != CURLE_OK }) { return end(with: refusal) }
      if curl_multi_add_handle(multi, easy) != CURLM_OK { end(with: CURLE_FAILED_INIT) }
    }

    /// Sets the result of the request, if one is in progress.
    func end(with code: CURLcode) {
      guard isStarted, result == nil else { return }
      response.status = borealis_curl_status(easy)
      guard code != CURLE_OK else { return result = .success(response) }
      let kind: HTTPFailure.Kind =
        switch code {
        case CURLE_PEER_FAILED_VERIFICATION, CURLE_SSL_CACERT_BADFILE: .untrusted
        case CURLE_WRITE_ERROR: .tooLarge
        default: .broken
        }
      let detail: String = String(cString: message[0] == 0 ? curl_easy_strerror(code) : UnsafePointer(message))
      result = .failure(HTTPFailure(kind: kind, detail: detail))
    }

    /// Forgets the request and its options; the connection of a completed request stays open in `multi`.
    func reset(in multi: UnsafeMutableRawPointer) {
      guard isStarted else { return }
      curl_multi_remove_handle(multi, easy)
      curl_easy_reset(easy)
      curl_slist_free_all(headers)
      curl_slist_free_all(connectTo)
      (isStarted, result, response, headers, connectTo) = (false, nil, HTTPResponse(), nil, nil)
    }

    private func configure() -> [CURLcode] {
      let context: UnsafeMutableRawPointer = Unmanaged.passUnretained(self).toOpaque()
      return [
        borealis_curl_number(easy, CURLOPT_NOSIGNAL, 1),
        borealis_curl_number(easy, CURLOPT_HTTP_VERSION, Int(CURL_HTTP_VERSION_1_1)),
        borealis_curl_number(easy, CURLOPT_TCP_KEEPALIVE, 1),
        borealis_curl_number(easy, CURLOPT_BUFFERSIZE, 256 << 10),
        borealis_curl_text(easy, CURLOPT_USERAGENT, "borealis"),
        borealis_curl_close_on_exec(easy),
        borealis_curl_pointer(easy, CURLOPT_ERRORBUFFER, message),
        borealis_curl_pointer(easy, CURLOPT_WRITEDATA, context),
        borealis_curl_pointer(easy, CURLOPT_HEADERDATA, context),
        borealis_curl_receiver(easy, CURLOPT_WRITEFUNCTION) { bytes, _, count, context in
          Transfer.of(context)?.take(body: UnsafeRawBufferPointer(start: bytes, count: count)) ?? 0
        },
        borealis_curl_receiver(easy, CURLOPT_HEADERFUNCTION) { bytes, _, count, context in
          Transfer.of(context)?.take(header: UnsafeRawBufferPointer(start: bytes, count: count)) ?? 0
        },
      ]
    }

    private func limit(by options: HTTPOptions) -> [CURLcode] {
      // For libcurl, zero means that there is no limit.
      func milliseconds(_ limit: Duration?) -> Int { limit.map { Int(min(max($0 / .milliseconds(1), 1), 2e9)) } ?? 0 }
      var codes: [CURLcode] = [
        borealis_curl_number(easy, CURLOPT_CONNECTTIMEOUT_MS, milliseconds(options.connectLimit)),
        borealis_curl_number(easy, CURLOPT_TIMEOUT_MS, milliseconds(options.requestLimit)),
        borealis_curl_number(easy, CURLOPT_LOW_SPEED_LIMIT, options.silenceLimit == nil ? 0 : 1),
      ]
      codes.append(
        borealis_curl_number(easy, CURLOPT_LOW_SPEED_TIME, (milliseconds(options.silenceLimit) + 999) / 1000))
      #if Etcd
        if options.abandonsLookups { codes.append(borealis_curl_number(easy, CURLOPT_QUICK_EXIT, 1)) }
      #endif
      return codes
    }

    private func secure(by options: HTTPOptions) -> [CURLcode] {
      // The results are ignored, because a libcurl that does not support one of these options does not load CAs from
      // that location either.
      func distrustSystem() {
        for option in [CURLOPT_CAINFO, CURLOPT_CAPATH] { borealis_curl_text(easy, option, nil) }
      }
      #if Etcd
        if let identity = options.identity {
          func set(_ option: CURLoption, _ text: String) -> CURLcode {
            var bytes: [UInt8] = Array(text.utf8)
            return bytes.withUnsafeMutableBytes {
              var blob: curl_blob = curl_blob(data: $0.baseAddress, len: $0.count, flags: UInt32(CURL_BLOB_COPY))
              return borealis_curl_pointer(easy, option, &blob)
            }
          }
          distrustSystem()
          return [
            set(CURLOPT_SSLKEY_BLOB, identity.key), set(CURLOPT_SSLCERT_BLOB, identity.certificate),
            set(CURLOPT_CAINFO_BLOB, identity.authority),
          ]
        }
      #endif
      guard let path = options.certificateAuthorities else { return [] }
      distrustSystem()
      return [borealis_curl_text(easy, CURLOPT_CAINFO, path)]
    }

    private static func of(_ context: UnsafeMutableRawPointer?) -> Transfer? {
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
  }
#endif
