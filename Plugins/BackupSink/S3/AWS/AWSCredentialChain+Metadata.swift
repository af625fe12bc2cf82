#if S3
  import BorealisBackupSink
  import BorealisHTTPClient
  import BorealisSystem
  import Foundation

  extension AWSSettings {
    /// The URL of the container's credentials (ECS and EKS Pod Identity), or nil if none is configured.
    package func containerURL() throws(BackupSinkError) -> String? {
      if let path = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        return "http://169.254.170.2" + (path.hasPrefix("/") ? "" : "/") + path
      }
      guard let url = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") else { return nil }
      let agents = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23", "[fd00:ec2::23]"]
      guard let parts = URLComponents(string: url), parts.user == nil,
        parts.scheme == "https"
          || parts.scheme == "http" && (HTTPOptions.isLoopback(url) || agents.contains(parts.host ?? ""))
      else {
        throw .credentials(
          "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https, the loopback, or the address of the ECS or EKS agent")
      }
      return url
    }

    /// The endpoint of the EC2 instance metadata service, or nil if its use is disabled.
    package var metadataEndpoint: String? {
      guard variable("AWS_EC2_METADATA_DISABLED")?.lowercased() != "true" else { return nil }
      if let url = setting("AWS_EC2_METADATA_SERVICE_ENDPOINT", "ec2_metadata_service_endpoint") { return url }
      let mode = setting("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "ec2_metadata_service_endpoint_mode")
      return mode?.lowercased() == "ipv6" ? "http://[fd00:ec2::254]" : "http://169.254.169.254"
    }
  }

  // Obtains the credentials of the IAM role of a container or an EC2 instance. The issuing services are local, so a
  // proxy is never used.
  extension AWSCredentialChain {
    func fromContainer() throws(BackupSinkError) -> AWSLease? {
      guard let url = try settings.containerURL() else { return nil }
      var secret = settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN")
      if let file = settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") { secret = try token(in: file) }
      let request = HTTPRequest(
        method: "GET", url: url, headers: secret.map { ["authorization": $0] } ?? [:], body: nil)
      var options = options(for: url)
      options.isDirect = true
      let service = "the container's credential service"
      let response = try exchange(request, options, with: service)
      return try lease(in: try body(of: response, from: service, hiding: [secret]), from: service)
    }

    /// Returns the credentials of the instance's role through IMDSv2, or nil if the service is disabled.
    func fromInstance() throws(BackupSinkError) -> AWSLease? {
      guard let endpoint = settings.metadataEndpoint else { return nil }
      // `settings` may hold variables that the caller supplied in place of the process environment. If the process
      // environment disables the service, that still applies, except to an endpoint on the loopback interface.
      let isDisabled = ProcessInfo.processInfo.environment["AWS_EC2_METADATA_DISABLED"]?.lowercased() == "true"
      guard !isDisabled || HTTPOptions.isLoopback(endpoint) else { return nil }
      let service = "the instance metadata service"
      func number(_ variable: String, _ key: String) -> Int {
        min(max(settings.setting(variable, key).flatMap { Int($0) } ?? 1, 1), 600)
      }
      let timeout = Duration.seconds(number("AWS_METADATA_SERVICE_TIMEOUT", "metadata_service_timeout"))
      let attempts = number("AWS_METADATA_SERVICE_NUM_ATTEMPTS", "metadata_service_num_attempts")
      let options = HTTPOptions(silenceLimit: timeout, requestLimit: timeout * 2, isDirect: true)
      func ask(_ method: String, _ path: String, _ headers: [String: String]) throws(BackupSinkError) -> [UInt8] {
        let request = HTTPRequest(
          method: method, url: try url(path, at: endpoint, of: service).text, headers: headers,
          body: method == "PUT" ? [] : nil)
        var attempt = 1
        while true {
          do throws(BackupSinkError) {
            return try body(of: try exchange(request, options, with: service), from: service)
          } catch {
            guard error.isRetryable, attempt < attempts else { throw error }
            attempt += 1
          }
        }
      }
      func firstLine(_ bytes: [UInt8]) -> String {
        String(String(decoding: bytes, as: UTF8.self).prefix { !$0.isNewline })
      }
      let token = try ask("PUT", "/latest/api/token", ["x-aws-ec2-metadata-token-ttl-seconds": "300"])
      let (folder, headers) = (
        "/latest/meta-data/iam/security-credentials/", ["x-aws-ec2-metadata-token": firstLine(token)]
      )
      let role = firstLine(try ask("GET", folder, headers))
      // These characters can be part of a role's name, and the service expects them unencoded.
      let allowed = CharacterSet.alphanumerics.union(CharacterSet(charactersIn: "+=,.@_-"))
      let name = role.addingPercentEncoding(withAllowedCharacters: allowed) ?? ""
      return try lease(in: try ask("GET", folder + name, headers), from: service)
    }

    private func lease(in body: [UInt8], from service: String) throws(BackupSinkError) -> AWSLease {
      let keys = Self.object(body)
      return try AWSLease(
        accessKey: keys["AccessKeyId"], secretKey: keys["SecretAccessKey"], token: keys["Token"],
        expiry: keys["Expiration"], from: service)
    }
  }
#endif
