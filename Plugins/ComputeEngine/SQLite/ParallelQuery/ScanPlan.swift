import BorealisComputeEngine

/// Finds the full table scans in the `EXPLAIN` listing of a statement, and builds a filter for each of them.
///
/// A filter names the columns that the scan reads, and the comparisons by which storage nodes can remove rows.
///
/// The listing is not a stable interface, so unknown instructions are treated conservatively. The filter includes only
/// the comparisons that precede the first unknown instruction in a scan's loop. If an unknown instruction may use the
/// scan's cursor, the scan is not filtered at all.
///
/// Source: SQLite's document "The SQLite Bytecode Engine".
struct ScanPlan {
  struct Instruction {
    let name: String
    let p1: Int
    let p2: Int
    let p3: Int
    let p5: Int
    let p4: String?
  }
  /// The instructions whose first operand is not a cursor.
  private static let withoutCursor = Set(
    """
    Init Goto Gosub Return InitCoroutine EndCoroutine Yield Halt Once If IfNot IfPos IfNotZero DecrJumpZero OffsetLimit \
    IsNull NotNull ZeroOrNull Integer Int64 Real String8 String Blob Null SoftNull BeginSubrtn Variable Move Copy SCopy \
    IntCopy ResultRow Concat Add Subtract Multiply Divide Remainder BitAnd BitOr ShiftLeft ShiftRight BitNot AddImm \
    MustBeInt RealAffinity Cast Affinity Eq Ne Lt Le Gt Ge ElseEq Compare Permutation Jump And Or Not IsTrue CollSeq \
    Function PureFunc ClrSubtype AggStep AggStep1 AggInverse AggValue AggFinal MakeRecord Transaction TableLock Noop \
    Explain
    """.split(separator: " ").map(String.init))
  private static let relations: [String: (rightIsConstant: ColumnTest.Relation, leftIsConstant: ColumnTest.Relation)] =
    [
      "Lt": (.less, .greater), "Le": (.lessOrEqual, .greaterOrEqual), "Gt": (.greater, .less),
      "Ge": (.greaterOrEqual, .lessOrEqual), "Eq": (.equal, .equal), "Ne": (.notEqual, .notEqual),
    ]
  /// The flags in the fifth operand of a comparison, and its affinities.
  private static let (jumpIfNull, nullsAreEqual, affinityMask) = (0x10, 0x80, 0x47)
  private static let (textAffinity, numericAffinity) = (0x42, 0x43)

  private let program: [Instruction]
  /// The registers that hold one known value while the statement runs.
  private var constants: [Int: ColumnTest.Constant] = [:]

  /// Reads a listing; `parameter` returns the value that is bound to a parameter, given its number (from 1).
  init(_ listing: [SQLRow], parameter: (Int) -> SQLValue?) {
    program = listing.map { row in
      func number(_ column: Int) -> Int { (try? row.get(column, as: Int.self)) ?? -1 }
      return Instruction(
        name: (try? row.get(1)) ?? "", p1: number(2), p2: number(3), p3: number(4), p5: number(6), p4: try? row.get(5))
    }
    // SQLite computes the constants once, at the end of the program, and then jumps to its beginning.
    guard let first = program.first, first.name == "Init", program.indices.dropFirst().contains(first.p2) else {
      return
    }
    for instruction in program[first.p2...].dropLast() where !load(instruction, parameter) {
      constants = [:]
      return
    }
  }
  /// Records an instruction's effect on `constants`, and returns false if the instruction is unknown.
  private mutating func load(_ step: Instruction, _ parameter: (Int) -> SQLValue?) -> Bool {
    switch step.name {
    case "Transaction", "TableLock": break
    case "Integer": constants[step.p2] = Self.constant(.integer(Int64(step.p1)))
    case "Int64": constants[step.p2] = step.p4.flatMap { Int64($0) }.flatMap { Self.constant(.integer($0)) }
    case "Real":
      // The listing rounds the number to 15 or 16 digits, so the constant becomes an interval.
      constants[step.p2] = step.p4.flatMap { Double($0) }.flatMap { Self.number([$0 * (1 - 1e-14), $0 * (1 + 1e-14)]) }
    case "String8": constants[step.p2] = step.p4.flatMap { Self.constant(.text($0)) }
    case "Variable": constants[step.p2] = parameter(step.p1).flatMap(Self.constant)
    case "Blob": constants[step.p2] = nil
    case "Null": constants = constants.filter { !(step.p2...max(step.p2, step.p3)).contains($0.key) }
    case "Add", "Subtract", "Multiply":
      // The operands are removed from `constants`, because the rest of the program reuses their temporary registers.
      let operands = (constants.removeValue(forKey: step.p2), constants.removeValue(forKey: step.p1))
      constants[step.p3] = nil
      guard case (.number(let a, let b)?, .number(let c, let d)?) = operands else { break }
      constants[step.p3] = Self.number(
        step.name == "Add" ? [a + c, b + d] : step.name == "Subtract" ? [a - d, b - c] : [a * c, a * d, b * c, b * d])
    default: return false
    }
    return true
  }
  /// Returns an interval around `values` that is wide enough to cover their rounding errors.
  private static func number(_ values: [Double]) -> ColumnTest.Constant? {
    guard values.allSatisfy(\.isFinite), let low = values.min(), let high = values.max() else { return nil }
    return .number(low: low.nextDown, high: high.nextUp)
  }
  private static func constant(_ value: SQLValue) -> ColumnTest.Constant? {
    switch value {
    case .integer(let number):
      let (low, high) = ColumnTest.bounds(of: number)
      return .number(low: low, high: high)
    case .real(let number): return number.isNaN ? nil : .number(low: number, high: number)
    case .text(let text) where text.utf8.count <= 200 && !text.unicodeScalars.contains("\u{FFFD}"):
      return .text(Array(text.utf8), keepsNumerals: false)
    default: return nil
    }
  }

  /// The root page and the filter of each table that the statement reads only in a single loop over all rows.
  var scans: [(root: Int, filter: LeafFilter)] {
    // Filtered pages lack rows, and stay in SQLite's page cache while the statement runs. A virtual table or a trigger
    // could read them there, so such statements are not filtered. After the statement, `ParallelScans` empties the
    // cache, and verifies that no filtered page remains by checking that the cache is no larger than before the
    // statement. SQLite reports one size for all databases of a connection, so the statement must also use only the
    // main database. Statements that write are not filtered either.
    let isPlain = program.allSatisfy {
      !["VOpen", "Program"].contains($0.name) && ($0.name != "Transaction" || $0.p1 == 0 && $0.p2 == 0)
    }
    guard isPlain else { return [] }
    let openings = program.filter { ["OpenRead", "OpenWrite", "ReopenIdx"].contains($0.name) }
    return openings.compactMap { opening in
      // Only rowid tables are filtered. The fourth operand of `OpenRead` is a column count for such a table, and a
      // description of the key for an index.
      guard opening.name == "OpenRead", opening.p3 == 0, opening.p2 > 1, Int(opening.p4 ?? "") != nil,
        openings.count(where: { $0.p2 == opening.p2 }) == 1
      else { return nil }
      return filter(of: opening.p1).map { (opening.p2, $0) }
    }
  }
  private func filter(of cursor: Int) -> LeafFilter? {
    var (columns, others) = (Set<Int>(), [Int]())
    for (address, step) in program.enumerated() {
      if step.name == "DeferredSeek" && step.p3 == cursor || step.name == "OpenDup" && step.p2 == cursor { return nil }
      guard step.p1 == cursor, !Self.withoutCursor.contains(step.name), !["Rowid", "Close"].contains(step.name) else {
        continue
      }
      if step.name == "Column" { columns.insert(step.p2) } else { others.append(address) }
    }
    guard others.map({ program[$0].name }) == ["OpenRead", "Rewind", "Next"], program[others[2]].p2 == others[1] + 1
    else { return nil }
    return LeafFilter(columns: columns, tests: Array(tests(of: cursor, in: others[1] + 1..<others[2]).prefix(16)))
  }
  /// Returns the tests at the beginning of a loop, up to the first instruction that could have a side effect.
  ///
  /// A test is a comparison that skips the row. Tests after that instruction are not used, because the instruction
  /// would never run for a row that storage nodes have removed.
  private func tests(of cursor: Int, in loop: Range<Int>) -> [ColumnTest] {
    var (columns, constants, tests) = ([Int: Int](), constants, [ColumnTest]())
    for step in program[loop] {
      switch step.name {
      case "Column": (columns[step.p3], constants[step.p3]) = (step.p1 == cursor ? step.p2 : nil, nil)
      case "Rowid": (columns[step.p2], constants[step.p2]) = (nil, nil)
      case "RealAffinity": constants[step.p1] = nil
      case "IsNull", "NotNull": guard step.p2 == loop.upperBound else { return tests }
      default:
        guard let relation = Self.relations[step.name], step.p2 == loop.upperBound else { return tests }
        // The instruction skips the row if the comparison holds, with register `p3` on its left and `p1` on its right.
        if let column = columns[step.p3], let constant = constants[step.p1].flatMap({ Self.compared($0, by: step) }) {
          tests.append(ColumnTest(column: column, rejecting: relation.rightIsConstant, constant))
        } else if let column = columns[step.p1],
          let constant = constants[step.p3].flatMap({ Self.compared($0, by: step) })
        {
          tests.append(ColumnTest(column: column, rejecting: relation.leftIsConstant, constant))
        }
      }
    }
    return tests
  }
  /// Returns the constant for a `ColumnTest`, or nil if storage nodes cannot evaluate the comparison.
  ///
  /// They cannot if the comparison converts the constant, uses a non-binary collation, or does not simply skip a row
  /// whose value is NULL.
  private static func compared(_ constant: ColumnTest.Constant, by step: Instruction) -> ColumnTest.Constant? {
    guard step.p5 >= 0, step.p5 & (jumpIfNull | nullsAreEqual) == jumpIfNull else { return nil }
    let affinity = step.p5 & affinityMask
    guard case .text(let text, _) = constant else { return affinity == textAffinity ? nil : constant }
    let isNumeric = affinity >= numericAffinity
    guard step.p4 == "BINARY-8", !(isNumeric && text.withUnsafeBytes(ColumnTest.mayBeNumber)) else { return nil }
    return .text(text, keepsNumerals: isNumeric)
  }
}
