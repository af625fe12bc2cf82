#if S3
  import BorealisBackupSink
  import BorealisHTTPClient
  import BorealisSystem
  import Foundation

  /// Makes requests to a service other than S3, with or without an AWS signature.
  package final class ServiceClient: Sendable {
    private let environment: [String: String]
    private let timeout: Duration
    private let lease = Guarded<AWSLease?>(nil)

    package init(environment: [String: String], timeout: Duration) {
      (self.environment, self.timeout) = (environment, timeout)
    }
    /// The AWS Region that the environment or AWS's configuration files specify, if any.
    package var region: String? { AWSSettings(environment).region }
    /// Whether a URL names this machine.
    package static func isLoopback(_ url: String) -> Bool { HTTPOptions.isLoopback(url) }

    /// Sends a request, and returns the status and the JSON object of the response; blocks.
    ///
    /// The method is POST, or GET if `body` is nil.
    package func send(
      _ path: String, to endpoint: String, headers: [String: String], body: [UInt8]?, certificateAuthorities: String?
    ) throws(BackupSinkError) -> (status: Int, json: [String: Any]) {
      let chain = AWSCredentialChain(AWSSettings([:]), defaultRegion: "")
      let url = try chain.url(path, at: endpoint, of: "the key service")
      let options = HTTPOptions(
        silenceLimit: timeout, requestLimit: timeout, certificateAuthorities: certificateAuthorities,
        isDirect: HTTPOptions.isLoopback(url.text))
      let request = HTTPRequest(method: body == nil ? "GET" : "POST", url: url.text, headers: headers, body: body)
      let response = try chain.exchange(request, options, with: url.host)
      return (response.status, AWSCredentialChain.object(response.body))
    }

    /// Calls an operation of an AWS service that uses the JSON 1.1 protocol; blocks.
    package func call(
      _ target: String, of service: String, in region: String, body: [UInt8]
    ) throws(BackupSinkError) -> (status: Int, json: [String: Any]) {
      let settings = AWSSettings(environment)
      let chain = AWSCredentialChain(settings, defaultRegion: region)
      let endpoint = settings.endpoint(of: service, host: service, region: region)
      let headers = try signed(
        ["content-type": "application/x-amz-json-1.1", "x-amz-target": target],
        chain.url("/", at: endpoint, of: service),
        body, for: (service, region))
      return try send(
        "/", to: endpoint, headers: headers, body: body, certificateAuthorities: settings.certificateAuthorities)
    }
    /// Adds a signature to the headers of a POST request; blocks while it looks for credentials.
    private func signed(
      _ headers: [String: String], _ url: (text: String, host: String, path: String), _ body: [UInt8],
      for scope: (service: String, region: String)
    ) throws(BackupSinkError) -> [String: String] {
      let chain = AWSCredentialChain(AWSSettings(environment), defaultRegion: scope.region)
      let current = try lease.withLock { lease throws(BackupSinkError) in
        if let known = lease, !known.isDue, !known.hasChangedFiles { return known }
        let new = try chain.resolve()
        lease = new
        return new
      }
      return Signature(credentials: current.credentials, service: scope.service, region: scope.region, time: time(nil))
        .headers(
          method: "POST", path: url.path, query: "", headers: headers.merging(["host": url.host]) { $1 }, body: body)
    }

    /// Throws unless `endpoint` is an HTTP or HTTPS URL without credentials or a query.
    package static func check(endpoint: String, of service: String) throws(BackupSinkError) {
      _ = try AWSCredentialChain(AWSSettings([:]), defaultRegion: "").url("", at: endpoint, of: service)
    }
    /// Sends a POST request that follows no redirect and ends when its task is cancelled.
    ///
    /// Unless `scope` is nil, the request is signed for that AWS service and Region.
    package func post(
      _ path: String, to endpoint: String, headers: [String: String], body: [UInt8],
      for scope: (service: String, region: String)?
    ) async throws(BackupSinkError) -> (status: Int, body: [UInt8]) {
      let url = try AWSCredentialChain(AWSSettings([:]), defaultRegion: "").url(path, at: endpoint, of: "the service")
      guard let connection = HTTPClient(bodyBytesMax: 128 << 20) else {
        throw BackupSinkError(.unavailable, "", "could not initialize libcurl")
      }
      let outcome = await withTaskCancellationHandler {
        await onThread { [self] in
          Result { () throws(BackupSinkError) in
            let all = if let scope { try signed(headers, url, body, for: scope) } else { headers }
            let options = HTTPOptions(
              silenceLimit: timeout, requestLimit: timeout,
              certificateAuthorities: AWSSettings(environment).certificateAuthorities,
              isDirect: HTTPOptions.isLoopback(url.text))
            return connection.perform(HTTPRequest(method: "POST", url: url.text, headers: all, body: body), options)
          }
        }
      } onCancel: {
        connection.cancel()
      }
      switch try outcome.get() {
      case .success(let response): return (response.status, response.body)
      case .failure(let failure):
        throw BackupSinkError(
          failure.kind == .broken ? .unavailable : .denied, "", "could not reach \(url.host): \(failure.detail)")
      }
    }
  }
#endif
