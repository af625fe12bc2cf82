#if Etcd
  import BorealisHTTPClient
  import Foundation

  /// A connection to each etcd member, which is opened when it is needed and then kept open.
  ///
  /// The object serves one call of `EtcdStore` at a time. A member is identified by its index in `access.addresses`.
  final class EtcdConnections: @unchecked Sendable {
    // The class is `@unchecked Sendable` because `EtcdStore` gives it to only one thread at a time.
    typealias Outcome = (member: Int, result: Result<EtcdAnswer, EtcdFailure>)

    /// The maximum size of a response, which is twice the Base64 size of etcd's largest value (1.5 MiB by default).
    private static let answerBytesMax: Int = 4 << 20

    let access: EtcdAccess
    private let client: HTTPClient
    /// The body of the response that `nextOutcome` returned last, which is empty if the member did not respond.
    private(set) var lastBody: Data = Data()

    /// Whether a request may take until the deadline of `nextOutcome`, which a slow but working member needs.
    ///
    /// Otherwise, it fails after 300 ms without a connection or 700 ms in all, so that another member can be tried.
    var usesFullTimeout = false

    init?(_ access: EtcdAccess) {
      guard let client = HTTPClient(slots: access.addresses.count, bodyBytesMax: Self.answerBytesMax) else {
        return nil
      }
      (self.access, self.client) = (access, client)
    }

    /// Starts a request to a member, which must have no request in progress.
    func send(_ request: EtcdRequest, to member: Int) {
      var options: HTTPOptions = HTTPOptions(
        silenceLimit: nil, requestLimit: usesFullTimeout ? nil : .milliseconds(700), isDirect: true)
      options.connectLimit = usesFullTimeout ? nil : .milliseconds(300)
      (options.identity, options.abandonsLookups) = (access.credentials, true)
      // Without the empty `Expect`, libcurl waits for "100 Continue" before it sends a large body.
      let post: HTTPRequest = HTTPRequest(
        method: "POST", url: access.addresses[member] + request.path,
        headers: ["Content-Type": "application/json", "Expect": ""], body: Array(request.body.utf8))
      client.send(post, options, in: member)
    }

    /// Runs all requests until one completes, or returns nil at the deadline `end`.
    func nextOutcome(before end: ContinuousClock.Instant) -> Outcome? {
      guard let (member, result) = client.nextOutcome(before: end) else { return nil }
      switch result {
      case .success(let response):
        lastBody = Data(response.body)
        return (member, EtcdAnswer.of(status: response.status, body: lastBody))
      case .failure(let failure):
        lastBody = Data()
        let tooLarge: String = "the response is larger than \(Self.answerBytesMax >> 20) MiB"
        return (member, .failure(EtcdFailure(reason: failure.kind == .tooLarge ? tooLarge : failure.detail)))
      }
    }

    /// Cancels the requests in progress, and closes their connections.
    func abandon() { client.abandon() }
  }
#endif
