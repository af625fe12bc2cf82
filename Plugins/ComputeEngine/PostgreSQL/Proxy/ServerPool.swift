#if Router
  import BorealisCore
  import BorealisSystem
  import NIOCore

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
    var servers: [PooledServer] = []
    /// The clients that are waiting for a connection, oldest first; some may have disconnected.
    var waiting = CircularBuffer<PooledClient>()
    /// The ParameterStatus values of the newest server connection, which the proxy reports to clients at their login.
    ///
    /// It is nil while no server is known to accept the pool's startup settings.
    var parameters: [String: [UInt8]]?
    /// The time before which no connection is opened, because the last attempt has failed.
    var retryAt = Instant.zero
    /// Whether a client has called `currval` or `lastval` in a transaction that has not advanced a sequence.
    ///
    /// Such a call depends on an earlier transaction of the same session. Once this flag is set, a connection that has
    /// advanced a sequence stays reserved for its client for a short time, so that the client can make such a call in
    /// its next transaction.
    var readsSequences = false
    /// The connection that is running a survey, which scans the database's functions for effects on session state.
    var surveyor: PooledServer?
    private(set) var routines = SessionProbe.Routines()
    private var surveyExpiry = Instant.zero

    init(_ key: Key, _ pooler: Pooler) { (self.key, self.pooler) = (key, pooler) }

    var isSurveyDue: Bool { SystemClock.now >= surveyExpiry }
    var openingCount: Int { servers.count { $0.login != nil } }
    /// The number of connections that are not pinned to a client.
    var sharedCount: Int { servers.count { $0.pin == .none } }
    /// The first client that still waits.
    var nextClient: PooledClient? {
      while waiting.first?.isClosed == true { waiting.removeFirst() }
      return waiting.first
    }

    func expireSurvey() { surveyExpiry = .zero }
    /// Records the result of a survey, which is valid for one second; `changed` is nil if no function has changed.
    func noteSurvey(_ changed: SessionProbe.Routines?) {
      routines = changed ?? routines
      surveyExpiry = SystemClock.now.advanced(byMilliseconds: 1000)
    }
    /// Gives a connection to the first client that waits.
    func lend(_ server: PooledServer) {
      guard let client = nextClient else { return }
      waiting.removeFirst()
      (client.isWaiting, client.since) = (false, SystemClock.now)
      server.lend(to: client)
    }
  }
#endif
