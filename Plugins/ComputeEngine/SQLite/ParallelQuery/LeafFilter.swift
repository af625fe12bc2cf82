import BorealisCore
import BorealisWire

/// Removes the rows that a scan certainly rejects from a leaf of a SQLite table, and sets its unused columns to NULL.
///
/// It runs on the storage nodes and does not use the SQLite library. SQLite tests the remaining rows again, so a row is
/// kept in every case of doubt. In the resulting leaf, the cells directly follow the cell pointers, so that the free
/// space is at the end of the page and need not be sent over the network.
///
/// Source: SQLite's document "Database File Format" (1.6, b-tree pages).
package struct LeafFilter: PageFilter, Hashable {
  package static let kind: UInt8 = 1
  /// The number of columns that a filter can refer to.
  static let columnsMax = 120
  private static let (leafType, headerBytes): (UInt8, Int) = (0x0D, 8)

  /// Whether each column is used, up to the last one that is.
  private let used: [Bool]
  /// The tests, in the order of their columns.
  package let tests: [ColumnTest]

  /// Creates a filter that keeps `columns` and the tested columns, or returns nil if any column is out of range.
  package init?(columns: Set<Int>, tests: [ColumnTest]) {
    let all = columns.union(tests.map(\.column))
    guard all.allSatisfy({ (0..<Self.columnsMax).contains($0) }) else { return nil }
    used = (0...(all.max() ?? 0)).map(all.contains)
    self.tests = tests.sorted { $0.column < $1.column }
  }
  package init?(_ bytes: [UInt8]) {
    let decoded = try? bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
      var (reader, tests) = (ByteReader(raw, structure: "leafFilter"), [ColumnTest]())
      let columns = try reader.array(Int(try reader.u8()))
      while reader.remaining > 0 { tests.append(try ColumnTest(from: &reader)) }
      return (columns: Set(columns.map(Int.init)), tests: tests)
    }
    guard let decoded else { return nil }
    self.init(columns: decoded.columns, tests: decoded.tests)
  }
  package var encoded: [UInt8] {
    let columns = used.indices.filter { used[$0] }.map { UInt8($0) }
    var bytes = [UInt8(columns.count)] + columns
    for test in tests { test.encode(into: &bytes) }
    return bytes
  }

  /// Reads a variable-length integer, or returns nil if it does not end before `end`.
  @inline(__always) private static func varint(_ page: UnsafeRawBufferPointer, _ at: inout Int, _ end: Int) -> UInt64? {
    var value: UInt64 = 0
    for index in 0..<9 {
      guard at < end else { return nil }
      let byte = page[at]
      at += 1
      value = index == 8 ? value << 8 | UInt64(byte) : value << 7 | UInt64(byte & 0x7F)
      if byte < 0x80 { break }
    }
    return value
  }
  /// Returns the size in bytes of a value from its serial type, SQLite's code for the value's data type and length.
  ///
  /// The size may exceed that of the page, so the caller must check it.
  @inline(__always) private static func size(of type: UInt64) -> Int {
    type >= 12 ? Int(min(type - 12, 1 << 32) / 2) : type <= 4 ? Int(type) : type == 5 ? 6 : type < 8 ? 8 : 0
  }

  package func reduce(_ page: UnsafeRawBufferPointer, into output: inout [UInt8]) -> Bool {
    guard (512...32768).contains(page.count), page[0] == Self.leafType else { return false }
    let count = Int(page[3]) << 8 | Int(page[4])
    guard Self.headerBytes + 2 * count <= page.count else { return false }
    var (cells, starts) = ([UInt8](), [Int]())
    for index in 0..<count {
      let pointer = Self.headerBytes + 2 * index
      let before = cells.count
      guard reduce(cellAt: Int(page[pointer]) << 8 | Int(page[pointer + 1]), of: page, into: &cells) else {
        return false
      }
      if cells.count > before { starts.append(before) }
      // The cells of a damaged page can overlap, in which case their copies may not fit in one page.
      guard Self.headerBytes + 2 * starts.count + cells.count <= page.count else { return false }
    }
    Self.appendLeaf(cells, starts, to: &output)
    return true
  }
  private static func appendLeaf(_ cells: [UInt8], _ starts: [Int], to output: inout [UInt8]) {
    output.append(leafType)
    // A leaf without rows is sent as its type byte alone, and the receiver substitutes `placeholder`.
    guard !starts.isEmpty else { return }
    let content = headerBytes + 2 * starts.count
    for field in [0, starts.count, content] { output.appendInteger(UInt16(field).byteSwapped) }
    output.append(0)
    for start in starts { output.appendInteger(UInt16(content + start).byteSwapped) }
    output.append(contentsOf: cells)
  }

  /// Appends what remains of a cell, if anything does, and returns false if the cell is malformed.
  private func reduce(cellAt start: Int, of page: UnsafeRawBufferPointer, into cells: inout [UInt8]) -> Bool {
    var at = start
    guard let payload = Self.varint(page, &at, page.count) else { return false }
    let rowid = at
    guard Self.varint(page, &at, page.count) != nil else { return false }
    guard payload <= page.count - 35 else {
      // The row continues on overflow pages, and is kept as it is. The file format defines these formulas for the size
      // of the part in this page, which is followed by the 4-byte number of the first overflow page.
      let least = (page.count - 12) * 32 / 255 - 23
      let local = least + Int((payload - UInt64(least)) % UInt64(page.count - 4))
      let end = at + (local <= page.count - 35 ? local : least) + 4
      if end <= page.count { cells.append(contentsOf: page[start..<end]) }
      return end <= page.count
    }
    let (record, end) = (at, at + Int(payload))
    guard end <= page.count, let header = Self.varint(page, &at, end), header <= payload else { return false }
    let values = record + Int(header)
    var (types, value, column) = (at, values, 0)
    var (type, size) = (UInt64(0), 0)
    tests: for test in tests {
      while column <= test.column {
        // A row lacks the columns that were added after it was written. Only SQLite knows their defaults, so the row is
        // kept.
        guard let next = Self.varint(page, &types, values) else { break tests }
        (value, type, size, column) = (value + size, next, Self.size(of: next), column + 1)
        guard value + size <= end else { return false }
      }
      if test.rejects(type: type, UnsafeRawBufferPointer(rebasing: page[value..<value + size])) { return true }
    }
    guard let reduced = project(page, types: at..<max(at, values), valuesEnd: end) else { return false }
    // Three varint bytes suffice for the size, because a record that fits in a page has less than 2^21 bytes.
    for shift in [14, 7] where reduced.count >> shift > 0 { cells.append(UInt8(reduced.count >> shift & 0x7F) | 0x80) }
    cells.append(UInt8(reduced.count & 0x7F))
    cells.append(contentsOf: page[rowid..<record])
    cells.append(contentsOf: reduced)
    return true
  }
  /// Returns a record without the values of the unused columns, or nil if it is malformed.
  private func project(_ page: UnsafeRawBufferPointer, types: Range<Int>, valuesEnd: Int) -> [UInt8]? {
    var (record, at, value): ([UInt8], Int, Int) = ([0, 0], types.lowerBound, types.upperBound)
    var kept: [Range<Int>] = []
    for isUsed in used where at < types.upperBound {
      let start = at
      guard let type = Self.varint(page, &at, types.upperBound), value + Self.size(of: type) <= valuesEnd else {
        return nil
      }
      if isUsed { record.append(contentsOf: page[start..<at]) } else { record.append(0) }
      if isUsed { kept.append(value..<value + Self.size(of: type)) }
      value += Self.size(of: type)
    }
    guard record.count > 2 else { return nil }
    if record.count <= 128 {
      record.removeFirst()
      record[0] = UInt8(record.count)
    } else {
      (record[0], record[1]) = (UInt8(record.count >> 7) | 0x80, UInt8(record.count & 0x7F))
    }
    for range in kept { record.append(contentsOf: page[range]) }
    return record
  }

  /// The page that replaces a leaf from which all rows were removed, because SQLite treats an empty leaf as corrupt.
  ///
  /// It has one row of NULLs, which fails every test and so never appears in a result.
  var placeholder: [UInt8] {
    var leaf: [UInt8] = []
    Self.appendLeaf([UInt8(used.count + 1), 0, UInt8(used.count + 1)] + used.map { _ in 0 }, [0], to: &leaf)
    return leaf
  }
}
