/// The state in which a connection keeps its session.
package struct SessionSetup: Sendable {
  /// The statements that prepare a session.
  package let statements: [String]
  /// Whether each call that ends outside a transaction returns the session to the prepared state.
  package let isPooled: Bool

  package init(_ statements: [String], isPooled: Bool) { (self.statements, self.isPooled) = (statements, isPooled) }

  /// The setup of a connection that is lost with its session, instead of continuing in a new one.
  package static let irreplaceable: SessionSetup = SessionSetup([], isPooled: false)
  var isIrreplaceable: Bool { statements.isEmpty && !isPooled }

  package static let openTransaction = SQLError(
    .invalidArgument, "the endpoint's setup left a transaction open; remove the statement that begins it")
}

/// A connection that maintains a `SessionSetup` itself, so that a pool needs no further calls to reset it.
package protocol PreparableConnection: SQLConnection {
  /// Applies `setup` to the current session, and to every session that replaces it.
  ///
  /// - Returns: False if the connection cannot maintain a setup.
  func adopt(_ setup: SessionSetup) async throws(SQLError) -> Bool
}
