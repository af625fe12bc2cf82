import BorealisCluster

/// Records the management requests that change something, before and after they run.
package struct ManagementAudit: Sendable {
  /// A request as it is recorded.
  package enum Subject: Sendable {
    case request(ManagementRequest)
    case operation(ManagementOperation)
  }
  /// Receives the error of a request, or nil if it has succeeded.
  package typealias Completion = @Sendable (ManagementError?) async -> Void

  /// The sender of the request that the current task handles.
  @TaskLocal package static var caller: String?

  /// Records that a request begins, and returns the function that records its end, or nil for a read-only request.
  package var begin: @Sendable (Subject, _ caller: String) async -> Completion? = { _, _ in nil }

  package init() {}

  /// Runs a request on behalf of the current caller.
  package func run<Reply>(_ subject: Subject, _ body: () async throws(ManagementError) -> Reply)
    async throws(ManagementError) -> Reply
  {
    let completion = await begin(subject, Self.caller ?? "this process")
    do {
      let reply = try await body()
      await completion?(nil)
      return reply
    } catch {
      await completion?(error)
      throw error
    }
  }
}
