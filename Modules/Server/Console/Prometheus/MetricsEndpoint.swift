#if API
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  import BorealisLifecycle
  import BorealisMachines
  import BorealisSystem

  /// Answers the scrapes of Prometheus at `/metrics`.
  package final class MetricsEndpoint: Sendable {
    package static let path = "/metrics"
    private static let timeoutMilliseconds: UInt64 = 8000

    private let collect: @Sendable () async -> MetricsPage
    /// The file with the bearer token, or nil if none is required.
    private let tokenPath: String?
    /// The collection in progress, which concurrent scrapes share.
    private let running = Guarded<Task<MetricsPage, Never>?>(nil)

    private init(tokenPath: String? = nil, _ collect: @escaping @Sendable () async -> MetricsPage) {
      (self.tokenPath, self.collect) = (tokenPath, collect)
    }
    /// Serves the metrics of the cluster in a directory.
    package convenience init(clusterIn directory: String) {
      self.init { await MetricsPage(of: onThread { MonitoredCluster(in: directory) }) }
    }
    /// Serves the metrics of a machine's storage nodes.
    package convenience init(_ server: NodeServer) { self.init { await onThread { MetricsPage(of: server) } } }
    /// Serves the metrics of all clusters of a service, and creates its file `metrics-token` if necessary; blocks.
    package convenience init(_ service: LifecycleService) throws {
      let path = service.directory + "/metrics-token"
      if !Files.exists(path) { try Files.writeOnce(Token.random() + "\n", to: path, mode: 0o600) }
      self.init(tokenPath: path) {
        let pages = await service.monitoredClusters.concurrentMap { await MetricsPage(of: $0) }
        var common = MetricsPage(ofDeletedClustersIn: service)
        common.addMachines(service.check)
        return pages.reduce(into: common) { $0.append($1) }
      }
    }

    package func respond(to request: HTTPRequest) async -> HTTPResponse {
      guard request.path == Self.path, request.isRead else { return .text(404, "The metrics are at GET \(Self.path).") }
      if let tokenPath {
        let token = await onThread { Files.text(of: tokenPath)?.split(whereSeparator: \.isWhitespace).first }
        guard let token, Token.matches(request.bearerToken, String(token)) else {
          return .text(401, "Send the contents of the service's file metrics-token as a bearer token.")
        }
      }
      let task = running.withLock { running in
        let task = running ?? Task { await collectOnce() }
        running = task
        return task
      }
      guard let page = await withTimeout(milliseconds: Self.timeoutMilliseconds, { await task.value }) else {
        return .text(503, "The metrics could not be collected in time; check the disks of this machine.")
      }
      return HTTPResponse(200, type: "text/plain; version=0.0.4; charset=utf-8", body: Array(page.text.utf8))
    }
    private func collectOnce() async -> MetricsPage {
      defer { running.withLock { $0 = nil } }
      return await collect()
    }

    /// Starts an HTTP server for the metrics alone.
    ///
    /// On the loopback interface, the server refuses a request whose `Host` header does not name that interface, which
    /// prevents DNS rebinding.
    package func listen(on address: String, port: UInt16) async throws(ControlError) -> HTTPServer {
      let isLoopback = HTTPServer.isLoopback(address) == true
      do {
        return try await HTTPServer(address: address, port: Int(port)) { [self] request in
          !isLoopback || request.isForLoopback ? await respond(to: request) : .foreignHost
        }
      } catch { throw ControlError("cannot serve metrics on port \(port) of \(address): \(error); change --metrics") }
    }
  }
#endif
