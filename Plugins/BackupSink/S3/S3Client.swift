#if S3
  import BorealisBackupSink
  import BorealisCrypto
  import BorealisHTTPClient
  import BorealisSystem
  import Synchronization

  /// Signs and sends S3 requests, retries transient failures, and converts error responses to sink errors.
  package final class S3Client: Sendable {
    /// A request before it is signed.
    package struct Request: Sendable {
      let method: String
      /// The object key, or an empty string for a request on the bucket itself.
      let key: String
      let body: [UInt8]?
      var query: [String: String] = [:]
      package var headers: [String: String] = [:]
      var range: Range<Int>?

      package init(_ method: String, key: String = "", body: [UInt8]? = nil) {
        (self.method, self.key, self.body) = (method, key, body)
      }
    }

    let address: BucketAddress
    private let options: S3BackupSink.Options
    private let credentials: AWSCredentialCache
    /// The seconds by which the store's clock is ahead of ours, as of the last request rejected for clock skew.
    private let clockOffset = Atomic(0)
    private let idle = Mutex<[HTTPClient]>([])
    private let limiter: ConcurrencyLimiter

    package init(_ options: S3BackupSink.Options) throws(BackupSinkError) {
      address = try BucketAddress(options)
      self.options = options
      if let renewal = options.renewal {
        credentials = AWSCredentialCache(renewal.lease, renewedFrom: renewal.source)
      } else {
        credentials = AWSCredentialCache(options.credentials, replacedBy: options.renewCredentials)
      }
      limiter = ConcurrencyLimiter(admitting: max(1, options.connections))
    }

    /// Whether requests are signed with a time that differs from the local clock by more than a minute.
    var correctsClock: Bool { abs(clockOffset.load(ordering: .relaxed)) > 60 }

    /// Sends a request, retries it after transient failures, and returns what `interpret` makes of the response.
    ///
    /// `interpret` receives successful responses, and also the statuses 416 (range outside the object) and, for a HEAD
    /// request, 404. If it throws `.unavailable`, the request is retried too.
    package func send<Value>(
      _ request: Request, for name: String, _ interpret: (HTTPResponse) throws(BackupSinkError) -> Value
    ) async throws(BackupSinkError) -> Value {
      var (attempt, pause) = (1, options.firstPause)
      var corrections = 0
      while true {
        var retryAfter = Duration.zero
        do throws(BackupSinkError) {
          let keys = try await credentials.current()
          let response = try await exchange(request, keys, for: name)
          retryAfter = .seconds(response.headers["retry-after"].flatMap { UInt16($0) } ?? 0)
          guard let refusal = S3Refusal(response, to: request) else { return try interpret(response) }
          // Two corrections are allowed, because the signing time and the credentials may both be wrong.
          guard corrections < 2, try await correct(refusal, keys) else {
            throw refusal.error(for: name, at: address, options, keys)
          }
          corrections += 1
          continue
        } catch {
          guard error.code == .unavailable, attempt < options.attempts, !Task.isCancelled else { throw error }
        }
        // Jitter keeps clients that were refused together from retrying at the same time.
        let wait = min(max(pause * Double.random(in: 0.5...1), retryAfter), .seconds(20))
        do { try await Task.sleep(for: wait) } catch { throw .cancelled(name) }
        (attempt, pause) = (attempt + 1, min(pause * 2, .seconds(20)))
      }
    }

    /// Corrects the signing time or renews the credentials, and returns whether the request should be sent again now.
    private func correct(_ refusal: S3Refusal, _ keys: AWSCredentials) async throws(BackupSinkError) -> Bool {
      if refusal.isClockSkew {
        guard let serverTime = refusal.response.serverTime else { return false }
        clockOffset.store(serverTime - time(nil), ordering: .relaxed)
        return true
      }
      if refusal.isExpiredToken { return try await credentials.replace(keys, isExpired: true) }
      guard refusal.code == .denied else { return false }
      // If the renewal fails, the caller reports the store's original denial.
      return (try? await credentials.replace(keys, isExpired: false)) ?? false
    }

    private func exchange(
      _ request: Request, _ keys: AWSCredentials, for name: String
    ) async throws(BackupSinkError) -> HTTPResponse {
      try await limiter.pass(for: name) { () throws(BackupSinkError) in
        guard !Task.isCancelled else { throw .cancelled(name) }
        guard let connection = idle.withLock({ $0.popLast() }) ?? HTTPClient(bodyBytesMax: BackupObject.sizeMax)
        else { throw BackupSinkError(.unavailable, name, "could not initialize libcurl") }
        let result = await withTaskCancellationHandler {
          // The transfer blocks, and signing hashes the whole body, so both run outside the cooperative thread pool.
          await onThread { connection.perform(self.signed(request, keys), self.options.http) }
        } onCancel: {
          connection.cancel()
        }
        if connection.isUsable { idle.withLock { $0.append(connection) } }
        return try result.mapError { failure in
          let detail = "\(address.url): \(keys.hidden(in: failure.detail))"
          return switch failure.kind {
          case .cancelled: BackupSinkError.cancelled(name)
          case .broken: BackupSinkError(.unavailable, name, detail)
          case .untrusted:
            BackupSinkError(.denied, name, detail + "; set AWS_CA_BUNDLE to a file of trusted CA certificates")
          case .tooLarge:
            BackupSinkError(.damaged, name, "\(address.url) returned a response that exceeds the maximum object size")
          }
        }.get()
      }
    }

    private func signed(_ request: Request, _ keys: AWSCredentials) -> HTTPRequest {
      let key = request.key.isEmpty ? "" : "/" + RequestSigning.escaped(request.key.utf8, keeping: "/")
      let path = address.path.isEmpty && key.isEmpty ? "/" : address.path + key
      let query = RequestSigning.query(request.query)
      var headers = request.headers
      headers["host"] = address.host
      headers["range"] = request.range.map { "bytes=\($0.lowerBound)-\($0.upperBound - 1)" }
      if let body = request.body {
        headers["content-type"] = "application/octet-stream"
        headers["content-md5"] = Signature.contentMD5(body)
      }
      let now = time(nil) + clockOffset.load(ordering: .relaxed)
      headers = Signature(credentials: keys, service: "s3", region: options.region, time: now)
        .headers(method: request.method, path: path, query: query, headers: headers, body: request.body ?? [])
      let url = "\(address.scheme)://\(address.host)\(path)\(query.isEmpty ? "" : "?" + query)"
      return HTTPRequest(method: request.method, url: url, headers: headers, body: request.body)
    }
  }
#endif
