import BorealisSystem
import CBorealisSystem

/// Shared memory that outlives a server that was killed, and nobody would remove: its data directory is another mount,
/// with another device number, the next time, by which PostgreSQL knows its own.
struct SharedLeftovers: Hashable, Sendable {
  /// The postmaster.
  let creator: pid_t
  /// The System V segment; nil: none is known.
  let segment: Int32?
  /// Names of POSIX segments.
  let names: [String]

  private static let folder = "/dev/shm/"

  /// What a running server would leave.
  init(of postmaster: pid_t, segment: Int32?) {
    creator = postmaster
    self.segment = segment
    names = Self.names(mappedBy: postmaster).sorted()
  }
  private static func names(mappedBy pid: pid_t) -> Set<String> {
    let maps = SystemFiles.text(of: "/proc/\(pid)/maps", bytesMax: 8 << 20) ?? ""
    let owner = SystemFiles.owner(of: "/proc/\(pid)")
    return Set(
      maps.split(separator: "\n").compactMap { line -> String? in
        guard let start = line.firstIndex(of: "/"), line[start...].hasPrefix(folder) else { return nil }
        return line[start...].dropFirst(folder.count).split(separator: " ").first.map(String.init)
      }
    ).filter { isSegment($0) && SystemFiles.owner(of: folder + $0) == owner }
  }
  /// Whether this is the name of a segment and nothing else.
  ///
  /// A superuser of the database can have a server map any file; root removes what is found here.
  private static func isSegment(_ name: String) -> Bool { name.hasPrefix("PostgreSQL.") && !name.contains("/") }
  /// Reads `text`; nil where it is none of ours.
  init?(_ text: String) {
    let fields = text.split(whereSeparator: \.isWhitespace)
    guard fields.count >= 2, let creator = pid_t(fields[0]) else { return nil }
    self.creator = creator
    segment = Int32(fields[1])
    names = fields.dropFirst(2).map(String.init).filter(Self.isSegment)
  }
  /// For a file.
  var text: String { ([String(creator), segment.map(String.init) ?? "-"] + names).joined(separator: " ") + "\n" }

  /// Whether the server may still run: there is a process of its number.
  var isInUse: Bool { SystemFiles.exists("/proc/\(creator)") }

  /// Removes them; the server has ended.
  func remove() {
    if let segment { _ = borealis_remove_shared_memory(segment, creator) }
    for name in names {
      let owner = SystemFiles.owner(of: Self.folder + name)
      for other in Self.names(listedIn: name) where SystemFiles.owner(of: Self.folder + other) == owner {
        unlink(Self.folder + other)
      }
      unlink(Self.folder + name)
    }
  }

  /// What PostgreSQL's list of its segments, one that the postmaster always has, tells of: others may be mapped by
  /// nobody.
  ///
  /// Source: `dsm_control_header` and `dsm_control_item` in PostgreSQL's `dsm.c`: magic, items in use, items, then for
  /// each item its handle first; an item has 40 bytes, 24 before version 14. A number that is no handle is no name of a
  /// file.
  private static func names(listedIn name: String) -> Set<String> {
    let (magic, header, itemSizes) = (UInt32(0x9a50_3d32), 16, [40, 24])
    let bytes = SystemFiles.bytes(of: folder + name)
    func number(_ at: Int) -> UInt32 {
      guard at + 4 <= bytes.count else { return 0 }
      return bytes[at..<at + 4].reversed().reduce(0) { $0 << 8 | UInt32($1) }
    }
    guard number(0) == magic else { return [] }
    let count = Int(min(number(4), number(8)))
    return itemSizes.reduce(into: []) { names, size in
      for i in 0..<count where header + i * size + 4 <= bytes.count {
        names.insert("PostgreSQL.\(number(header + i * size))")
      }
    }
  }
}
