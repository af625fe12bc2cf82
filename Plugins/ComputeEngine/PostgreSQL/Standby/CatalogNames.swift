import BorealisFileSystem

/// Reads the names of roles and databases from the files of the shared catalogs, which needs no login.
///
/// The names are only candidates. They include deleted rows, and lack those that are only in the server's buffers.
enum CatalogNames {
  /// Returns the first bytes of a file of the data directory, up to `bytesMax`, or none if it cannot be read.
  typealias Reader = @Sendable (String) -> [UInt8]

  static let bytesMax: Int = 16 << 20
  private static let pageBytes: Int = 8192
  /// The offsets in a row of `pg_authid` or `pg_database`, both of which begin with the OID and the name.
  private static let (name, isSuperuser, canLogIn): (Range<Int>, Int, Int) = (4..<68, 68, 72)

  /// Returns the reader of the data directory on a volume.
  static func reader(of files: VolumeFileSystem) -> Reader {
    { name in
      guard let file = try? files.file(at: "/\(ServedDatabase.folder)/\(name)") else { return [] }
      defer { try? files.close(file) }
      let size: Int = Int(clamping: (try? files.attributes(of: file).size) ?? 0)
      return (try? files.read(file, at: 0, count: min(size, bytesMax))) ?? []
    }
  }
  /// Returns the roles that can log in, beginning with the superusers.
  static func roles(_ read: Reader) -> [String] {
    let all: [[UInt8]] = rows(of: 1260, read).filter { $0[canLogIn] != 0 }
    return names(in: all.filter { $0[isSuperuser] != 0 } + all.filter { $0[isSuperuser] == 0 })
  }
  /// Returns the databases, ending with the usual templates.
  static func databases(_ read: Reader) -> [String] {
    let all: [String] = names(in: rows(of: 1262, read))
    return all.filter { !$0.hasPrefix("template") } + all.filter { $0.hasPrefix("template") }
  }
  static func withoutRepetitions(_ names: [String]) -> [String] {
    var seen: Set<String> = []
    return names.filter { seen.insert($0).inserted }
  }

  private static func names(in rows: [[UInt8]]) -> [String] {
    withoutRepetitions(rows.map { String(decoding: $0[name].prefix { $0 != 0 }, as: UTF8.self) })
  }
  /// Returns the first columns of every row version of a catalog.
  private static func rows(of catalog: Int, _ read: Reader) -> [[UInt8]] {
    // The map has a header of two numbers, and then pairs of an OID and the file's number, which `VACUUM FULL` changes.
    let map: [UInt8] = read("global/pg_filenode.map")
    let entry: Int? = stride(from: 8, to: map.count - 7, by: 8).first { number(map, at: $0, bytes: 4) == catalog }
    let file: [UInt8] = read("global/\(entry.map { number(map, at: $0 + 4, bytes: 4) } ?? catalog)")
    return stride(from: 0, through: file.count - pageBytes, by: pageBytes).flatMap { page -> [[UInt8]] in
      let itemsEnd: Int = min(number(file, at: page + 12, bytes: 2), pageBytes)
      return stride(from: 24, through: itemsEnd - 4, by: 4).compactMap { position -> [UInt8]? in
        // An item has 15 bits for the offset, 2 for its state and 15 for the length. Byte 22 is the header's length.
        let item: Int = number(file, at: page + position, bytes: 4)
        let (offset, length): (Int, Int) = (item & 0x7FFF, item >> 17)
        guard item >> 15 & 3 == 1, length > 22, offset + length <= pageBytes else { return nil }
        let header: Int = Int(file[page + offset + 22])
        return header + canLogIn < length ? Array(file[(page + offset + header)...].prefix(canLogIn + 1)) : nil
      }
    }
  }
  private static func number(_ data: [UInt8], at offset: Int, bytes: Int) -> Int {
    data[offset..<offset + bytes].reversed().reduce(0) { $0 << 8 | Int($1) }
  }
}
