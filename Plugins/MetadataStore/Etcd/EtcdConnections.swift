#if Etcd
  import CBorealisEtcd
  import Foundation

  /// A connection to each etcd member, which is opened when it is needed and then kept open.
  ///
  /// The object serves one call of `EtcdStore` at a time. A member is identified by its index in `access.addresses`.
  final class EtcdConnections: @unchecked Sendable {
    // The class is `@unchecked Sendable` because `EtcdStore` gives it to only one thread at a time.
    typealias Outcome = (member: Int, result: Result<EtcdAnswer, EtcdFailure>)

    let access: EtcdAccess
    private let multi: UnsafeMutableRawPointer
    private let transfers: [Transfer]

    /// Whether a request may take until the deadline of `nextOutcome`, which a slow but working member needs.
    ///
    /// Otherwise, it fails after 300 ms without a connection or 700 ms in all, so that another member can be tried.
    var usesFullTimeout = false
    /// Whether libcurl was initialized.
    ///
    /// Initializing libcurl also initializes OpenSSL. This property is evaluated early, in `EtcdStore.init`, because
    /// only the call that first initializes OpenSSL can disable OpenSSL's cleanup at process exit. That cleanup would
    /// free state that other threads still use.
    static let isReady = borealis_etcd_begin() == CURLE_OK

    init?(_ access: EtcdAccess) {
      guard Self.isReady else { return nil }
      transfers = access.addresses.compactMap { Transfer(to: $0, access.credentials) }
      guard transfers.count == access.addresses.count, let multi = curl_multi_init() else { return nil }
      (self.access, self.multi) = (access, multi)
    }

    deinit { curl_multi_cleanup(multi) }

    /// Starts a request to a member, which must have no request in progress.
    func send(_ request: EtcdRequest, to member: Int) {
      transfers[member].prepare(request, usesFullTimeout: usesFullTimeout)
      curl_multi_add_handle(multi, transfers[member].easy)
    }

    /// Runs all requests until one completes, or returns nil at the deadline `end`.
    func nextOutcome(before end: ContinuousClock.Instant) -> Outcome? {
      var count: Int32 = 0
      while true {
        curl_multi_perform(multi, &count)
        if let message = curl_multi_info_read(multi, &count)?.pointee,
          let member = transfers.firstIndex(where: { $0.easy == message.easy_handle })
        {
          let result = transfers[member].result(message.data.result)
          curl_multi_remove_handle(multi, message.easy_handle)
          return (member, result)
        }
        let left = ContinuousClock.now.duration(to: end) / .milliseconds(1)
        guard left > 0 else { return nil }
        curl_multi_poll(multi, nil, 0, Int32(left.rounded(.up)), nil)
      }
    }

    /// What a member has sent in response to its latest request, which can be incomplete if that request has failed.
    func lastBody(from member: Int) -> Data { transfers[member].body }

    /// Cancels the requests in progress; libcurl closes their connections.
    func abandon() {
      for transfer in transfers { curl_multi_remove_handle(multi, transfer.easy) }
    }
  }

  /// The libcurl handle for one member, and the body of the response to the current request.
  private final class Transfer {
    private static let (connectMilliseconds, tryMilliseconds) = (300, 700)
    /// The maximum size of a response, which is twice the Base64 size of etcd's largest value (1.5 MiB by default).
    private static let answerBytesMax = 4 << 20

    let easy: UnsafeMutableRawPointer
    private let address: String
    // Without the empty `Expect`, libcurl waits for "100 Continue" before it sends a large body.
    private let headers = curl_slist_append(curl_slist_append(nil, "Content-Type: application/json"), "Expect:")
    private let message = UnsafeMutablePointer<CChar>.allocate(capacity: Int(CURL_ERROR_SIZE))
    private(set) var body = Data()

    init?(to address: String, _ credentials: EtcdAccess.Credentials?) {
      guard let easy = curl_easy_init() else { return nil }
      (self.easy, self.address) = (easy, address)
      guard (configure() + (credentials.map(identify) ?? [])).allSatisfy({ $0 == CURLE_OK }) else { return nil }
    }

    deinit {
      curl_easy_cleanup(easy)
      curl_slist_free_all(headers)
      message.deallocate()
    }

    private func configure() -> [CURLcode] {
      [
        borealis_etcd_number(easy, CURLOPT_NOSIGNAL, 1),
        // libcurl would otherwise keep waiting for an unresponsive DNS server after the request has timed out.
        borealis_etcd_number(easy, CURLOPT_QUICK_EXIT, 1),
        borealis_etcd_number(easy, CURLOPT_HTTP_VERSION, Int(CURL_HTTP_VERSION_1_1)),
        borealis_etcd_number(easy, CURLOPT_TCP_KEEPALIVE, 1),
        borealis_etcd_number(easy, CURLOPT_FOLLOWLOCATION, 0),
        // An empty proxy makes libcurl ignore environment variables such as `https_proxy`.
        borealis_etcd_text(easy, CURLOPT_PROXY, ""),
        borealis_etcd_text(easy, CURLOPT_USERAGENT, "borealis"),
        borealis_etcd_close_on_exec(easy),
        borealis_etcd_pointer(easy, CURLOPT_HTTPHEADER, headers),
        borealis_etcd_pointer(easy, CURLOPT_ERRORBUFFER, message),
        borealis_etcd_pointer(easy, CURLOPT_WRITEDATA, Unmanaged.passUnretained(self).toOpaque()),
        borealis_etcd_receiver(easy) { bytes, _, count, context in
          guard let context else { return 0 }
          let transfer = Unmanaged<Transfer>.fromOpaque(context).takeUnretainedValue()
          return transfer.take(UnsafeRawBufferPointer(start: bytes, count: count))
        },
      ]
    }

    private func identify(with credentials: EtcdAccess.Credentials) -> [CURLcode] {
      func set(_ option: CURLoption, _ text: String) -> CURLcode {
        borealis_etcd_bytes(easy, option, Array(text.utf8), text.utf8.count)
      }
      // Clear the default CA locations, so that only the bundle's CAs are trusted. The results are ignored, because a
      // libcurl that does not support one of these options does not load CAs from that location either.
      for option in [CURLOPT_CAINFO, CURLOPT_CAPATH] { borealis_etcd_text(easy, option, nil) }
      return [
        set(CURLOPT_SSLKEY_BLOB, credentials.key), set(CURLOPT_SSLCERT_BLOB, credentials.certificate),
        set(CURLOPT_CAINFO_BLOB, credentials.authority),
      ]
    }

    /// Returns the number of bytes consumed; libcurl aborts the transfer if that is fewer than it passed.
    private func take(_ bytes: UnsafeRawBufferPointer) -> Int {
      guard body.count + bytes.count <= Self.answerBytesMax else { return 0 }
      body.append(bytes.assumingMemoryBound(to: UInt8.self))
      return bytes.count
    }

    func prepare(_ request: EtcdRequest, usesFullTimeout: Bool) {
      (body, message[0]) = (Data(), 0)
      borealis_etcd_number(easy, CURLOPT_CONNECTTIMEOUT_MS, usesFullTimeout ? 0 : Self.connectMilliseconds)
      borealis_etcd_number(easy, CURLOPT_TIMEOUT_MS, usesFullTimeout ? 0 : Self.tryMilliseconds)
      borealis_etcd_text(easy, CURLOPT_URL, address + request.path)
      borealis_etcd_text(easy, CURLOPT_COPYPOSTFIELDS, request.body)
    }

    func result(_ code: CURLcode) -> Result<EtcdAnswer, EtcdFailure> {
      if code == CURLE_OK { return EtcdAnswer.of(status: borealis_etcd_status(easy), body: body) }
      if code == CURLE_WRITE_ERROR {
        return .failure(EtcdFailure(reason: "the response is larger than \(Self.answerBytesMax >> 20) MiB"))
      }
      return .failure(
        EtcdFailure(reason: String(cString: message[0] == 0 ? curl_easy_strerror(code) : UnsafePointer(message))))
    }
  }
#endif
