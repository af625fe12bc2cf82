#if API
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  public import BorealisMachines
  import BorealisService
  import BorealisSystem

  /// The web console of one cluster, on the loopback interface.
  ///
  /// The console performs a user's actions by running the `borealis` program, which must be in the directory of the
  /// current executable or in `PATH`.
  public struct WebConsole: Sendable {
    private let directory: String
    private let server: HTTPServer

    /// Serves the console of a deployment that has a cluster directory; port 0 selects any free port.
    public init(_ deployment: Deployment, port: UInt16 = 0) async throws {
      try await self.init(clusterIn: deployment.directory, port: port)
    }
    package init(clusterIn directory: String, port: UInt16) async throws {
      let site = ConsoleSite(clusterIn: directory)
      self.directory = directory
      do { server = try await HTTPServer(address: "127.0.0.1", port: Int(port)) { await site.respond(to: $0) } } catch {
        throw ControlError("cannot listen on port \(port): \(error); choose another port")
      }
    }
    /// Returns a URL that logs in one browser tab; it works only once, and expires after ten minutes.
    public func loginURL() async throws -> String { try await newLink().url }
    package func newLink() async throws -> LoginLink {
      try await onThread(throwing: { try LoginLink(to: "http://127.0.0.1:\(server.port)", in: directory) })
    }
    /// Stops serving the console.
    public func stop() async { await server.close() }
  }
#endif
