import BorealisComputeEngine
import BorealisCrypto
import BorealisFileSystem
import BorealisSystem
import CBorealisPQ

/// What an application will notice after a promotion, and whether the user has agreed to that.
package struct PromotionReview: Equatable, Sendable {
  /// How the password of `--password-file` relates to the one that the superuser has on the source.
  package enum Password: Sendable {
    /// The superuser has no password.
    case unset
    /// The superuser has a password, and the user has given none.
    case missing
    /// The superuser's password could not be read.
    case unknown
    case same
    case different
  }

  let superuser: String
  package let password: Password
  /// Sentences about everything else that differs from the source.
  package let differences: [String]

  /// The sentence about the superuser's password, if it has one on the source.
  package var passwordNote: String? {
    let subject: String = "The password of the superuser \(superuser)"
    return switch password {
    case .unset: nil
    case .missing: "\(subject) is replaced by a generated one, so clients with the source's password cannot log in."
    case .unknown: "\(subject) is replaced, and could not be compared with the one on the source."
    case .same: "\(subject) matches the one on the source."
    case .different: "\(subject) does not match the one on the source, so clients with that one cannot log in."
    }
  }
  /// Returns why a promotion without `--force` must not proceed, or nil if it may.
  package func refusal(acceptsDifferences: Bool) -> String? {
    var reasons: [String] = []
    if password == .missing {
      reasons.append(
        "The superuser \(superuser) has a password on the source, which the promotion replaces. Specify "
          + "--password-file with that password, or with a new one.")
    }
    let listed: [String] = differences + (password == .different ? [passwordNote].compactMap(\.self) : [])
    if !acceptsDifferences, !listed.isEmpty {
      reasons.append(
        "The cluster differs from the source. Correct these differences, or specify --accept-differences:"
          + listed.map { "\n  - " + $0 }.joined())
    }
    return reasons.isEmpty ? nil : reasons.joined(separator: "\n")
  }
}

extension PostgreSQLEngine {
  /// Compares a standby cluster with its source as it was last seen; blocks.
  ///
  /// The catalogs are those of the standby's own server, and all else is in `SourceSettings`. What cannot be compared
  /// counts as a difference.
  ///
  /// - Parameters:
  ///   - password: The superuser's future password, if the user has given one.
  ///   - directory: The cluster's directory as a word of the shell.
  ///   - matches: Returns whether a password belongs to a verifier, after normalizing it as PostgreSQL does.
  package func reviewPromotion(password: String?, directory: String, matches: (ScramVerifier, String) -> Bool)
    -> PromotionReview
  {
    var (state, differences): (PromotionReview.Password, [String]) = (password == nil ? .missing : .unknown, [])
    var superuser: String = options.superuser
    do {
      guard let server = servers.last, let files = standby.withLock({ $0?.files }) else {
        throw SQLError(.unavailable, "the standby is not running")
      }
      let session: PQSession = try .forReview(server.ownTarget(for: .role))
      superuser = try session.texts("SELECT rolname::text FROM pg_authid WHERE oid = 10").joined().joined()
      state = try session.compare(password, withThatOf: superuser, matches)
      let settings: SourceSettings? = try SourceSettings.read(from: files)
      differences =
        settings?.differences(on: server, user: parameters.current, directory: directory)
        ?? ["The source's parameters are unknown, because this release has not reached the source."]
      differences += try LockedOutRoles.notes(session.texts)
      differences += try compareDatabases(of: server, on: session, settings)
    } catch {
      differences.append("The comparison is incomplete: \((error as? SQLError)?.message ?? "\(error)").")
    }
    return PromotionReview(superuser: superuser, password: state, differences: differences)
  }
  private func compareDatabases(of server: PostgreSQLServer, on session: PQSession, _ settings: SourceSettings?)
    throws(SQLError) -> [String]
  {
    var needs: CatalogNeeds = try CatalogNeeds(of: server.installation, session.texts)
    var resorted: [String] = []
    for name in try session.texts(CatalogNeeds.databaseQuery).joined() {
      let database: PQSession
      do throws(SQLError) { database = try .forReview(server.ownTarget(for: .role).only(name)) } catch {
        guard error.isAnswer else { throw error }
        needs.unread.append(name)
        continue
      }
      try needs.examine(name, database.texts)
      let identifier: String = "SELECT oid::text FROM pg_database WHERE datname = current_database()"
      guard let settings, try database.texts(identifier) == [[settings.database]] else { continue }
      resorted = try SortOrder.sample(SortOrder.ofDatabases, database.texts).filter { ours in
        settings.orders.contains { $0.locale == ours.locale && $0 != ours }
      }.map(\.locale)
    }
    let order: String? = sentence(
      "The source now sorts these locales differently from this machine, so run `reindexdb --all` before any client "
        + "connects", resorted)
    return needs.obstacles.map { "This machine lacks a file: \($0)." } + needs.notes + [order].compactMap(\.self)
  }
}

extension PQSession {
  /// Runs a query whose columns have the type `text`, as a `TextQuery` does.
  func texts(_ sql: String) throws(SQLError) -> [[String]] {
    try query(sql, parameters: []).map { row in row.values.map { if case .text(let text) = $0 { text } else { "" } } }
  }
  /// Connects with a timeout for locks, which replay holds for as long as a transaction of a lost source is open.
  fileprivate static func forReview(_ target: ConnectionTarget) throws(SQLError) -> PQSession {
    let session: PQSession = try PQSession(target, timeoutMilliseconds: 10_000)
    _ = try session.execute("SET lock_timeout = '5s'", parameters: [])
    return session
  }
  /// Compares a password with the first superuser's, without sending it to the server.
  fileprivate func compare(_ password: String?, withThatOf role: String, _ matches: (ScramVerifier, String) -> Bool)
    throws(SQLError) -> PromotionReview.Password
  {
    let stored: String = try texts("SELECT rolpassword FROM pg_authid WHERE oid = 10").joined().joined()
    guard !stored.isEmpty else { return .unset }
    guard let password else { return .missing }
    if let verifier = ScramVerifier(stored) { return matches(verifier, password) ? .same : .different }
    guard let hash = PQencryptPasswordConn(connection, password, role, "md5") else { return .different }
    defer { PQfreemem(hash) }
    return String(cString: hash) == stored ? .same : .different
  }
}
