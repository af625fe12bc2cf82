import Borealis
import BorealisMount
import BorealisPostgreSQL
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisLaboratory

/// The load with which the failovers of `borealis-lab bench postgresql` prove that nothing is lost.
@Suite struct TransferLoadTests {
  @Test func anAuditFindsALostTransferAndMoneyThatDoesNotAddUp() async throws {
    let directory = "/tmp/bpg-transfers-\(getpid())"
    var options = PostgreSQLOptions()
    options.encryption = .none
    let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
    let configuration = ClusterConfiguration("orders") {
      Engine(engine)
      Writer()
    }
    try await BenchCluster.running(configuration, in: directory) { cluster in
      let address = try #require(cluster.writer.target()?.address)
      let password = try String(contentsOfFile: engine.passwordFile(of: "orders"), encoding: .utf8)
      let load = TransferLoad(
        cluster, clients: 2, accounts: 100, seed: 1,
        through: ConnectionTarget(
          host: address.host, port: address.port, user: "postgres",
          password: password.trimmingCharacters(in: .newlines)))
      try await load.prepare()
      let running = Task { await load.run() }
      try await eventually("both clients move money", seconds: 300) { load.counts.allSatisfy { $0 > 10 } }
      try await load.audit()
      let audited = load.counts
      try await eventually("both go on", seconds: 300) { zip(load.counts, audited).allSatisfy { $0 > $1 + 10 } }
      load.stop()
      await running.value
      #expect(load.totals.problems == [])

      let last = "SELECT max(number) FROM ledger WHERE client = 0"
      let lost = try await cluster.writer.execute("DELETE FROM ledger WHERE client = 0 AND number = (\(last))")
      #expect(lost == 1)
      try await load.audit()
      #expect(load.totals.problems.count == 1)
      #expect(load.totals.problems.last?.contains("1 acknowledged transfers are lost") == true)

      try await cluster.writer.execute("UPDATE accounts SET balance = balance + 1 WHERE id = 1")
      try await load.audit()
      #expect(load.totals.problems.count == 2)
      #expect(load.totals.problems.last?.contains("the accounts add up to") == true)
    }
  }
}
