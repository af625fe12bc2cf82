#if API
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  import BorealisConsole
  import BorealisLifecycle
  import BorealisParsing
  import BorealisSystem
  import Foundation

  /// Accepts the requests for the AWS APIs, the console and the Prometheus metrics.
  package struct APIServer: Sendable {
    private let server: HTTPServer
    private var site: APISite?
    /// The environment variables that direct the AWS tools to this server.
    package let environment: [(name: String, value: String)]

    /// Writes the files `credentials` and `aws-config` in the service's directory, and starts to accept requests.
    ///
    /// `report` receives a line about each internal error.
    package init(
      service: LifecycleService, address: String, port: Int, certificate: APICertificate?,
      report: @escaping @Sendable (String) -> Void
    ) async throws {
      let site = try await APISite(service, isSecure: certificate != nil, report: report)
      do { try await self.init(service.directory, address, port, certificate) { await site.respond(to: $0) } } catch {
        await site.close()
        throw error
      }
      self.site = site
    }
    /// Starts to accept requests on one machine of a service; `forward` returns the leader's response.
    package init(
      in directory: String, address: String, port: Int, certificate: APICertificate?,
      forward: @escaping @Sendable (Data, _ isUrgent: Bool) async throws -> Data
    ) async throws {
      try await self.init(directory, address, port, certificate) { request in
        var message = ForwardedHTTP(request)
        // A one-time login link of the console is checked before forwarding, because it is stored on this machine.
        message.hasRedeemedLink = await ConsoleSite.redeemLink(of: request, in: directory)
        let isScrape: Bool = request.path == MetricsEndpoint.path
        var attempts = 0
        while true {
          do {
            let reply: Data = try await forward(Data(JSONText.encode(message).utf8), isScrape)
            return try JSONDecoder().decode(ForwardedHTTP.self, from: reply).response
          } catch {
            let failure = error as? LifecycleError ?? .outcomeUnknown("The leader's response cannot be read.")
            if isScrape {
              return HTTPResponse(503, type: "text/plain; charset=utf-8", body: Array("\(failure)\n".utf8))
            }
            attempts += 1
            // Retry reads here, because a client that does not retry would otherwise fail whenever the leader changes.
            if failure.isOutcomeUnknown, attempts < Self.readAttempts, request.onlyReads { continue }
            return AWSDispatcher.response(AWSError(failure), to: request)
          }
        }
      }
    }
    /// The maximum number of attempts to forward a read-only request.
    private static let readAttempts = 3
    private init(
      _ directory: String, _ address: String, _ port: Int, _ certificate: APICertificate?,
      handler: @escaping HTTPServer.Handler
    ) async throws {
      var tls: (@Sendable () -> (any TLSFilter)?)?
      if let certificate { tls = { certificate.makeSession() } }
      let server = try await HTTPServer(address: address, port: port, tls: tls, handler: handler)
      let configuration = directory + "/aws-config"
      let endpoint = try await onThread(throwing: {
        let endpoint = Self.endpoint(address: address, port: server.port, certificate: certificate)
        let bundle = certificate?.includesRoot == true ? certificate?.path : nil
        try ClientConfiguration.write(to: configuration, endpoint: endpoint, bundle: bundle)
        return endpoint
      })
      self.server = server
      environment = [
        ("AWS_CONFIG_FILE", configuration), ("AWS_SHARED_CREDENTIALS_FILE", directory + "/credentials"),
        ("AWS_ENDPOINT_URL", endpoint), ("AWS_REGION", ClientConfiguration.region),
        // boto3 and awscli 1 ignore `AWS_REGION` and read `AWS_DEFAULT_REGION`. It is set here because a value that is
        // already in the user's environment would override the Region in `aws-config`.
        ("AWS_DEFAULT_REGION", ClientConfiguration.region), ("AWS_EC2_METADATA_DISABLED", "true"),
      ]
    }

    /// Stops accepting connections, and waits briefly for the requests in progress.
    package func close() async {
      await server.close()
      await site?.close()
    }

    /// Returns the URL of the service that runs in a directory; blocks.
    package static func endpoint(ofServiceIn directory: String) throws(ControlError) -> String {
      let name = try MachineDisk.load(from: directory) == nil ? "/serve.lock" : "/machine.lock"
      let lock = open(directory + name, O_RDONLY | O_CLOEXEC)
      guard lock >= 0 else {
        throw ControlError(
          errno == ENOENT
            ? "\(directory) contains neither a service nor a cluster; check the path"
            : "cannot read \(directory): \(Files.reason()); run this command as the user that runs the service")
      }
      defer { Files.closeLocked(lock) }
      // A running service holds this lock, so obtaining it means that the service is not running.
      guard flock(lock, LOCK_SH | LOCK_NB) != 0,
        let endpoint = ClientConfiguration.endpoint(in: directory + "/aws-config")
      else {
        throw ControlError("the service is not running; start it with: borealis serve \(ShellWord.quoted(directory))")
      }
      return endpoint
    }

    /// Returns the server's URL, with a host that the certificate is valid for if one is known; blocks.
    private static func endpoint(address: String, port: Int, certificate: APICertificate?) -> String {
      var name = [CChar](repeating: 0, count: 256)
      gethostname(&name, 255)
      let machine = String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
      let hosts =
        switch address {
        case "0.0.0.0", "::": [machine, "localhost", "127.0.0.1"]
        case "127.0.0.1", "::1": [address, "localhost"]
        default: [address]
        }
      let host = certificate?.host(among: hosts) ?? hosts[0]
      return "\(certificate == nil ? "http" : "https")://\(host.contains(":") ? "[\(host)]" : host):\(port)"
    }
  }
#endif
