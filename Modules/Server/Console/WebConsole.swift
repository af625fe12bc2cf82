#if API
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  public import BorealisMachines
  import BorealisService
  import BorealisSystem

  /// The web console of one cluster, on the loopback interface.
  ///
  /// Its actions run the `borealis` program, which must be beside this program or in the search path.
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
    /// Returns a URL that logs in one browser tab, once and within ten minutes.
    public func loginURL() async throws -> String { try await newLink().url }
    package func newLink() async throws -> LoginLink {
      try await onThread(throwing: { try LoginLink(to: "http://127.0.0.1:\(server.port)", in: directory) })
    }
    /// Stops serving the console.
    public func stop() async { await server.close() }
  }
#endif
