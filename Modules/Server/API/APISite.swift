#if API
  import BorealisAWSProtocol
  import BorealisConsole
  import BorealisLifecycle
  import BorealisParsing
  import BorealisService
  import BorealisSystem
  import Foundation

  /// Answers the API service's HTTP requests for the AWS APIs, the web console and the Prometheus metrics.
  package struct APISite: Sendable {
    private let dispatcher: AWSDispatcher
    private let console: ConsoleSite
    private let metrics: MetricsEndpoint
    private let tasks: [Task<Void, Never>]
    private let service: LifecycleService

    /// Starts the background tasks, and creates the access key file `credentials` unless it exists.
    ///
    /// `report` receives a line about each internal error.
    package init(_ service: LifecycleService, isSecure: Bool, report: @escaping @Sendable (String) -> Void) async throws
    {
      let credentials = try await onThread(throwing: { try Credentials(in: service.directory) })
      var audited = AWSDispatcher(
        operations: APIContext(service: service).allOperations,
        secret: { key in await onThread { credentials.secret(for: key) } },
        translate: { ($0 as? LifecycleError).map { AWSError($0) } }, report: report)
      audited.auditor = APIAudit(service.audit)
      audited.gate = { (id: String) async -> (any AWSGate)? in
        guard id.hasPrefix(LimitedKey.idPrefix) else { return nil }
        // A file that cannot be read admits no key.
        let keys: [LimitedKey]? = await onThread { try? LimitedKeyFile.load(from: service.directory).keys }
        return keys?.first { $0.id == id }.map { KeyGate(key: $0, service: service) }
      }
      dispatcher = audited
      console = ConsoleSite(service, dispatcher: audited, isSecure: isSecure)
      metrics = try await onThread(throwing: { try MetricsEndpoint(service) })
      self.service = service
      tasks = [
        Task { await EnhancedMonitoring(service: service).run() },
        Task { await service.audit.keepShipping { service.retentionTime } },
        Task { await APIContext(service: service).maintainMasterSecrets() },
        Task { await APIContext(service: service).maintainDuringWindows() },
      ]
    }

    /// Answers a request.
    ///
    /// `hasRedeemedLink` means that the request contains a single-use login link for the console, which the agent that
    /// forwarded the request has already verified and invalidated.
    func respond(to request: HTTPRequest, hasRedeemedLink: Bool = false) async -> HTTPResponse {
      if request.path.hasPrefix(ConsoleSite.root) {
        return await console.respond(to: request, hasRedeemedLink: hasRedeemedLink)
      }
      return request.path == MetricsEndpoint.path
        ? await metrics.respond(to: request) : await dispatcher.respond(to: request)
    }
    /// Answers an encoded request that an agent has forwarded to the leader, or returns empty data if it is malformed.
    package func respond(toForwarded data: Data) async -> Data {
      guard let message = try? JSONDecoder().decode(ForwardedHTTP.self, from: data), let request = message.request
      else {
        return Data()
      }
      let response: HTTPResponse
      if let region = request.signedRegion, service.isPeer(region) {
        do { return try await forward(message, to: region) } catch {
          response = AWSDispatcher.response(AWSError(error), to: request)
        }
      } else {
        response = await respond(to: request, hasRedeemedLink: message.hasRedeemedLink)
      }
      return Data(JSONText.encode(ForwardedHTTP(response)).utf8)
    }

    private func forward(_ message: ForwardedHTTP, to region: String) async throws(LifecycleError) -> Data {
      var marked: ForwardedHTTP = message
      (marked.isFromPeer, marked.hasRedeemedLink) = (true, false)
      guard message.isFromPeer == nil else {
        throw LifecycleError(.invalidValue, nil, "Two services refer \(region) to another one. Correct their --peer.")
      }
      return try await service.forward(http: Data(JSONText.encode(marked).utf8), to: region)
    }

    package func close() async {
      for task in tasks { task.cancel() }
      // Audit records that cannot be uploaded to the backup destination now stay on disk, and are uploaded at the next
      // start.
      _ = await withTimeout(milliseconds: 3000) { [audit = service.audit] in try? await audit.ship() }
    }
  }

  extension APIContext {
    var allOperations: [AWSOperation] {
      [
        stsOperations, clusterOperations, instanceOperations, snapshotOperations, parameterGroupOperations,
        subnetGroupOperations, tagOperations, engineOperations, globalOperations, endpointOperations, eventOperations,
        autoScalingOperations, secretOperations, dataOperations(), cloudWatchOperations, insightsOperations,
        logOperations, securityGroupOperations, rotationOperations, proxyOperations, proxyTargetOperations,
        logGroupOperations, ec2Operations, roleOperations, keyOperations, blueGreenOperations,
        certificateOperations,
      ].flatMap { $0 }
    }

    /// The operations of AWS STS, which report every access key as the root user of the single account.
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
