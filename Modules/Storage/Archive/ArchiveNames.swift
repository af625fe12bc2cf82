import BorealisCore

/// A position in a volume's backup history: an LSN, and the archiver run that archived it.
///
/// A run is one uninterrupted period of archiving, comparable to a PostgreSQL timeline. A copy of a cluster directory
/// assigns the same LSNs as the original, but to different records. Because the copy has different runs, a restore
/// cannot mix the two logs.
package struct ArchivePosition: Hashable, Sendable {
  package var lsn: LSN
  /// A random number that identifies the run; 0 means that the log up to this position is not archived.
  package var run: UInt32
  package init(_ lsn: LSN, run: UInt32) { (self.lsn, self.run) = (lsn, run) }
}

/// Describes a log file, which contains all records above `after` up to and including `through`.
///
/// The object's name encodes the positions and times, so a listing is enough to plan a restore.
package struct LogLayer: Hashable, Sendable {
  package var after: ArchivePosition
  package var through: ArchivePosition
  /// The times of the first and last commit, in nanoseconds since 1970.
  ///
  /// If the file contains no commit, both are the time of the preceding commit.
  package var firstTime: UInt64
  package var lastTime: UInt64
  /// The size in bytes, or 0 before the file is written.
  package var size = 0

  package init(after: ArchivePosition, through: ArchivePosition, firstTime: UInt64, lastTime: UInt64) {
    (self.after, self.through, self.firstTime, self.lastTime) = (after, through, firstTime, lastTime)
  }
  /// Parses an object name, and returns nil if it is not the name of a log file.
  init?(name: String, size: Int) {
    guard let n = ArchiveName.numbers(name, in: "log/"), n.count == 6, n[1] < n[0] else { return nil }
    self.init(
      after: ArchivePosition(LSN(n[1]), run: UInt32(truncatingIfNeeded: n[3])),
      through: ArchivePosition(LSN(n[0]), run: UInt32(truncatingIfNeeded: n[2])), firstTime: n[4], lastTime: n[5])
    self.size = size
  }
  package var name: String {
    ArchiveName.make(
      "log/", [through.lsn.value, after.lsn.value, UInt64(through.run), UInt64(after.run), firstTime, lastTime])
  }
}

/// Describes a base backup, which contains an image of every page.
///
/// Each page was read at some LSN from `begin` to `end`. A restore therefore applies the log from `begin` on, and can
/// reach any commit at or after `end`.
package struct ArchiveBase: Hashable, Sendable {
  package var begin: LSN
  package var end: LSN
  package var run: UInt32
  /// When its last page was read, in nanoseconds since 1970.
  package var time: UInt64
  /// Whether its list of parts also names parts of earlier base backups.
  ///
  /// The name of such a list has a fifth number, 2, which is the version of the list's format.
  package var isIncremental = false

  package init(begin: LSN, end: LSN, run: UInt32, time: UInt64) {
    (self.begin, self.end, self.run, self.time) = (begin, end, run, time)
  }
  init?(name: String) {
    guard let n = ArchiveName.numbers(name, in: "base/"), n.count == 4 || n.dropFirst(4) == [2] else { return nil }
    self.init(begin: LSN(n[1]), end: LSN(n[0]), run: UInt32(truncatingIfNeeded: n[2]), time: n[3])
    isIncremental = n.count == 5
  }
  /// The name of the list of parts, which is written last and marks the base backup as complete.
  package var name: String {
    ArchiveName.make("base/", [end.value, begin.value, UInt64(run), time] + (isIncremental ? [2] : []))
  }
  /// The name prefix of the parts that were written for this base backup.
  package var partPrefix: String { ArchiveName.make("pages/", [UInt64(run), begin.value]) + "-" }
  package func partName(_ number: Int) -> String {
    ArchiveName.make("pages/", [UInt64(run), begin.value, UInt64(number)])
  }
}

/// A record that the archived log was complete at some time, and of the retention period that applied then.
///
/// The object's name encodes all fields, so a listing is enough to read them. Its contents are one byte with the format
/// version.
package struct ArchiveCheckpoint: Hashable, Sendable {
  package static let contents: [UInt8] = [1]
  /// The end of the archived log.
  package var position: ArchivePosition
  /// The time up to which no commit after `position` was acknowledged, in nanoseconds since 1970.
  package var time: UInt64
  /// The retention period, in nanoseconds.
  package var retention: UInt64

  package init(_ position: ArchivePosition, time: UInt64, retention: UInt64) {
    (self.position, self.time, self.retention) = (position, time, retention)
  }
  init?(name: String) {
    guard let n = ArchiveName.numbers(name, in: ArchiveName.checkpoints), n.count == 4 else { return nil }
    self.init(ArchivePosition(LSN(n[0]), run: UInt32(truncatingIfNeeded: n[2])), time: n[1], retention: n[3])
  }
  package var name: String {
    ArchiveName.make(ArchiveName.checkpoints, [position.lsn.value, time, UInt64(position.run), retention])
  }
}

/// Builds and parses the object names within the folder of one history.
///
/// Except in the names of holds, numbers have 16 hexadecimal digits, so that names sort in numeric order.
package enum ArchiveName {
  package static let snapshots = "snapshots/"
  package static let receipts: String = "receipts/"
  package static let shortened: String = "shortened/"
  package static let holds = "holds/"
  package static let trash = "trash/"
  package static let checkpoints = "checkpoints/"
  package static let clock: String = "clock/"
  package static let damaged: String = "damaged/"
  package static let repairs: String = "repairs/"
  package static let scrubs: String = "scrubs/"
  package static let verified: String = "verified/"

  package static func hold(_ name: String, at position: ArchivePosition) -> String {
    "\(holds)\(name).\(position.lsn.value)"
  }

  static func make(_ folder: String, _ numbers: [UInt64]) -> String {
    var bytes = Array(folder.utf8)
    bytes.reserveCapacity(bytes.count + 17 * numbers.count)
    for (position, number) in numbers.enumerated() {
      if position > 0 { bytes.append(UInt8(ascii: "-")) }
      for shift in stride(from: 60, through: 0, by: -4) {
        let digit = UInt8(truncatingIfNeeded: number >> shift) & 15
        bytes.append(digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10)
      }
    }
    return String(decoding: bytes, as: UTF8.self)
  }
  static func numbers(_ name: String, in folder: String) -> [UInt64]? {
    guard name.utf8.starts(with: folder.utf8) else { return nil }
    var (numbers, digits): ([UInt64], Int) = ([], 0)
    numbers.reserveCapacity(6)
    for byte in name.utf8.dropFirst(folder.utf8.count) {
      let digit: UInt8
      switch byte {
      case UInt8(ascii: "0")...UInt8(ascii: "9"): digit = byte - UInt8(ascii: "0")
      case UInt8(ascii: "a")...UInt8(ascii: "f"): digit = byte - UInt8(ascii: "a") + 10
      case UInt8(ascii: "-"):
        digits = 0
        continue
      default: return nil
      }
      guard digits < 16 else { return nil }
      numbers.append((digits == 0 ? 0 : numbers.removeLast() << 4) | UInt64(digit))
      digits += 1
    }
    return numbers
  }
}
