#if S3
  import BorealisSystem
  import Foundation

  /// A minimal XML reader for S3 responses, which assumes that no element contains another of the same name.
  package struct XMLText {
    private let bytes: ArraySlice<UInt8>
    init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes }

    /// The contents of all elements of this name that are complete.
    package func all(_ name: String) -> [XMLText] {
      var found: [XMLText] = []
      var position = bytes.startIndex
      while let tag = find("<" + name, from: position), let end = find(">", from: tag.upperBound) {
        position = end.upperBound
        guard end.lowerBound == tag.upperBound || bytes[tag.upperBound] <= 32 else { continue }
        guard bytes[end.lowerBound - 1] != UInt8(ascii: "/") else { continue }
        guard let close = find("</\(name)>", from: position) else { break }
        found.append(XMLText(bytes[position..<close.lowerBound]))
        position = close.upperBound
      }
      return found
    }

    /// The text of the first element of this name.
    package subscript(name: String) -> String? { all(name).first?.text }

    private var text: String {
      let pieces = String(decoding: bytes, as: UTF8.self).split(separator: "&", omittingEmptySubsequences: false)
      return pieces.dropFirst().reduce(String(pieces[0])) { text, piece in
        guard let end = piece.firstIndex(of: ";"), let known = Self.character(piece[..<end]) else {
          return text + "&" + piece
        }
        return text + known + piece[end...].dropFirst()
      }
    }

    private static func character(_ entity: Substring) -> String? {
      guard entity.hasPrefix("#") else { return ["amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'"][entity] }
      let number = entity.hasPrefix("#x") ? UInt32(entity.dropFirst(2), radix: 16) : UInt32(entity.dropFirst())
      return number.flatMap { UnicodeScalar($0) }.map { String($0) }
    }

    private func find(_ text: String, from start: Int) -> Range<Int>? {
      let word = Array(text.utf8)
      return bytes[start...].withUnsafeBytes { rest in
        guard let base = rest.baseAddress else { return nil }
        var offset = 0
        while offset + word.count <= rest.count, let hit = memchr(base + offset, Int32(word[0]), rest.count - offset) {
          offset = UnsafeRawPointer(hit) - base
          if offset + word.count <= rest.count, memcmp(hit, word, word.count) == 0 {
            return start + offset..<start + offset + word.count
          }
          offset += 1
        }
        return nil
      }
    }
  }
#endif
