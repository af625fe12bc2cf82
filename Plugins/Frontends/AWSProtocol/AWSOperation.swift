#if API
  /// The AWS services that the API implements; a raw value is the name in a Signature Version 4 credential scope.
  package enum AWSService: String, CaseIterable, Sendable {
    case rds, sts, logs, ec2, iam, kms
    case insights = "pi"
    case cloudWatch = "monitoring"
    case autoScaling = "application-autoscaling"
    case secretsManager = "secretsmanager"
    case dataAPI = "rds-data"
  }

  /// An error that is sent to the client.
  package struct AWSError: Error, Equatable, Sendable {
    /// The code on the wire, such as `DBInstanceNotFound`.
    package let code: String
    package let message: String
    /// The HTTP status, or nil to use the status that the service model defines for `code`, or 400 if it defines none.
    package let status: Int?

    package init(_ code: String, _ message: String, status: Int? = nil) {
      (self.code, self.message, self.status) = (code, message, status)
    }
  }

  /// A request whose signature is valid and whose input has the types and the required members of the service model.
  package struct AWSRequest: Sendable {
    /// The Region in the signature's scope.
    package let region: String
    package let input: AWSValue
    /// What an `AWSGate` tells the handler about the caller's limits, or nil if the caller has none.
    package var limits: (any Sendable)?

    package init(region: String, input: AWSValue) { (self.region, self.input) = (region, input) }
    /// A member of the input, or `.null`.
    package subscript(member: String) -> AWSValue { input[member] }
  }

  /// The implementation of one operation.
  package struct AWSOperation: Sendable {
    package typealias Handler = @Sendable (AWSRequest) async throws -> AWSValue

    package let service: AWSService
    package let name: String
    /// The members of the input that the handler implements.
    ///
    /// A request with any other member is refused, unless its value is false, zero or empty.
    package let members: Set<String>
    /// Returns whether the handler's output shows a change in progress, such as a cluster that is being created.
    ///
    /// If so, and the request comes from an AWS SDK's polling loop (a *waiter*), the handler is called again until the
    /// change has ended or a timeout has passed. The waiter can then learn of the end of the change from this response,
    /// instead of sleeping until its next request.
    package let isPending: (@Sendable (AWSValue) -> Bool)?
    package let handler: Handler

    package init(
      _ service: AWSService, _ name: String, members: [String], isPending: (@Sendable (AWSValue) -> Bool)? = nil,
      handler: @escaping Handler
    ) {
      (self.service, self.name, self.members) = (service, name, Set(members))
      (self.isPending, self.handler) = (isPending, handler)
    }

    /// Returns whether the operation with this name changes nothing.
    package static func onlyReads(_ name: String) -> Bool {
      ["Describe", "Download", "Get", "List"].contains(where: name.hasPrefix)
    }
  }
#endif
