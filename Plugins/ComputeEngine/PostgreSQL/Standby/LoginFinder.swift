import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// Finds a superuser and a database with which this process can log in to a copy of an outside server.
///
/// The source can rename, lock or drop any of them at any time, and a standby cannot create its own. The server's
/// socket must admit every role without a password. `PQOpening` uses the finder of a target after a refusal.
final class LoginFinder: Sendable, Hashable {
  typealias Login = (user: String, database: String)
  /// The SQLSTATE with which a search fails.
  private static let noLogin: String = "28000"
  /// The time for which a failure is repeated without a search, each attempt of which adds a line to the server's log.
  private static let pauseMilliseconds: UInt64 = 3000
  private static let superusers: String = """
    SELECT rolname::pg_catalog.text FROM pg_catalog.pg_roles WHERE rolsuper AND rolcanlogin ORDER BY oid LIMIT 1
    """

  private let likely: [Login]
  private let read: CatalogNames.Reader
  private let state: Guarded<(login: Login, failure: (error: SQLError, until: Instant)?)>

  /// Creates a finder that tries `first` and `others` before the names in the catalogs' files.
  init(first: Login, others: [Login] = [], read: @escaping CatalogNames.Reader) {
    (likely, self.read, state) = ([first] + others, read, Guarded((first, nil)))
  }
  static func == (one: LoginFinder, other: LoginFinder) -> Bool { one === other }
  func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }

  /// The login that was found last.
  var current: Login { state.withLock { $0.login } }
  /// Returns whether an error says that no superuser can log in to any database.
  static func isLockedOut(_ error: any Error) -> Bool { (error as? SQLError)?.state == noLogin }

  /// Returns a login for the server of `target`; blocks.
  func find(for target: ConnectionTarget, until deadline: Instant) throws(SQLError) -> Login {
    if let failure = state.withLock({ $0.failure }), SystemClock.now < failure.until { throw failure.error }
    let known: [Login] = [current] + likely
    var databases: [String] = CatalogNames.withoutRepetitions(known.map(\.database) + CatalogNames.databases(read))
    var reason: String = "no role has the attribute LOGIN"
    search: for user in CatalogNames.withoutRepetitions(known.map(\.user) + CatalogNames.roles(read)) {
      for database in databases {
        do throws(SQLError) {
          guard let superuser = try ask(target, as: (user, database), until: deadline) else {
            reason = "none has the attribute LOGIN"
            break search
          }
          state.withLock { $0 = ((superuser, database), nil) }
          return (superuser, database)
        } catch {
          guard error.isAnswer else { throw error }
          reason = error.message
          if error.state?.hasPrefix("28") == true { continue search }
          if error.isAboutDatabase { databases.removeAll { $0 == database } }
        }
      }
    }
    let error: SQLError = SQLError(
      .engine,
      "no superuser can log in to the copy of the source (\(reason)); allow the login of one on the source, which "
        + "needs no password", engineCode: SQLState.engineCode(Self.noLogin))
    state.withLock { $0.failure = (error, SystemClock.now.advanced(byMilliseconds: Self.pauseMilliseconds)) }
    throw error
  }
  /// Logs in, and returns the oldest superuser that can do so too.
  private func ask(_ server: ConnectionTarget, as login: Login, until deadline: Instant) throws(SQLError) -> String? {
    func query(_ use: OwnConnection) throws(SQLError) -> String? {
      var target: ConnectionTarget = ConnectionTarget(
        host: server.host, port: server.port, user: login.user, database: login.database, application: use.rawValue)
      target.version = server.version
      let left: UInt64 = deadline.nanoseconds - min(deadline.nanoseconds, SystemClock.now.nanoseconds)
      let session: PQSession = try PQSession(target, timeoutMilliseconds: left / 1_000_000)
      defer { session.close() }
      let begin: String = "SET statement_timeout = '10s'; SET TRANSACTION ISOLATION LEVEL READ COMMITTED;"
      return try session.query(begin + Self.superusers, parameters: []).first?.get(0, as: String.self)
    }
    // Only a superuser may give the options with which an internal connection ignores the settings of its role.
    do { return try query(.role) } catch {
      guard error.state == "42501" else { throw error }
      return try query(.session)
    }
  }
}

extension SQLError {
  /// Whether a login was refused because its database does not exist, is closed or is invalid.
  var isAboutDatabase: Bool { state == SQLState.noDatabase || state == "55000" }
}
