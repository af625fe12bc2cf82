import BorealisCore

// The binary encoding of statements and rows between hosts.

extension SQLRow {
  /// The approximate size of the row's encoding in bytes.
  package var encodedBytes: Int {
    values.reduce(4) { sum, value in
      switch value {
      case .text(let text), .decimal(let text): sum + 5 + text.utf8.count
      case .blob(let bytes): sum + 5 + bytes.count
      case .null, .integer, .real: sum + 9
      }
    }
  }
}

// A decimal is encoded as text, and a message lists the positions of its decimals where release 0.6 ignores them.
extension [SQLValue] {
  package var decimalPositions: [SQLValue] {
    indices.compactMap { if case .decimal = self[$0] { .integer(Int64($0)) } else { nil } }
  }
  /// Returns decoded values with decimals in place of the texts at `positions`.
  package func withDecimals(at positions: [SQLValue]) -> [SQLValue] {
    var values: [SQLValue] = self
    for index in positions.compactMap({ Int(sqlValue: $0) }) where indices.contains(index) {
      if case .text(let text) = self[index] { values[index] = .decimal(text) }
    }
    return values
  }
}

extension [UInt8] {
  package mutating func append(counted bytes: some Collection<UInt8>) {
    appendInteger(UInt32(clamping: bytes.count))
    append(contentsOf: bytes)
  }
  package mutating func append(texts: [String]) {
    appendInteger(UInt32(texts.count))
    for text in texts { append(counted: text.utf8) }
  }
  package mutating func append(values: [SQLValue]) {
    appendInteger(UInt32(values.count))
    for value in values {
      switch value {
      case .null: append(0)
      case .integer(let number):
        append(1)
        appendInteger(number)
      case .real(let number):
        append(2)
        appendInteger(number.bitPattern)
      case .text(let text), .decimal(let text):
        append(3)
        append(counted: text.utf8)
      case .blob(let bytes):
        append(4)
        append(counted: bytes)
      }
    }
  }
}

extension ByteReader {
  package mutating func counted() throws(DecodeError) -> UnsafeRawBufferPointer { try raw(try count(itemSize: 1)) }
  package mutating func texts() throws(DecodeError) -> [String] {
    var texts: [String] = []
    for _ in 0..<(try count(itemSize: 4)) { texts.append(String(decoding: try counted(), as: UTF8.self)) }
    return texts
  }
  package mutating func values() throws(DecodeError) -> [SQLValue] {
    var values: [SQLValue] = []
    for _ in 0..<(try count(itemSize: 1)) {
      switch try u8() {
      case 0: values.append(.null)
      case 1: values.append(.integer(Int64(bitPattern: try u64())))
      case 2: values.append(.real(Double(bitPattern: try u64())))
      case 3: values.append(.text(String(decoding: try counted(), as: UTF8.self)))
      case 4: values.append(.blob(Array(try counted())))
      default: throw DecodeError(.invalidField, structure, offset: offset)
      }
    }
    return values
  }
}
