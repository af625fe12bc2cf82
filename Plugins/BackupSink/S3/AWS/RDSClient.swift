#if S3
  import BorealisBackupSink
  import BorealisHTTPClient
  import BorealisSystem
  import Foundation

  /// Calls the RDS API of a Borealis service with the settings of the AWS tools; all calls block.
  ///
  /// Unlike those tools, it has no default endpoint, and asks no host for credentials.
  package struct RDSClient {
    /// Why the client cannot be created, or why a call has failed.
    package struct Failure: Error, CustomStringConvertible {
      /// The error code of the service's answer, or nil if there was none.
      package let code: String?
      package let description: String
    }

    private let chain: AWSCredentialChain
    private let credentials: AWSCredentials
    private let url: (text: String, host: String, path: String)

    /// Reads the settings; the arguments take precedence over the environment, as the options of the AWS CLI do.
    package init(profile: String?, region: String?, endpoint: String?) throws(Failure) {
      var environment: [String: String] = ProcessInfo.processInfo.environment
      if let profile {
        environment["AWS_PROFILE"] = profile
        for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] { environment[name] = nil }
      }
      if let region { environment["AWS_REGION"] = region }
      let settings: AWSSettings = AWSSettings(environment)
      chain = AWSCredentialChain(settings, defaultRegion: "")
      do { credentials = try chain.localKeys() } catch { throw Failure(code: nil, description: error.detail) }
      guard let endpoint = endpoint ?? settings.configuredEndpoint(of: "rds") else {
        throw Failure(
          code: nil,
          description: "the service's endpoint is not known; set AWS_ENDPOINT_URL, put endpoint_url into the profile, "
            + "or specify --endpoint-url")
      }
      guard settings.region != nil else {
        throw Failure(
          code: nil,
          description: "the Region is not known; set AWS_REGION, put region into the profile, or specify --region")
      }
      do { url = try chain.url("/", at: endpoint, of: "the service") } catch {
        throw Failure(code: nil, description: error.detail)
      }
    }

    /// Calls an operation, whose parameters are named as in the query protocol, and returns its answer.
    @discardableResult
    package func call(_ action: String, _ parameters: [String: String]) throws(Failure) -> ParsedXML {
      let all: [String: String] = parameters.merging(["Action": action, "Version": "2014-10-31"]) { $1 }
      let form: String = all.sorted(by: <).map { "\($0.key)=\(Self.encoded($0.value))" }.joined(separator: "&")
      let body: [UInt8] = Array(form.utf8)
      let signature: Signature = Signature(
        credentials: credentials, service: "rds", region: chain.region, time: time(nil))
      let headers: [String: String] = signature.headers(
        method: "POST", path: url.path, query: "",
        headers: ["content-type": "application/x-www-form-urlencoded", "host": url.host], body: body)
      let response: HTTPResponse
      do {
        response = try chain.exchange(
          HTTPRequest(method: "POST", url: url.text, headers: headers, body: body), chain.options(for: url.text),
          with: url.host)
      } catch {
        let advice: String = error.code == .denied ? "; name the service's CA certificate in AWS_CA_BUNDLE" : ""
        throw Failure(code: nil, description: error.detail + advice)
      }
      let answer: ParsedXML = ParsedXML(response.body)
      if response.status == 200, !answer.all(action + "Response").isEmpty { return answer }
      guard let code = answer["Code"] else {
        throw Failure(code: nil, description: "\(url.host) returned HTTP \(response.status), but no answer of RDS")
      }
      throw Failure(code: code, description: "\(action) failed with \(code): \(answer["Message"] ?? "")".asOneLine)
    }

    /// Percent-encodes everything but the unreserved characters of a URI.
    package static func encoded(_ text: String) -> String {
      let unreserved: String = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"
      return text.addingPercentEncoding(withAllowedCharacters: CharacterSet(charactersIn: unreserved)) ?? ""
    }
  }
#endif
