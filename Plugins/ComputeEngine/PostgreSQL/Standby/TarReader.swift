/// Splits the tar stream of a base backup into its entries, however the stream is divided into messages.
struct TarReader {
  enum Part: Equatable {
    case directory(String)
    /// A file begins. Its `contents` follow, and then `endOfFile`.
    case file(String, size: UInt64)
    case contents(ArraySlice<UInt8>)
    case endOfFile
  }
  private static let blockBytes: Int = 512

  private var header: [UInt8] = []
  /// The bytes of the current file, and of the padding after it, that have not arrived yet.
  private var (remaining, padding): (UInt64, Int) = (0, 0)

  /// Whether the stream so far ends with a whole entry.
  var isBetweenEntries: Bool { header.isEmpty && remaining == 0 && padding == 0 }

  mutating func read(_ bytes: ArraySlice<UInt8>) throws(ServerError) -> [Part] {
    var (rest, parts): (ArraySlice<UInt8>, [Part]) = (bytes, [])
    func take(_ count: Int) -> ArraySlice<UInt8> {
      defer { rest = rest.dropFirst(count) }
      return rest.prefix(count)
    }
    while !rest.isEmpty {
      if remaining > 0 {
        let contents: ArraySlice<UInt8> = take(Int(clamping: remaining))
        remaining -= UInt64(contents.count)
        parts += [.contents(contents)] + (remaining == 0 ? [.endOfFile] : [])
      } else if padding > 0 {
        padding -= take(padding).count
      } else {
        header += take(Self.blockBytes - header.count)
        guard header.count == Self.blockBytes else { continue }
        parts += try beginEntry()
        header = []
      }
    }
    return parts
  }

  private mutating func beginEntry() throws(ServerError) -> [Part] {
    // Blocks of zeros end the archive.
    guard header.contains(where: { $0 != 0 }) else { return [] }
    let name: String = String(decoding: header[..<100].prefix { $0 != 0 }, as: UTF8.self)
    let components: [Substring] = name.split(separator: "/").filter { $0 != "." }
    let path: String = components.joined(separator: "/")
    // The checksum treats its own field as spaces.
    let sum: UInt64 = (header[..<148] + header[156...]).reduce(8 * 32) { $0 + UInt64($1) }
    guard number(148..<156) == sum, let size = number(124..<136), !components.isEmpty, !components.contains("..") else {
      throw ServerError(.unusableData, "the source's base backup", "has an invalid entry; start the cluster again")
    }
    switch header[156] {
    case UInt8(ascii: "5"): return [.directory(path)]
    case UInt8(ascii: "0"):
      (remaining, padding) = (size, Int((0 &- size) % UInt64(Self.blockBytes)))
      return [.file(path, size: size)] + (size == 0 ? [.endOfFile] : [])
    default: throw ServerError(.unusableData, "the source's \(path)", "is a link; drop that tablespace or link")
    }
  }
  /// Reads an octal field, or a binary one, which a file of 8 GiB or more has.
  private func number(_ range: Range<Int>) -> UInt64? {
    guard header[range.lowerBound] != 0x80 else { return header[range].suffix(8).reduce(0) { $0 << 8 | UInt64($1) } }
    return UInt64(String(decoding: header[range].prefix { $0 > 32 }, as: UTF8.self), radix: 8)
  }
}
