#if S3
  import BorealisBackupSink
  import BorealisSystem
  import Foundation

  /// Makes small, blocking requests to a service other than S3, with or without an AWS signature.
  package final class ServiceClient: Sendable {
    private let environment: [String: String]
    private let timeout: Duration
    private let lease = Guarded<AWSLease?>(nil)

    package init(environment: [String: String], timeout: Duration) {
      (self.environment, self.timeout) = (environment, timeout)
    }
    /// The Region in the AWS settings, if there is one.
    package var region: String? { AWSSettings(environment).region }
    /// Whether a URL names this machine.
    package static func isLoopback(_ url: String) -> Bool { HTTPOptions.isLoopback(url) }

    /// Sends a POST request with `body`, or a GET request without one, and returns the status and the JSON object.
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

    /// Calls an operation of an AWS service that uses the JSON 1.1 protocol.
    package func call(
      _ target: String, of service: String, in region: String, body: [UInt8]
    ) throws(BackupSinkError) -> (status: Int, json: [String: Any]) {
      let settings = AWSSettings(environment)
      let chain = AWSCredentialChain(settings, defaultRegion: region)
      let endpoint = settings.endpoint(of: service, host: service, region: region)
      let url = try chain.url("/", at: endpoint, of: service)
      let current = try lease.withLock { lease throws(BackupSinkError) in
        if let known = lease, !known.isDue, !known.hasChangedFiles { return known }
        let new = try chain.resolve()
        lease = new
        return new
      }
      let signature = Signature(credentials: current.credentials, service: service, region: region, time: time(nil))
      let headers = signature.headers(
        method: "POST", path: url.path, query: "",
        headers: ["host": url.host, "content-type": "application/x-amz-json-1.1", "x-amz-target": target], body: body)
      return try send(
        "/", to: endpoint, headers: headers, body: body, certificateAuthorities: settings.certificateAuthorities)
    }
  }
#endif
