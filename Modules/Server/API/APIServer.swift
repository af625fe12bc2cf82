#if API
  import BorealisService
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  import BorealisConsole
  import BorealisLifecycle
  import BorealisSystem

  /// Serves the AWS APIs, the console and the Prometheus metrics for the clusters of a lifecycle service.
  package struct APIServer: Sendable {
    private let server: HTTPServer
    private let tasks: [Task<Void, Never>]
    private let audit: AuditTrail
    /// The environment variables that direct the AWS tools to this server.
    package let environment: [(name: String, value: String)]

    /// Writes the files `credentials` and `aws-config` in the service's directory, and starts to accept requests.
    ///
    /// `report` receives a line about each internal error.
    package init(
      service: LifecycleService, address: String, port: Int, certificate: APICertificate?,
      report: @escaping @Sendable (String) -> Void
    ) async throws {
      let credentials = try await onThread(throwing: { try Credentials(in: service.directory) })
      var audited = AWSDispatcher(
        operations: APIContext(service: service).allOperations,
        secret: { key in await onThread { credentials.secret(for: key) } },
        translate: { ($0 as? LifecycleError).map { AWSError($0) } }, report: report)
      audited.auditor = APIAudit(service.audit)
      let dispatcher = audited
      var tls: (@Sendable () -> (any TLSFilter)?)?
      if let certificate { tls = { certificate.makeSession() } }
      let console = ConsoleSite(service, dispatcher: dispatcher, isSecure: certificate != nil)
      let metrics = try await onThread(throwing: { try MetricsEndpoint(service) })
      let server = try await HTTPServer(address: address, port: port, tls: tls) { request in
        if request.path.hasPrefix(ConsoleSite.root) { return await console.respond(to: request) }
        return request.path == MetricsEndpoint.path
          ? await metrics.respond(to: request) : await dispatcher.respond(to: request)
      }
      let configuration = service.directory + "/aws-config"
      let endpoint = try await onThread(throwing: {
        let endpoint = Self.endpoint(address: address, port: server.port, certificate: certificate)
        let bundle = certificate?.includesRoot == true ? certificate?.path : nil
        try ClientConfiguration.write(to: configuration, endpoint: endpoint, bundle: bundle)
        return endpoint
      })
      (self.server, audit) = (server, service.audit)
      tasks = [
        Task { await EnhancedMonitoring(service: service).run() }, Task { await service.audit.keepShipping() },
        Task { await APIContext(service: service).maintainMasterSecrets() },
        Task { await APIContext(service: service).maintainDuringWindows() },
      ]
      environment = [
        ("AWS_CONFIG_FILE", configuration), ("AWS_SHARED_CREDENTIALS_FILE", credentials.path),
        ("AWS_ENDPOINT_URL", endpoint), ("AWS_REGION", ClientConfiguration.region),
        // boto3 and awscli 1 read only this variable, and an inherited value would override the file.
        ("AWS_DEFAULT_REGION", ClientConfiguration.region), ("AWS_EC2_METADATA_DISABLED", "true"),
      ]
    }

    /// Stops accepting connections, and waits briefly for the requests in progress.
    package func close() async {
      for task in tasks { task.cancel() }
      await server.close()
      _ = await withTimeLimit(milliseconds: 3000) { [audit] in try? await audit.ship() }
    }

    /// Returns the URL of the service that runs in a directory; blocks.
    package static func endpoint(ofServiceIn directory: String) throws(ControlError) -> String {
      let lock = open(directory + "/serve.lock", O_RDONLY | O_CLOEXEC)
      guard lock >= 0 else {
        throw ControlError(
          errno == ENOENT
            ? "\(directory) contains neither a service nor a cluster; check the path"
            : "cannot read \(directory): \(Files.reason()); run this command as the user that runs the service")
      }
      defer { Files.closeLocked(lock) }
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

  /// The C function, which the method `close` hides.
  extension APIContext {
    fileprivate var allOperations: [AWSOperation] {
      [
        stsOperations, clusterOperations, instanceOperations, snapshotOperations, parameterGroupOperations,
        subnetGroupOperations, tagOperations, engineOperations, globalOperations, endpointOperations, eventOperations,
        autoScalingOperations, secretOperations, dataOperations(), cloudWatchOperations, insightsOperations,
        logOperations, securityGroupOperations, rotationOperations, proxyOperations, proxyTargetOperations,
        logGroupOperations, ec2Operations, roleOperations, keyOperations, blueGreenOperations,
        certificateOperations,
      ].flatMap { $0 }
    }

    /// Every key belongs to the root user of the only account.
    private var stsOperations: [AWSOperation] {
      [
        AWSOperation(.sts, "GetCallerIdentity", members: []) { _ in
          [
            "Account": .string(Self.account), "UserId": .string(Self.account),
            "Arn": "arn:aws:iam::\(Self.account):root",
          ]
        }
      ]
    }
  }
#endif
