#if MySQL
  import Borealis
  import Testing

  @testable import BorealisMySQL

  @Suite struct LoggedXATests {
    @Test func onlyATruncatedOrMissingLogIsSkipped() {
      func isEnd(_ number: Int, _ message: String) -> Bool {
        MySQLServer.isEndOfLog(SQLError(.engine, message, engineCode: "SQLSTATE HY000, error \(number)"))
      }
      #expect(isEnd(1220, "Error when executing command SHOW BINLOG EVENTS: Wrong offset or I/O error"))
      #expect(isEnd(29, "File './binlog.000001' not found (Errcode: 2 \"No such file or directory\")"))
      #expect(!isEnd(29, "File './binlog.000001' not found (Errcode: 24 \"Too many open files\")"))
      #expect(!isEnd(2, "Error reading file './binlog.000001' (Errcode: 5 \"Input/output error\")"))
      #expect(!isEnd(1317, "Query execution was interrupted"))
      #expect(!isEnd(2013, "Lost connection to server during query"))
    }
  }
#endif
