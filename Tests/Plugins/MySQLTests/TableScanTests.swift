import Borealis
import Testing

@testable import BorealisMySQL

@Suite struct TableScanTests {
  static let id = TableLayout.Column(name: "id", type: "int")
  static let order = KeyOrder(index: "PRIMARY", columns: [.init(operand: id.operand)], isUnique: true)
  static let rows = TablePart(title: "its rows", kind: .entries(["`id`"]), order: order)

  /// A table with the keys 1 to `count`, whose reader has other values or further rows.
  struct Model {
    var count = 10_000
    var wrong: Set<Int> = []
    /// The rows whose results differ unless they are locked.
    var busy: Set<Int> = []
    var extra: Int?
    var grantsLocks = true
    var mayLockBusyRows = true
    var compared: Set<Int> = []
    var locks: [TableScan.Lock] = []

    mutating func run(_ part: TablePart = TableScanTests.rows) -> TableScan.Outcome? {
      var scan = TableScan([part])
      for _ in 0..<10_000 {
        guard let (_, step) = scan.next else { break }
        scan.record(answer(step), mayLockBusyRows: mayLockBusyRows)
      }
      return scan.outcome
    }
    private mutating func answer(_ step: TableScan.Step) -> TableScan.Report {
      func number(_ key: KeyRange.Key?) -> Int? { key.flatMap { Int($0[0]) } }
      switch step {
      case .findEnd: return .end(count == 0 ? nil : ["\(count)"])
      case .compareRest(let end):
        guard let extra else { return .equal(upTo: nil, isSlow: false) }
        return .unequal(.init(range: KeyRange(after: end, upTo: ["\(extra)"]), query: ""), isBusy: false)
      case .compare(let range, let rows):
        let first = (number(range.after) ?? 0) + 1
        let keys = first...min(number(range.upTo) ?? count, first + (rows ?? count) - 1)
        let found = KeyRange(after: range.after, upTo: range.upTo.map { _ in ["\(keys.upperBound)"] })
        guard wrong.union(busy).contains(where: keys.contains) else {
          compared.formUnion(keys)
          return .equal(upTo: found.upTo, isSlow: keys.count > 500)
        }
        return .unequal(.init(range: found, query: ""), isBusy: busy.contains(where: keys.contains))
      case .confirm(let suspect, let lock):
        locks.append(lock)
        guard grantsLocks else { return .undecided }
        let keys = (number(suspect.range.after) ?? 0) + 1...(number(suspect.range.upTo) ?? count)
        if suspect.range.upTo != nil, extra == nil { #expect(keys.count == 1) }
        compared.formUnion(keys)
        return wrong.contains(where: keys.contains) || keys.upperBound == extra ? .confirmed : .refuted
      }
    }
  }

  @Test func anEqualTableIsReadCompletelyWithoutALock() {
    var model = Model()
    #expect(model.run() == .equal)
    #expect(model.compared.count == 10_000 && model.locks.isEmpty)
  }
  @Test(arguments: [1, 128, 129, 4711, 10_000]) func aDifferenceCountsAfterTwoLocksOfItsRow(row: Int) {
    var model = Model(wrong: [row])
    #expect(model.run() == .differs("its rows"))
    #expect(model.locks == [.rows, .rows])
  }
  @Test(arguments: [0, 5]) func aRowAfterTheWritersLastOneIsFound(count: Int) {
    var model = Model(count: count, extra: 9)
    #expect(model.run() == .differs("its rows"))
  }
  @Test func rowsThatKeepChangingAreNoDifference() {
    var model = Model(busy: [7, 8, 9000])
    #expect(model.run() == .equal)
    #expect(model.compared.count == 10_000 && model.locks.count == 3)
  }
  @Test func busyRowsThatMayNotBeLockedHideNoOtherDifference() {
    var model = Model(busy: [7], mayLockBusyRows: false)
    #expect(model.run() == .incomplete("its rows kept changing"))
    #expect(model.locks.isEmpty)
    model.wrong = [8]
    #expect(model.run() == .differs("its rows"))
  }
  @Test func withoutALockNothingCounts() {
    var model = Model(wrong: [3], grantsLocks: false)
    guard case .incomplete = model.run() else { return #expect(Bool(false)) }
    #expect(model.locks == [.rows, .table, .rows, .table])
  }
  @Test func aTableWithoutAKeyIsComparedAsAWhole() {
    var model = Model(wrong: [3])
    #expect(model.run(TablePart(title: "it", kind: .entries([]), order: KeyOrder())) == .differs("it"))
    #expect(model.locks == [.table, .table])
  }
  @Test func oneConfirmationDoesNotCarryOverToAnotherRange() {
    var scan = TableScan([TablePart(title: "a", kind: .definition, order: KeyOrder()), Self.rows])
    let unequal = TableScan.Report.unequal(.init(range: KeyRange(), query: ""), isBusy: false)
    for report in [unequal, .confirmed, .equal(upTo: nil, isSlow: false), .end(nil), unequal, .confirmed] {
      scan.record(report, mayLockBusyRows: true)
    }
    #expect(scan.outcome == nil)
  }
  @Test func errorsAndKeysThatDoNotAdvanceEndAPart() {
    let stuck = TableScan.Report.equal(upTo: ["1"], isSlow: false)
    for (reports, reason) in [
      ([.failed("x"), .failed("x"), .failed("x")], "its rows could not be read (x)"),
      ([TableScan.Report.end(["9"]), stuck, stuck], "its rows could not be read in ranges"),
    ] {
      var scan = TableScan([Self.rows])
      for report in reports { scan.record(report, mayLockBusyRows: true) }
      #expect(scan.outcome == .incomplete(reason))
    }
  }

  @Test func rangesFollowTheOrderOfNullsAndOfDescendingColumns() {
    let (a, b) = (
      TableLayout.Column(name: "a", type: "int").operand, TableLayout.Column(name: "b", type: "int").operand
    )
    let order = KeyOrder(
      index: "k", columns: [.init(operand: a, isDescending: true, isNullable: true), .init(operand: b)])
    #expect(order.condition(KeyRange(after: ["1", "2"])) == "((`a` < 1 OR `a` IS NULL) OR `a` = 1 AND `b` > 2)")
    #expect(
      order.condition(KeyRange(upTo: ["NULL", "2"]))
        == "(`a` IS NOT NULL OR `a` IS NULL AND `b` < 2 OR `a` IS NULL AND `b` = 2)")
  }
  @Test func valuesStayText() {
    let row: [SQLValue] = [.text("-1.50"), 1, .text("1.50"), 0, .text("1 OR 1"), 1, .real(2), 1, .blob([39]), 1]
    #expect(
      ComparisonSQL.literals(row) == [
        "-1.50", "_utf8mb4 X'312E3530'", "_utf8mb4 X'31204F522031'", "2.0e0", "_binary X'27'",
      ])
  }
  @Test func onlyAnExpressionOfTheDefinitionIsUsed() {
    let definition = #"KEY `a` ((concat(`s`,_latin1'x'))), KEY `b` ((concat(`s`,_latin1'it\'s')))"#
    #expect(TableLayout.expression(#"concat(`s`,_latin1\'x\')"#, in: definition) == "concat(`s`,_latin1'x')")
    #expect(TableLayout.expression(#"concat(`s`,_latin1\'it\\\'s\')"#, in: definition) == nil)
    #expect(TableLayout.expression("lower(`s`)", in: definition) == nil)
  }
  @Test func ownedGTIDsBecomeASet() {
    #expect(ComparisonSessions.withoutOwners("a-1:5#12:6#13,\nb-2:7#4") == "a-1:5:6,\nb-2:7")
  }
}
