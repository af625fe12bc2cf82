import BorealisComputeEngine
import BorealisFileSystem

extension EngineActivity {
  /// Creates a Performance Insights sample from a server's active sessions and its mount's sync statistics.
  ///
  /// The columns of `rows` are the wait type, the wait event, the statement, the user, the database, the application
  /// and the client. A session is committing if its statement is `COMMIT` or `END`, or if `isCommitWait` returns true
  /// for the session.
  package init(rows: [SQLRow], mount: any MountedFileSystem, isCommitWait: (ActiveSession) -> Bool) {
    self.init()
    sessions = rows.map { row in
      func text(_ column: Int) -> String {
        switch row[column] {
        case .text(let text): text
        case .blob(let bytes): String(decoding: bytes, as: UTF8.self)
        default: ""
        }
      }
      var session = ActiveSession(waitType: text(0), waitEvent: text(1), statement: text(2))
      session.user = text(3)
      session.database = text(4)
      session.application = text(5)
      session.client = text(6)
      return session
    }
    committingSessions = sessions.count { session in
      isCommitWait(session)
        || ["commit", "end"].contains(session.statement.prefix(7).prefix(while: \.isLetter).lowercased())
    }
    let statistics = mount.statistics
    flushes = (statistics.syncs, statistics.syncNanoseconds)
  }
}
