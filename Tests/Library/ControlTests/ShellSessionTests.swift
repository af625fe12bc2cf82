import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisSystem
import Foundation
import Testing

@Suite("The session of a shell is kept, or its loss is reported")
struct ShellSessionTests {
  /// Lines of input, of which "FAILOVER" moves the writer instead, and the second of a pair is pasted with the first.
  private final class Input: ShellInput {
    private var groups: [[String]]
    private var pending: [String] = []
    private let directory: String

    init(_ groups: [[String]], in directory: String) { (self.groups, self.directory) = (groups, directory) }
    func discardPending() { pending = [] }
    func next(prompt: String) -> ShellLine {
      if groups.first == ["FAILOVER"], pending.isEmpty {
        #expect(throws: Never.self) { try ControlClient(directory: directory).ask(ControlRequest("failover")) }
        groups.removeFirst()
      }
      if pending.isEmpty, !groups.isEmpty { pending = groups.removeFirst() }
      return pending.isEmpty ? .end : .line(pending.removeFirst() + "\n")
    }
  }

  /// Calls `body` on a thread with the directory of a cluster whose table `t` has one row, or with a tunnel to it.
  private func withDirectory(isTunneled: Bool, _ body: @escaping @Sendable (String) throws -> Void) async throws {
    try await ControlTests().withServer(readers: 2) { cluster, directory in
      try await cluster.writer.execute("CREATE TABLE t (id); INSERT INTO t VALUES (1)")
      try Files.makeDirectory(directory + "/view", mode: 0o700)
      let tunnel = try ControlTunnel(in: directory + "/view") { try ControlTunnel.deliver($0, to: directory) }
      defer { tunnel.stop() }
      try await onThread { Result { try body(isTunneled ? directory + "/view" : directory) } }.get()
      #expect(try await cluster.writer.rows("SELECT id FROM t").count == 1)
    }
  }

  @Test(arguments: [false, true], [false, true])
  func aLostSessionIsNotReplacedSilently(isTyped: Bool, isTunneled: Bool) async throws {
    try await withDirectory(isTunneled: isTunneled) { directory in
      var (output, errors): (String, String) = ("", "")
      let shell = SQLShell(
        try ControlExecutor(directory: directory, endpoint: "cluster"), name: "orders", isInteractive: isTyped,
        output: { output += $0 }, errors: { errors += $0 })
      let groups: [[String]] = [
        [".bail off", "CREATE TEMP TABLE t (id);", "DELETE FROM t;"], ["FAILOVER"],
        ["DELETE FROM t; DELETE FROM t;", "DELETE FROM t;"], ["SELECT 6 * 7;"],
      ]
      #expect(shell.run(Input(groups, in: directory)) == isTyped)
      #expect(errors.ranges(of: "error").count == 1, "\(errors)")
      #expect(errors.contains("new session") == isTyped && output.contains("42") == isTyped, "\(errors)")
    }
  }

  @Test func aReaderKeepsItsSessionOrSaysSo() async throws {
    try await withDirectory(isTunneled: false) { directory in
      let executor = try ControlExecutor(directory: directory, endpoint: "orders-3")
      try executor.execute("PRAGMA case_sensitive_like = ON")
      try ControlClient(directory: directory).ask(ControlRequest("failover", ["instance": "orders-2"]))
      try ControlExecutor(directory: directory, endpoint: "cluster").execute("UPDATE t SET id = 2")
      // The reader follows the new writer once it shows that change.
      while let row = try? executor.rows("SELECT 'a' LIKE 'A', id FROM t").first {
        #expect(row[0] == .integer(0))
        if row[1] == .integer(2) { return }
      }
      #expect(executor.isSessionLost)
    }
  }

  @Test(arguments: [false, true])
  func anInterruptCancelsTheStatementAndKeepsTheSession(isTunneled: Bool) async throws {
    try await withDirectory(isTunneled: isTunneled) { directory in
      let executor = try ControlExecutor(directory: directory, endpoint: "cluster")
      try executor.execute("CREATE TEMP TABLE t (id)")
      try executor.execute("BEGIN")
      // The other thread only requests the cancellation.
      nonisolated(unsafe) let shared: ControlExecutor = executor
      let ended = ThreadSignal()
      let thread = WorkerThread { while !ended.wait(milliseconds: 200), !shared.requestCancellation() {} }
      let endless: String = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
      let error: (any Error)? = #expect(throws: (any Error).self) { try executor.execute(endless) }
      ended.raise()
      thread.join()
      #expect(error.map { "\($0)" }?.contains("unknown") == false)
      #expect(!executor.isSessionLost && executor.isInTransaction)
      try executor.execute("DELETE FROM t")
      try executor.execute("COMMIT")
    }
  }
}
