#if Router
  public import BorealisCluster
  public import BorealisConnectionProxy

  /// A connection proxy, like RDS Proxy: many clients share a few server connections, and survive failovers and pauses.
  ///
  ///     let cluster = try await Cluster.start(
  ///       ClusterConfiguration("shop") {
  ///         Engine(postgreSQL)
  ///         Proxy(port: 6432)
  ///       })
  ///     print(cluster.proxyAddress)
  ///
  /// The start of the cluster fails with `.refused` if neither the engine nor the caller supplies a pooler. It also
  /// fails if the proxy cannot listen, except on a host or in a Region, where the proxy keeps retrying instead.
  public struct Proxy: ClusterPart {
    package let settings: ProxySettings
    package let pooler: (any ConnectionProxy)?

    /// Describes a proxy with the engine's own pooler.
    ///
    /// - Parameters:
    ///   - port: The port that routes to the writer, or 0 for any free port.
    ///   - readerPort: The port that routes to the readers, 0 for any free port, or nil for none.
    ///   - mode: For how long a client keeps a server connection.
    ///   - sessionRoles: The roles whose clients always keep their server connections.
    public init(
      port: UInt16 = 0, readerPort: UInt16? = nil, mode: ProxySettings.Mode = .transaction, sessionRoles: [String] = []
    ) {
      var settings = ProxySettings()
      (settings.port, settings.readerPort, settings.mode, settings.sessionRoles) = (
        port, readerPort, mode, sessionRoles
      )
      self.init(settings)
    }
    /// Describes a proxy with any settings, and optionally with another pooler than the engine's own.
    public init(_ settings: ProxySettings, using pooler: (any ConnectionProxy)? = nil) {
      (self.settings, self.pooler) = (settings, pooler)
    }

    /// Sets the proxy of the cluster.
    public func add(to configuration: inout ClusterConfiguration) {
      configuration.noteListed(self)
      configuration.proxy = ProxyStarter(self) { cluster, hasWriter async throws(ClusterError) in
        do throws(ProxyError) {
          try await ProxySupervisor(cluster, using: pooler).apply(settings, isRequired: hasWriter)
        } catch { throw .refused("the proxy cannot start: \(error)") }
      }
    }
  }

  extension Proxy: DeploymentPart {
    package func resolve(_ configuration: inout ClusterConfiguration) throws {
      try settings.validate()
      if pooler == nil { _ = try ProxySupervisor.pooler(of: configuration.engine) }
    }
  }
#else
  /// A placeholder for the type that the package trait `Router` enables.
  @available(*, unavailable, message: "add traits: [\"Router\"] to the .package line of borealis")
  public enum Proxy {}
#endif
