#if S3
  import BorealisBackupSink
  import BorealisSystem
  import Synchronization

  /// Signs requests, sends them until they have an answer that counts, and turns refusals into the sink's errors.
  package final class S3Client: Sendable {
    /// A request before it is signed.
    package struct Request: Sendable {
      let method: String
      /// The key in the bucket, or nothing for the bucket itself.
      let key: String
      let body: [UInt8]?
      var query: [String: String] = [:]
      var range: Range<Int>?

      package init(_ method: String, key: String = "", body: [UInt8]? = nil) {
        (self.method, self.key, self.body) = (method, key, body)
      }
    }

    let address: BucketAddress
    private let options: S3BackupSink.Options
    private let credentials: Mutex<S3BackupSink.Credentials>
    private let idle = Mutex<[HTTPConnection]>([])
    private let turnstile: ConcurrencyLimiter

    package init(_ options: S3BackupSink.Options) throws(BackupSinkError) {
      address = try BucketAddress(options)
      self.options = options
      credentials = Mutex(options.credentials)
      turnstile = ConcurrencyLimiter(admitting: max(1, options.connections))
    }

    /// Sends a request, again after each failure that may pass, and gives what `interpret` makes of the answer.
    ///
    /// `interpret` is shown successes and refusals of a range. Where it throws `.unavailable`, that counts as such a
    /// failure, too.
    package func send<Value>(
      _ request: Request, for name: String, _ interpret: (HTTPResponse) throws(BackupSinkError) -> Value
    ) async throws(BackupSinkError) -> Value {
      var (attempt, pause) = (1, options.firstPause)
      var mayRenew = true
      while true {
        let keys = credentials.withLock { $0 }
        var wished = Duration.zero
        do throws(BackupSinkError) {
          let response = try await exchange(request, keys, for: name)
          wished = .seconds(response.headers["retry-after"].flatMap { UInt16($0) } ?? 0)
          if let refusal = refusal(in: response, to: request, keys, for: name) { throw refusal }
          return try interpret(response)
        } catch {
          if error.code == .denied, mayRenew, await renew(keys) {
            mayRenew = false
            continue
          }
          guard error.code == .unavailable, attempt < options.attempts, !Task.isCancelled else { throw error }
        }
        // By chance the pauses differ, so that those who were refused together do not come back together.
        let wait = min(max(pause * Double.random(in: 0.5...1), wished), .seconds(20))
        do { try await Task.sleep(for: wait) } catch { throw .cancelled(name) }
        (attempt, pause) = (attempt + 1, min(pause * 2, .seconds(20)))
      }
    }

    /// Whether there are other keys than those that were refused.
    private func renew(_ refused: S3BackupSink.Credentials) async -> Bool {
      guard let renew = options.renewCredentials, let keys = await onThread(renew) else { return false }
      guard keys != refused, keys.isWellFormed else { return false }
      credentials.withLock { $0 = keys }
      return true
    }

    private func exchange(
      _ request: Request, _ keys: S3BackupSink.Credentials, for name: String
    ) async throws(BackupSinkError) -> HTTPResponse {
      try await turnstile.pass(for: name) { () throws(BackupSinkError) in
        guard !Task.isCancelled else { throw .cancelled(name) }
        guard let connection = idle.withLock({ $0.popLast() }) ?? HTTPConnection(bodyBytesMax: BackupObject.sizeMax)
        else { throw BackupSinkError(.unavailable, name, "could not initialize libcurl") }
        let result = await withTaskCancellationHandler {
          // Signing hashes the whole body, which is work for that thread, too.
          await onThread { connection.perform(self.signed(request, keys), self.options) }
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

    private func signed(_ request: Request, _ keys: S3BackupSink.Credentials) -> HTTPRequest {
      let key = request.key.isEmpty ? "" : "/" + Signature.encode(request.key, keepingSlashes: true)
      let path = address.path.isEmpty && key.isEmpty ? "/" : address.path + key
      let pairs = request.query.sorted { $0.key < $1.key }.map { "\($0.key)=\(Signature.encode($0.value))" }
      let query = pairs.joined(separator: "&")
      var headers = ["host": address.host]
      headers["range"] = request.range.map { "bytes=\($0.lowerBound)-\($0.upperBound - 1)" }
      if let body = request.body {
        headers["content-type"] = "application/octet-stream"
        headers["content-md5"] = Signature.contentMD5(body)
      }
      headers = Signature(credentials: keys, region: options.region, time: time(nil))
        .headers(method: request.method, path: path, query: query, headers: headers, body: request.body ?? [])
      let url = "\(address.scheme)://\(address.host)\(path)\(query.isEmpty ? "" : "?" + query)"
      return HTTPRequest(method: request.method, url: url, headers: headers, body: request.body)
    }

    /// The error that an answer stands for; nil where it is for the caller to read.
    private func refusal(
      in response: HTTPResponse, to request: Request, _ keys: S3BackupSink.Credentials, for name: String
    ) -> BackupSinkError? {
      let isSuccess = [200, 201, 204, 206].contains(response.status)
      if request.method == "GET", isSuccess || response.status == 416 && request.range != nil { return nil }
      // Some stores send the status 200 early, and their failure after it.
      let error = XMLText(response.body[...]).all("Error").first
      if isSuccess, error == nil { return nil }
      let word = error?["Code"] ?? ""
      // The rest of the answer repeats the request, with its session token.
      let said = keys.hidden(in: [word, error?["Message"] ?? ""].filter { !$0.isEmpty }.joined(separator: ": "))
      var detail = "\(address.url) returned HTTP \(response.status)" + (said.isEmpty ? "" : " \(said.prefix(300))")
      if let region = response.headers["x-amz-bucket-region"] ?? error?["Region"], region != options.region {
        detail += "; the bucket is in region \(keys.hidden(in: region).prefix(40)), so set AWS_REGION to that region"
      } else if word == "NoSuchBucket" {
        detail += "; create the bucket '\(options.bucket)' first"
      } else if word == "SignatureDoesNotMatch" || word == "InvalidAccessKeyId" {
        detail += "; check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the credentials of the profile"
      }
      let line = String(detail.map { $0.isNewline || $0 < " " ? " " : $0 })
      return BackupSinkError(Self.code(status: response.status, word), name, line)
    }

    private static func code(status: Int, _ word: String) -> BackupSinkError.Code {
      let passing = [
        "SlowDown", "InternalError", "RequestTimeout", "OperationAborted", "IncompleteBody", "BadDigest",
        "XAmzContentSHA256Mismatch",
      ]
      // Only the store's own word counts: the 404 of a proxy or of a wrong endpoint says nothing of the object.
      if word == "NoSuchKey" { return .notFound }
      if status == 507 || word.hasSuffix("QuotaExceeded") || word.hasSuffix("StorageFull") { return .full }
      if passing.contains(word) || [200, 408, 429].contains(status) || status >= 500 && status != 501 {
        return .unavailable
      }
      return ["KeyTooLongError", "EntityTooLarge"].contains(word) || status == 413 ? .invalid : .denied
    }
  }
#endif
