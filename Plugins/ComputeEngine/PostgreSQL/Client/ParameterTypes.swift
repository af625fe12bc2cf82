import BorealisComputeEngine
import CBorealisPQ

/// Chooses the types with which the numbers among a statement's values are sent.
///
/// The server infers the type of an untyped parameter from its context, so that an integer suits a boolean column or a
/// function of `integer`. Without a context, as in `$1 <= $2`, it assumes text. A number is therefore sent untyped,
/// unless it would become text or does not fit the inferred type, and the statement is also valid with its own type.
/// A number that could only be ordered as text is refused.
struct ParameterTypes {
  private typealias Number = PQValues.TypeNumber
  /// Returns the types of all parameters if these are declared, or the error if the statement is then invalid.
  typealias Describe = ([Oid]) throws(SQLError) -> Result<[Oid], SQLError>
  /// Everything about a value that affects the choice.
  enum Shape: Equatable {
    case int2, int4, int8
    /// A real number whose text `numeric` reproduces exactly, and any other real number.
    case plainReal, otherReal
    /// A decimal without a fraction, and any other decimal.
    case wholeDecimal, otherDecimal
    /// Text in the form of a `numeric`, and any other text.
    case decimalText, text
    case null, blob

    init(_ value: SQLValue) {
      switch value {
      case .null: self = .null
      case .blob: self = .blob
      case .integer(let n): self = Int16(exactly: n) != nil ? .int2 : Int32(exactly: n) != nil ? .int4 : .int8
      // As a number, negative zero would lose its sign in a text column.
      case .real(let number) where number == 0 && number.sign == .minus: self = .decimalText
      case .real(let number): self = SQLValue.text("\(number)").decimalParts != nil ? .plainReal : .otherReal
      case .decimal(let text): self = Int64(text) != nil ? .wholeDecimal : .otherDecimal
      case .text(let text): self = text.utf8.count <= 200 && value.decimalParts != nil ? .decimalText : .text
      }
    }
    var isInteger: Bool { self == .int2 || self == .int4 || self == .int8 }
    /// Whether the text of this number is not that of an integer.
    var isReal: Bool { self == .plainReal || self == .otherReal || self == .otherDecimal }
    var isNumber: Bool { isInteger || isReal || self == .wholeDecimal }
    /// Whether this is a number that the inferred type does not treat as that number.
    func isMisread(as type: Oid) -> Bool {
      switch type {
      case Number.text, Number.bpchar: isNumber
      case Number.int2: isNumber && self != .int2
      case Number.int4: isNumber && self != .int2 && self != .int4
      case Number.int8: isNumber && !isInteger
      default: false
      }
    }
  }
  /// Above this number of values, those in equal contexts are tried together, as in a long list for `IN`.
  private static let singleTrialsMax = 16

  private let shapes: [Shape]
  /// The types if no number is declared.
  private let untyped: [Oid]
  /// The two tokens before each parameter's first use, or nil if it is not used.
  private var contexts: [[String]?]
  private let onlyReads: Bool
  /// Whether a number may be converted to text, which for `float8` would turn `2.0` into `2`.
  private let mayBecomeText: Bool
  private let hasDivision: Bool
  private let sql: String

  init(_ sql: String, _ values: [SQLValue]) {
    (shapes, untyped) = (values.map(Shape.init), PQValues.types(of: values))
    let words: [String] = StatementWords(sql, .postgresql).statements.first ?? []
    onlyReads = StatementWords.onlyReads(sql, .postgresql)
    mayBecomeText = !onlyReads || words.contains { $0 == "|" || $0 == "text" }
    (hasDivision, self.sql) = (words.contains("/"), sql)
    contexts = values.map { _ in nil }
    for (at, word) in words.enumerated().reversed() where word.hasPrefix("$") {
      guard let number = Int(word.dropFirst()), values.indices.contains(number - 1) else { continue }
      contexts[number - 1] = words[..<at].suffix(2).map { $0.hasPrefix("$") ? "$" : $0 }
    }
  }

  /// Returns the types to declare; `inferred` is the result of `describe` if no number is declared.
  ///
  /// - Throws: `.mismatch` if a number would be compared as text, and the errors of `describe`.
  func choose(inferred: [Oid]?, _ describe: Describe) throws(SQLError) -> [Oid] {
    // The server reports a surplus value only if it has no type.
    guard !contexts.contains(nil) else { return untyped }
    guard let inferred else {
      for isNarrow in [false, true] {
        let trial: [Oid] = declaring(shapes.indices.filter { shapes[$0].isNumber }, in: untyped, isNarrow: isNarrow)
        if case .success = try describe(trial) { return trial }
      }
      return untyped
    }
    let misread: [Int] = shapes.indices.filter { needsType($0, inferredAs: inferred[$0]) }
    guard !misread.isEmpty else { return untyped }
    var types: [Oid] = untyped
    var results: [[Oid]: Result<[Oid], SQLError>] = [:]
    /// Declares the types of a group if possible, and returns the server's error if it rejects them.
    func attempt(_ group: [Int], isNarrow: Bool) throws(SQLError) -> SQLError? {
      guard group.contains(where: { types[$0] == 0 }) else { return nil }
      let trial: [Oid] = declaring(group, in: types, isNarrow: isNarrow)
      if results[trial] == nil {
        results[trial] = try describe(trial)
        if case .success(let found)? = results[trial] {
          types = try accepting(trial, found: found, inferred: inferred, describe) ?? types
        }
      }
      guard case .failure(let error)? = results[trial] else { return nil }
      return error
    }
    _ = try attempt(misread, isNarrow: false)
    for group in groups(of: misread) {
      guard try attempt(group, isNarrow: false) != nil, let rejection = try attempt(group, isNarrow: true) else {
        continue
      }
      for index in group where Self.isText(inferred[index]) { try checkTextSuffices(for: index, rejection) }
    }
    return types
  }

  private static func isText(_ type: Oid) -> Bool { type == Number.text || type == Number.bpchar }
  private func needsType(_ index: Int, inferredAs type: Oid) -> Bool {
    guard shapes[index].isMisread(as: type) else { return false }
    if Self.isText(type) { return true }
    // Only a division tells a whole decimal from an integer, and as an integer it can use the column's index.
    if shapes[index] == .wholeDecimal { return hasDivision }
    // An integer column would round a real number that has a type, instead of rejecting it.
    return onlyReads || !shapes[index].isReal
  }
  /// Throws if the server's error for a typed number shows that its text would be compared with other text.
  ///
  /// An integer may be tested for equality, because it has only one usual spelling.
  private func checkTextSuffices(for index: Int, _ rejection: SQLError) throws(SQLError) {
    let words: [Substring] = rejection.message.prefix { !$0.isNewline }.split(separator: " ")
    let refused: [Substring] = ["<", "<=", ">", ">=", "GREATEST", "LEAST"] + (shapes[index].isReal ? ["=", "<>"] : [])
    guard words.contains(where: refused.contains) else { return }
    throw SQLError(
      .mismatch,
      "the number $\(index + 1) would be compared as text, in which 9 is greater than 10 and 1.5 differs from 1.50; "
        + "cast the other side, as in `(doc ->> 'n')::numeric`, or pass a String", sql: sql,
      instance: rejection.instance)
  }
  private func groups(of indices: [Int]) -> [[Int]] {
    guard indices.count > Self.singleTrialsMax else { return indices.map { [$0] } }
    return Dictionary(grouping: indices) { contexts[$0] }.values.sorted { $0[0] < $1[0] }
  }
  /// Adds the types of some numbers; `isNarrow` suits functions that take `integer` but not `bigint`.
  private func declaring(_ indices: [Int], in types: [Oid], isNarrow: Bool) -> [Oid] {
    var types: [Oid] = types
    for index in indices {
      switch shapes[index] {
      case .plainReal where mayBecomeText, .wholeDecimal, .otherDecimal: types[index] = Number.numeric
      case .plainReal, .otherReal: types[index] = Number.float8
      case .int2 where isNarrow, .int4 where isNarrow: types[index] = Number.int4
      default: types[index] = Number.int8
      }
    }
    return types
  }
  /// Returns the types to use after a trial, or nil if it misreads a text value.
  private func accepting(_ trial: [Oid], found: [Oid], inferred: [Oid], _ describe: Describe) throws(SQLError) -> [Oid]?
  {
    var types: [Oid] = trial
    for index in shapes.indices where trial[index] == 0 && found[index] != inferred[index] {
      if shapes[index] == .text { return nil }
      if shapes[index] == .decimalText { types[index] = Number.numeric }
    }
    if types == trial { return trial }
    guard case .success = try describe(types) else { return nil }
    return types
  }
}
