#if API
  /// A call of an operation by an authenticated caller.
  package struct AWSCall: Sendable {
    package let caller: String
    package let service: AWSService
    package let name: String
    package let region: String
    /// The validated input, which is empty if the call was refused because its input is invalid.
    package let input: AWSValue
  }

  /// Records API calls for auditing; `AWSDispatcher` awaits each method before it continues with the request.
  package protocol AWSAuditor: Sendable {
    func begin(_ call: AWSCall) async
    func end(_ call: AWSCall, error: AWSError?) async
    /// Receives a request that has failed authentication.
    func refuse(_ caller: String, error: AWSError) async
  }
#endif
