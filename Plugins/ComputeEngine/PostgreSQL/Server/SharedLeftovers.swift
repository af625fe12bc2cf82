import BorealisSystem
import CBorealisSystem

/// The shared memory segments that must be removed after a server is killed.
///
/// PostgreSQL normally removes such segments at its next start, but cannot do so here. It recognizes an earlier
/// server's segments by the device number of the data directory, which changes with each mount.
struct SharedLeftovers: Hashable, Sendable {
  /// The postmaster.
  let creator: pid_t
  /// The ID of the System V segment, or nil if it is unknown.
  let segment: Int32?
  /// Names of POSIX segments.
  let names: [String]

  private static let folder = "/dev/shm/"

  /// Finds the segments of a running server.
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
  /// Returns whether `name` is the name of a PostgreSQL segment, without any path components.
  ///
  /// The check is needed because a database superuser can make the server map any file, and this process may run as
  /// root when it deletes the mapped files.
  private static func isSegment(_ name: String) -> Bool { name.hasPrefix("PostgreSQL.") && !name.contains("/") }
  /// Parses the format of `text`, and returns nil if it is invalid.
  init?(_ text: String) {
    let fields = text.split(whereSeparator: \.isWhitespace)
    guard fields.count >= 2, let creator = pid_t(fields[0]) else { return nil }
    self.creator = creator
    segment = Int32(fields[1])
    names = fields.dropFirst(2).map(String.init).filter(Self.isSegment)
  }
  /// The stored form, which is one line with the PID, the System V ID or `-`, and the POSIX names.
  var text: String { ([String(creator), segment.map(String.init) ?? "-"] + names).joined(separator: " ") + "\n" }

  /// Whether the server may still be running, because a process with its PID exists.
  var isInUse: Bool { SystemFiles.exists("/proc/\(creator)") }

  /// Removes the segments of a server that has exited.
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

  /// Returns the segments that a dynamic shared memory control segment lists, including those that no process maps.
  ///
  /// The result is empty if `name` is not a control segment. The postmaster always maps the control segment, so that
  /// segment is among `names`. Its layout is that of `dsm_control_header` and `dsm_control_item` in PostgreSQL's
  /// `dsm.c`: a magic number, the used and the maximum item counts, and items that start with a handle. An item has 40
  /// bytes, or 24 before version 14. Both sizes are tried, which is harmless because handles are random numbers, so one
  /// that is read with the wrong size is very unlikely to name an existing file.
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
