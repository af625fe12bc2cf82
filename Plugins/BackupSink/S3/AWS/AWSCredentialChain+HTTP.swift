#if S3
  import BorealisBackupSink
  import BorealisHTTPClient
  import BorealisSystem
  import Foundation

  // Requests to the services that issue credentials.
  extension AWSCredentialChain {
    /// The options for a service on the internet.
    func options(for url: String) -> HTTPOptions {
      HTTPOptions(
        silenceLimit: .seconds(30), requestLimit: .seconds(60), certificateAuthorities: settings.certificateAuthorities,
        isDirect: HTTPOptions.isLoopback(url))
    }

    /// The URL of a path at a service, with the host and the path in the form in which they are signed.
    func url(_ path: String, at endpoint: String, of service: String) throws(BackupSinkError) -> (
      text: String, host: String, path: String
    ) {
      guard let parts = URLComponents(string: endpoint), let scheme = parts.scheme?.lowercased(),
        scheme == "http" || scheme == "https", let name = parts.encodedHost, !name.isEmpty, parts.user == nil,
        parts.query == nil, parts.fragment == nil
      else { throw .credentials("the endpoint of \(service) is invalid; use https://HOST[:PORT], without credentials") }
      let host = name + (parts.port.map { ":\($0)" } ?? "")
      let whole = parts.percentEncodedPath.split(separator: "/").map { "/\($0)" }.joined() + path
      return ("\(scheme)://\(host)\(whole)", host, whole)
    }

    /// Sends a request, and returns the response whatever its HTTP status is.
    func exchange(_ request: HTTPRequest, _ options: HTTPOptions, with service: String) throws(BackupSinkError)
      -> HTTPResponse
    {
      guard request.headers.values.allSatisfy({ $0.utf8.allSatisfy { (32...126).contains($0) } }) else {
        throw .credentials("a token for \(service) contains a line break or a special character")
      }
      let outcome = Guarded<Result<HTTPResponse, HTTPFailure>?>(nil)
      // `HTTPClient.perform` leaves SIGPIPE blocked on its thread, so it runs on a temporary one.
      WorkerThread {
        let result = HTTPClient(bodyBytesMax: 1 << 20)?.perform(request, options)
        outcome.withLock { $0 = result }
      }.join()
      switch outcome.withLock({ $0 }) {
      case .success(let response)?: return response
      case .failure(let failure)?:
        let code: BackupSinkError.Code = failure.kind == .untrusted ? .denied : .unavailable
        throw BackupSinkError(code, "", "could not reach \(service): \(failure.detail)")
      case nil: throw BackupSinkError(.unavailable, "", "could not initialize libcurl")
      }
    }

    /// Returns the body of a successful response, and otherwise throws an error that contains none of the `secrets`.
    func body(
      of response: HTTPResponse, from service: String, hiding secrets: [String?] = [], advice: String = ""
    ) throws(BackupSinkError) -> [UInt8] {
      if response.status == 200 { return response.body }
      let (xml, json) = (ParsedXML(response.body), Self.object(response.body))
      let fields = [xml["Code"], xml["Message"]] + ["code", "error", "message"].map { json[$0] as? String }
      let message = secrets.compactMap { $0 }.reduce(fields.compactMap { $0 }.joined(separator: ": ")) {
        $0.replacingOccurrences(of: $1, with: "(secret)")
      }
      let isTransient = response.status >= 500 || response.status == 429 || xml["Code"] == "Throttling"
      let detail = "\(service) returned HTTP \(response.status)" + (message.isEmpty ? "" : " \(message.prefix(300))")
      throw BackupSinkError(isTransient ? .unavailable : .denied, "", (detail + (isTransient ? "" : advice)).asOneLine)
    }

    /// Returns the members of a JSON object, or an empty dictionary for any other input.
    static func object(_ bytes: [UInt8]) -> [String: Any] {
      (try? JSONSerialization.jsonObject(with: Data(bytes))) as? [String: Any] ?? [:]
    }

    /// Reads a token from a file, which its issuer replaces from time to time.
    func token(in file: String) throws(BackupSinkError) -> String {
      let token = Files.text(of: settings.expanded(file))?.trimmingCharacters(in: .whitespacesAndNewlines)
      guard let token, !token.isEmpty else { throw .credentials("the token file \(file) is empty or cannot be read") }
      return token
    }
  }
#endif
