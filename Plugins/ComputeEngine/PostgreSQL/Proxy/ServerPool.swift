#if Router
  /// The server connections with identical startup settings, and the clients that can share them.
  final class ServerPool {
    /// Everything that decides how a session begins, except the name of the application.
    struct Key: Hashable {
      var role = ""
      var database = ""
      /// The other names and values of the startup message.
      var parameters: [[[UInt8]]] = []
      /// A fingerprint of the default settings of the role and the database, from `ProxyAccounts.Account.defaults`.
      var defaults = ""
    }
    let key: Key
    let pooler: Pooler
    var clientCount = 0
    let queue = PoolScheduler<PooledServer, PooledClient>.Pool()
    /// The ParameterStatus values of the newest server connection, which the proxy reports to clients at their login.
    ///
    /// It is nil while no server is known to accept the pool's startup settings.
    var parameters: [String: [UInt8]]?
    /// The default settings that the sessions of the pool have reported.
    var defaults: [UInt8]?

    init(_ key: Key, _ pooler: Pooler) { (self.key, self.pooler) = (key, pooler) }
  }
#endif
