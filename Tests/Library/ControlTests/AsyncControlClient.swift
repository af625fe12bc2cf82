import BorealisClusterDirectory
import BorealisControl
import BorealisSystem

/// A `ControlClient` for asynchronous tests, which blocks a separate thread for each call.
///
/// A server in the same process needs Swift's thread pool to answer. If clients waited on that pool, two of them would
/// deadlock a machine with two CPUs.
final class AsyncControlClient: @unchecked Sendable {
  // @unchecked: a test awaits each request before it sends the next one, and `interrupt` is thread-safe.
  private let client: ControlClient

  private init(_ client: ControlClient) { self.client = client }

  /// Connects to the cluster in a directory; the default timeout allows for a busy machine.
  static func connect(
    to directory: String, duringStart: Bool = false, seconds: Int = 120
  ) async throws(ControlError) -> AsyncControlClient {
    try await onThread(throwing: { () throws(ControlError) in
      AsyncControlClient(try ControlClient(directory: directory, duringStart: duringStart, seconds: seconds))
    })
  }

  /// Sends a request, and returns the lines of its reply and its outcome.
  func ask(_ request: ControlRequest) async -> (replies: [ControlReply], result: Result<String, ControlError>) {
    await onThread { [self] in
      var replies: [ControlReply] = []
      let result = Result { () throws(ControlError) in try client.ask(request) { replies.append($0) } }
      return (replies, result)
    }
  }

  /// Disconnects, so that a request in progress fails.
  func interrupt() { client.interrupt() }
}
