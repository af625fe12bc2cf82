import BorealisCore

/// A comparison of a column with a constant, which rejects a row only if SQLite certainly would.
///
/// Source: SQLite's documents "Database File Format" (2.1, record format) and "Datatypes In SQLite" (4.2).
package struct ColumnTest: Hashable, Sendable {
  /// The relation of the column to the constant that rejects a row; NULL is always rejected.
  package enum Relation: UInt8, CaseIterable, Sendable {
    case less, lessOrEqual, greater, greaterOrEqual, equal, notEqual
  }
  package enum Constant: Hashable, Sendable {
    /// A number that is known to lie within these bounds.
    case number(low: Double, high: Double)
    /// A text.
    ///
    /// `keepsNumerals` means that SQLite may convert the column's text to a number before it compares. A row is then
    /// never rejected if its value looks like a number.
    case text([UInt8], keepsNumerals: Bool)
  }
  package let column: Int
  package let relation: Relation
  package let constant: Constant

  package init(column: Int, rejecting relation: Relation, _ constant: Constant) {
    (self.column, self.relation, self.constant) = (column, relation, constant)
  }

  /// Returns an interval that contains an integer both before and after its conversion to a floating-point number.
  static func bounds(of integer: Int64) -> (low: Double, high: Double) {
    let rounded = Double(integer)
    return integer.magnitude <= 1 << 53 ? (rounded, rounded) : (rounded.nextDown, rounded.nextUp)
  }
  /// Returns false only if SQLite would certainly not convert the text to a number.
  static func mayBeNumber(_ text: UnsafeRawBufferPointer) -> Bool {
    var followsDigit = false
    for byte in text {
      switch byte {
      case 0: return true
      case UInt8(ascii: "-") where followsDigit: return false
      case 0x30...0x39, 0x09...0x0D, 0x20, 0x2B, 0x2D, 0x2E, 0x45, 0x65: followsDigit = (0x30...0x39).contains(byte)
      default: return false
      }
    }
    return true
  }

  /// Returns whether a stored column value certainly fails the test.
  ///
  /// `type` is its serial type, the code for its data type and size in SQLite's record format. `value` must have that
  /// size. Type 0 is NULL, 1 to 6 are integers, 7 is a floating-point number, 8 and 9 are the constants 0 and 1, and
  /// odd types from 13 are texts.
  func rejects(type: UInt64, _ value: UnsafeRawBufferPointer) -> Bool {
    guard type != 0 else { return true }
    switch constant {
    case .number(let low, let high):
      guard type < 10 else { return false }
      var bits: UInt64 = type == 9 ? 1 : type < 7 && value[0] >= 0x80 ? .max : 0
      for byte in value { bits = bits << 8 | UInt64(byte) }
      let real = Double(bitPattern: bits)
      let own = type == 7 ? (low: real, high: real) : Self.bounds(of: Int64(bitPattern: bits))
      return holds(own.low, own.high, low, high)
    case .text(let text, let keepsNumerals):
      guard type >= 13, type & 1 == 1, !(keepsNumerals && Self.mayBeNumber(value)) else { return false }
      var (index, common) = (0, min(text.count, value.count))
      while index < common, value[index] == text[index] { index += 1 }
      let order = Double(index < common ? Int(value[index]) - Int(text[index]) : value.count - text.count)
      return holds(order, order, 0, 0)
    }
  }
  /// Returns whether the relation holds between every number of the first interval and every number of the second.
  ///
  /// The result is false if an interval's bounds are NaN.
  private func holds(_ ownLow: Double, _ ownHigh: Double, _ low: Double, _ high: Double) -> Bool {
    switch relation {
    case .less: ownHigh < low
    case .lessOrEqual: ownHigh <= low
    case .greater: ownLow > high
    case .greaterOrEqual: ownLow >= high
    case .equal: ownLow >= high && ownHigh <= low
    case .notEqual: ownHigh < low || ownLow > high
    }
  }

  func encode(into bytes: inout [UInt8]) {
    bytes.appendInteger(UInt16(column))
    bytes.append(relation.rawValue)
    switch constant {
    case .number(let low, let high):
      bytes.append(0)
      bytes.appendInteger(low.bitPattern)
      bytes.appendInteger(high.bitPattern)
    case .text(let text, let keepsNumerals):
      bytes.append(keepsNumerals ? 2 : 1)
      bytes.appendInteger(UInt32(text.count))
      bytes.append(contentsOf: text)
    }
  }
  init(from reader: inout ByteReader) throws(DecodeError) {
    column = Int(try reader.u16())
    let (number, kind) = (try reader.u8(), try reader.u8())
    guard let relation = Relation(rawValue: number), kind <= 2 else {
      throw DecodeError(.invalidField, "columnTest", offset: reader.offset)
    }
    self.relation = relation
    constant =
      kind == 0
      ? .number(low: Double(bitPattern: try reader.u64()), high: Double(bitPattern: try reader.u64()))
      : .text(try reader.array(try reader.count(itemSize: 1)), keepsNumerals: kind == 2)
  }
}
