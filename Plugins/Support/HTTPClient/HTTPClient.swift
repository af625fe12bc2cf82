#if S3 || Etcd
  import BorealisSystem
  import CBorealisCurl
  import Synchronization

  /// An HTTP/1.1 client that keeps its connections open between requests, and follows no redirect.
  ///
  /// It has a fixed number of *slots*, each of which runs one request at a time. One thread at a time may use the
  /// client, except that any thread may call `cancel`.
  package final class HTTPClient: @unchecked Sendable {
    // @unchecked: one thread at a time uses the handles, except in `curl_multi_wakeup`, which is thread-safe.
    package typealias Outcome = (slot: Int, result: Result<HTTPResponse, HTTPFailure>)

    private let multi: UnsafeMutableRawPointer
    private let transfers: [Transfer]
    private let isCancelled: Atomic<Bool> = Atomic(false)

    /// Whether libcurl was initialized.
    ///
    /// Initializing libcurl also initializes OpenSSL, and only the call that first does so can disable OpenSSL's
    /// cleanup at process exit, which would free state that other threads still use. Evaluate this property early.
    package static let isReady: Bool = borealis_curl_begin() == CURLE_OK

    /// Creates a client without connecting, or returns nil if libcurl cannot be initialized.
    package init?(slots: Int = 1, bodyBytesMax: Int) {
      guard Self.isReady else { return nil }
      transfers = (0..<slots).compactMap { _ in Transfer(bodyBytesMax: bodyBytesMax) }
      guard transfers.count == slots, let multi = curl_multi_init() else { return nil }
      self.multi = multi
    }

    deinit {
      abandon()
      curl_multi_cleanup(multi)
    }

    /// Whether it can serve another request.
    package var isUsable: Bool { !isCancelled.load(ordering: .acquiring) }

    /// Cancels the requests in progress and all later ones.
    package func cancel() {
      isCancelled.store(true, ordering: .releasing)
      curl_multi_wakeup(multi)
    }

    /// Sends a request and blocks until the response arrives; no other request may be in progress.
    ///
    /// It blocks SIGPIPE on the calling thread and does not restore the signal mask, so the caller must use a temporary
    /// thread.
    package func perform(_ request: HTTPRequest, _ options: HTTPOptions) -> Result<HTTPResponse, HTTPFailure> {
      // Before libcurl 7.87, writing to a connection that the server has closed can raise SIGPIPE, which would
      // terminate the process.
      var signals = sigset_t()
      sigemptyset(&signals)
      sigaddset(&signals, SIGPIPE)
      pthread_sigmask(SIG_BLOCK, &signals, nil)
      defer { abandon() }
      // A body can be large, so it is not copied, and the transfer runs inside this closure.
      return (request.body ?? []).withUnsafeBytes { body in
        transfers[0].start(request, options, body: body, as: CURLOPT_POSTFIELDS, in: multi)
        return nextOutcome(before: nil)?.result
          ?? .failure(HTTPFailure(kind: .cancelled, detail: "the request was cancelled"))
      }
    }

    /// Starts a request in a slot that has none in progress.
    package func send(_ request: HTTPRequest, _ options: HTTPOptions, in slot: Int) {
      (request.body ?? []).withUnsafeBytes {
        transfers[slot].start(request, options, body: $0, as: CURLOPT_COPYPOSTFIELDS, in: multi)
      }
    }

    /// Runs all requests until one completes, or returns nil at the deadline `end` or after `cancel`; blocks.
    package func nextOutcome(before end: ContinuousClock.Instant?) -> Outcome? {
      var count: Int32 = 0
      while isUsable {
        if curl_multi_perform(multi, &count) != CURLM_OK { failAll() }
        while let message = curl_multi_info_read(multi, &count)?.pointee {
          transfers.first { $0.easy == message.easy_handle }?.end(with: message.data.result)
        }
        for (slot, transfer) in transfers.enumerated() {
          guard let result = transfer.result else { continue }
          transfer.reset(in: multi)
          return (slot, result)
        }
        let left: Double = end.map { ContinuousClock.now.duration(to: $0) / .milliseconds(1) } ?? 500
        guard left > 0 else { return nil }
        if curl_multi_poll(multi, nil, 0, Int32(min(left, 500).rounded(.up)), nil) != CURLM_OK { failAll() }
      }
      return nil
    }
    private func failAll() {
      for transfer in transfers { transfer.end(with: CURLE_FAILED_INIT) }
    }

    /// Ends the requests in progress; libcurl closes their connections.
    package func abandon() {
      for transfer in transfers { transfer.reset(in: multi) }
    }
  }
#endif
