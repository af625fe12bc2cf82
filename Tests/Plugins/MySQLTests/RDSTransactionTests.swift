#if MySQL
  import Testing

  @testable import BorealisMySQL

  @Suite struct RDSTransactionTests {
    private static let heartbeat: [String] = [
      "Annotate_rows INSERT INTO mysql.rds_heartbeat2 VALUES (1)", "Table_map table_id: 18 (mysql.rds_heartbeat2)",
      "Write_rows_v1 table_id: 18 flags: STMT_END_F",
    ]
    private static let order: [String] = ["Table_map table_id: 19 (shop.orders)", "Write_rows_v1 table_id: 19"]

    /// Each line is the type of an event, a space and its description.
    private func isNext(_ lines: [String], after applied: String = "0-7-4") -> Bool {
      let events: [RDSTransaction.Event] = lines.map { line in
        let parts: [Substring] = line.split(separator: " ", maxSplits: 1)
        return RDSTransaction.Event(type: String(parts[0]), info: String(parts[1]))
      }
      return RDSTransaction.isNext(in: events, after: applied)
    }
    private func transaction(_ gtid: String, _ changes: [String]) -> [String] {
      ["Gtid BEGIN GTID \(gtid)"] + changes + ["Xid COMMIT /* xid=9 */"]
    }

    @Test func onlyAWholeTransactionOfRDSThatIsNextIsSkipped() {
      let own: [String] = transaction("0-7-5", Self.heartbeat)
      #expect(isNext(own))
      #expect(isNext(["Rotate binlog.000002;pos=4"] + transaction("0-7-4", Self.order) + own))
      #expect(!isNext(Array(own.dropLast())))
      #expect(!isNext(transaction("0-7-5", Self.heartbeat + Self.order)))
      #expect(!isNext(transaction("0-7-5", Self.order) + transaction("0-7-6", Self.heartbeat)))
      #expect(!isNext(transaction("0-7-6", Self.heartbeat)))
      #expect(!isNext(transaction("1-7-1", Self.order) + own))
      #expect(!isNext(own, after: "0-7-4,1-7-1") && !isNext(own, after: ""))
    }

    @Test(arguments: [
      ("use `mysql`; INSERT INTO mysql.rds_heartbeat2(id, value) values (1, 2)", true),
      ("DELETE FROM `mysql`.`rds_sysinfo`", true), ("use `mysql`; update rds_history\nSET n = 1", true),
      ("use `shop`; UPDATE rds_costs SET n = 1", false), ("INSERT INTO shop.notes VALUES ('mysql.rds_kill')", false),
      ("INSERT INTO shop.t SELECT * FROM mysql.rds_history", false), ("DROP TABLE mysql.rds_a, shop.t", false),
      ("ALTER SEQUENCE shop.s INCREMENT BY 7", false),
    ])
    func aStatementCountsByTheTableThatItChanges(statement: String, isOfRDS: Bool) {
      #expect(isNext(transaction("0-7-5", ["Query " + statement])) == isOfRDS)
      #expect(isNext(["Gtid GTID 0-7-5", "Query " + statement]) == isOfRDS)
    }
  }
#endif
