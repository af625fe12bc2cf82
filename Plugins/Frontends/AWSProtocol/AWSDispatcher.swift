#if API
  import BorealisSystem
  import NIOHTTP1

  /// Authenticates requests, checks them against AWS's service model, and calls the handlers of their operations.
  package struct AWSDispatcher: Sendable {
    private let operations: [AWSService: [String: AWSOperation]]
    private let secret: @Sendable (String) async -> String?
    private let translate: @Sendable (any Error) -> AWSError?
    private let report: @Sendable (String) -> Void
    /// The maximum time for which the response to a waiter is delayed while a change is in progress.
    ///
    /// A *waiter* is an AWS SDK's polling loop, as in `aws rds wait`. It sleeps for a long time between requests, so a
    /// delayed response lets it see the end of the change sooner.
    var waiterTimeout = Duration.seconds(25)
    package var auditor: (any AWSAuditor)?
    /// Returns the gate for the ID of a limited access key, or nil for any other ID.
    package var gate: @Sendable (String) async -> (any AWSGate)? = { _ in nil }

    /// Creates a dispatcher.
    ///
    /// - Parameters:
    ///   - operations: The operations that are implemented.
    ///   - secret: Returns the secret key for an access key ID.
    ///   - translate: Maps a handler's error of another type than `AWSError`, or returns nil if it is unexpected.
    ///   - report: Receives a line about each bug in a handler.
    package init(
      operations: [AWSOperation], secret: @escaping @Sendable (String) async -> String?,
      translate: @escaping @Sendable (any Error) -> AWSError?, report: @escaping @Sendable (String) -> Void
    ) {
      var table: [AWSService: [String: AWSOperation]] = [:]
      for operation in operations {
        if table[operation.service, default: [:]].updateValue(operation, forKey: operation.name) != nil {
          report("internal error: \(operation.name) has two handlers")
        }
        let model = operation.service.model
        guard let input = model.operations[operation.name]?.input, case .structure(let known) = model.aggregate(input)
        else {
          report("internal error: \(operation.name) is not in the model")
          continue
        }
        for member in operation.members.sorted() where known.members[member] == nil {
          report("internal error: the input member \(member) of \(operation.name) is not in the model")
        }
      }
      (self.operations, self.secret, self.translate, self.report) = (table, secret, translate, report)
    }

    /// Returns the response to a request that arrives at `now`, in seconds since the Unix epoch.
    package func respond(to request: HTTPRequest, now: Double = Double(SystemClock.wallClock) / 1e9) async
      -> HTTPResponse
    {
      let wire = WireProtocol(request.head.headers)
      var service: AWSService?
      var (caller, isAuthenticated) = ("from \(request.client)", false)
      do throws(AWSError) {
        guard request.isSameOrigin else {
          throw AWSError("AccessDenied", "Requests from web pages of another origin are not allowed.", status: 403)
        }
        let signature = try SignatureV4(request.head.headers, now: now)
        service = AWSService(rawValue: signature.service)
        caller = "access key \(signature.accessKey.prefix(128)) \(caller)"
        let gate: (any AWSGate)? = await gate(signature.accessKey)
        let key: String? = if let gate { gate.secret } else { await secret(signature.accessKey) }
        guard let key else {
          throw AWSError(
            "InvalidClientTokenId",
            "The access key ID is unknown. Use a key from the service's credentials file, and note that "
              + "AWS_ACCESS_KEY_ID overrides that file.", status: 403)
        }
        try signature.verify(request, secret: key)
        isAuthenticated = true
        guard let service else { throw Self.unknown("the service \(InputError.excerpt(signature.service))", wire) }
        return try await call(request, wire, service, region: signature.region, caller: caller, gate: gate)
      } catch {
        if !isAuthenticated { await auditor?.refuse(caller, error: error) }
        return wire.response(error, of: service)
      }
    }

    /// Encodes an error in the protocol of `request`, for a request that is refused before it reaches a dispatcher.
    package static func response(_ error: AWSError, to request: HTTPRequest) -> HTTPResponse {
      WireProtocol(request.head.headers).response(error, of: nil)
    }

    /// Calls an operation without checking a signature, for the web console, which authenticates its users itself.
    ///
    /// `input` has the form of AWS's Query protocol, in which all scalars are strings.
    package func perform(_ name: String, of service: AWSService, input: AWSValue, region: String) async throws(AWSError)
    {
      guard let operation = operations[service]?[name], let shapes = service.model.operations[name] else {
        throw Self.unknown("the operation \(name)", .query)
      }
      let checked = try Self.input(input, as: shapes.input, for: operation, .query)
      _ = try await run(operation, AWSRequest(region: region, input: checked), waits: false, caller: "the console")
    }

    private static func input(_ document: AWSValue, as shape: Shape, for operation: AWSOperation, _ wire: WireProtocol)
      throws(AWSError) -> AWSValue
    {
      do throws(InputError) {
        let input = try InputReader.read(document, as: shape, of: operation.service, isQuery: wire == .query)
        try checkSupport(of: input, by: operation)
        return input
      } catch { throw operation.service.refusal(error, wire) }
    }

    private func call(
      _ request: HTTPRequest, _ wire: WireProtocol, _ service: AWSService, region: String, caller: String,
      gate: (any AWSGate)?
    )
      async throws(AWSError) -> HTTPResponse
    {
      let (name, document): (String?, AWSValue)
      do { (name, document) = try wire.parse(request, for: service) } catch { throw service.refusal(error, wire) }
      guard let name, let operation = operations[service]?[name], let shapes = service.model.operations[name] else {
        let what = name.map { "the operation \(InputError.excerpt($0))" } ?? "this operation or protocol"
        throw Self.unknown("\(what) of \(service.rawValue)", wire)
      }
      let input: AWSValue
      do { input = try Self.input(document, as: shapes.input, for: operation, wire) } catch {
        await auditor?.end(
          AWSCall(caller: caller, service: service, name: name, region: region, input: [:]), error: error)
        throw error
      }
      let gated: AWSOperation = gate.map(operation.behind) ?? operation
      let output = try await run(
        gated, AWSRequest(region: region, input: input), waits: request.isFromWaiter, caller: caller)
      do {
        let checked = try service.model.output(output == .null ? [:] : output, as: shapes.output)
        return wire.response(checked, of: name, as: shapes.output, of: service)
      } catch {
        throw bug("the output member \(error.path.joined(separator: ".")) of \(name) \(error.problem)")
      }
    }

    private func run(_ operation: AWSOperation, _ request: AWSRequest, waits: Bool, caller: String)
      async throws(AWSError) -> AWSValue
    {
      let call = AWSCall(
        caller: caller, service: operation.service, name: operation.name, region: request.region, input: request.input)
      await auditor?.begin(call)
      do {
        let output = try await run(operation, request, waits: waits)
        await auditor?.end(call, error: nil)
        return output
      } catch {
        await auditor?.end(call, error: error)
        throw error
      }
    }
    private func run(_ operation: AWSOperation, _ request: AWSRequest, waits: Bool) async throws(AWSError) -> AWSValue {
      let deadline = ContinuousClock.now + waiterTimeout
      do {
        while true {
          let output = try await operation.handler(request)
          guard waits, operation.isPending?(output) == true, ContinuousClock.now < deadline else { return output }
          try await Task.sleep(for: .milliseconds(100))
        }
      } catch { throw error as? AWSError ?? translate(error) ?? bug("\(operation.name) failed: \(error)") }
    }

    private func bug(_ text: String) -> AWSError {
      report("internal error: \(text)")
      return AWSError("InternalFailure", "Internal error in Borealis: \(text). The request may have taken effect.")
    }

    private static func checkSupport(of input: AWSValue, by operation: AWSOperation) throws(InputError) {
      let names = (input.object ?? [:]).filter { !operation.members.contains($0.key) && !$0.value.isBlank }.keys
      guard !names.isEmpty else { return }
      throw InputError(
        .unsupported,
        "Borealis does not support \(names.sorted().joined(separator: ", ")) in \(operation.name). "
          + "Omit \(names.count == 1 ? "this parameter" : "these parameters").")
    }

    private static func unknown(_ what: String, _ wire: WireProtocol) -> AWSError {
      AWSError(
        wire == .query ? "InvalidAction" : "UnknownOperationException",
        "Borealis does not support \(what). The manual lists the supported operations.")
    }
  }

  extension AWSService {
    /// Returns the error with which this service refuses an input.
    fileprivate func refusal(_ error: InputError, _ wire: WireProtocol) -> AWSError {
      let code =
        switch (self, error.kind) {
        case (.dataAPI, _): "BadRequestException"
        case (_, .malformed): wire == .query ? "MalformedQueryString" : "SerializationException"
        case (.autoScaling, _), (.kms, _): "ValidationException"
        case (.secretsManager, _), (.logs, _): "InvalidParameterException"
        case (.insights, _): "InvalidArgumentException"
        case (_, .invalidValue): "InvalidParameterValue"
        case (_, .missing): "MissingParameter"
        case (_, .unsupported): "InvalidParameterCombination"
        }
      return AWSError(code, error.message)
    }
  }

  extension AWSValue {
    /// Whether the value is false, zero or empty, which clients send for a setting that the user has not made.
    fileprivate var isBlank: Bool {
      switch self {
      case .null, .bool(false), .integer(0), .double(0), .string(""), .blob([]), .list([]): true
      case .object(let members): members.isEmpty
      default: false
      }
    }
  }

  extension HTTPRequest {
    /// Whether a waiter has sent the request, which AWS SDKs mark with `B` in the feature list `m/…` of `User-Agent`.
    fileprivate var isFromWaiter: Bool {
      (head.headers.first(name: "user-agent") ?? "").split(separator: " ").contains { word in
        word.hasPrefix("m/") && word.dropFirst(2).split(separator: ",").contains("B")
      }
    }
    /// Whether the request calls an operation that changes nothing; its signature is not verified.
    package var onlyReads: Bool {
      guard let signature = try? SignatureV4(head.headers, now: Double(SystemClock.wallClock) / 1e9),
        let service = AWSService(rawValue: signature.service),
        let name = try? WireProtocol(head.headers).parse(self, for: service).0
      else { return false }
      return AWSOperation.onlyReads(name)
    }
  }
#endif
