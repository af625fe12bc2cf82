#if API
  /// A call of an operation by an authenticated caller.
  package struct AWSCall: Sendable {
    package let caller: String
    package let service: AWSService
    package let name: String
    package let region: String
    /// The checked input, which is empty if the call was refused before that.
    package let input: AWSValue
  }

  /// Receives the calls of a dispatcher, which waits for each method.
  package protocol AWSAuditor: Sendable {
    func begin(_ call: AWSCall) async
    func end(_ call: AWSCall, error: AWSError?) async
    /// Receives a request that has failed authentication.
    func refuse(_ caller: String, error: AWSError) async
  }
#endif
