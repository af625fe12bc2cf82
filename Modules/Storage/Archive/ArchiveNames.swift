import BorealisCore

/// A place in a volume's history: an LSN, and the run of the archiver that saw it.
///
/// A copy of a cluster's directory issues the same LSNs as the original. It never has the same run, so a restore cannot
/// mix the two.
package struct ArchivePosition: Hashable, Sendable {
  package var lsn: LSN
  /// Drawn at random by each archiver; 0 stands for "what came before is not archived".
  package var run: UInt32
  package init(_ lsn: LSN, run: UInt32) { (self.lsn, self.run) = (lsn, run) }
}

/// An object with all records after one position up to another.
///
/// Its name says that, so a list of names is a map.
package struct LogLayer: Hashable, Sendable {
  package var after: ArchivePosition
  package var through: ArchivePosition
  /// When its first and its last commit were made, in nanoseconds since 1970; the last one before it where it has none.
  package var firstTime: UInt64
  package var lastTime: UInt64
  /// Its bytes; 0 before it is written.
  package var size = 0

  package init(after: ArchivePosition, through: ArchivePosition, firstTime: UInt64, lastTime: UInt64) {
    (self.after, self.through, self.firstTime, self.lastTime) = (after, through, firstTime, lastTime)
  }
  /// Reads a name; nil where it is none of a layer.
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

/// An image of every page.
///
/// Each was read at some moment from `begin` to `end`, so it takes the log from `begin` on, and gives any state from
/// `end` on.
package struct ArchiveBase: Hashable, Sendable {
  package var begin: LSN
  package var end: LSN
  package var run: UInt32
  /// When its last page was read, in nanoseconds since 1970.
  package var time: UInt64
  /// Whether its list also names parts of earlier bases.
  ///
  /// The name of such a list has a fifth number, which is 2.
  package var isIncremental = false

  package init(begin: LSN, end: LSN, run: UInt32, time: UInt64) {
    (self.begin, self.end, self.run, self.time) = (begin, end, run, time)
  }
  init?(name: String) {
    guard let n = ArchiveName.numbers(name, in: "base/"), n.count == 4 || n.dropFirst(4) == [2] else { return nil }
    self.init(begin: LSN(n[1]), end: LSN(n[0]), run: UInt32(truncatingIfNeeded: n[2]), time: n[3])
    isIncremental = n.count == 5
  }
  /// The name of the list of its parts, which is written last and makes it a base.
  package var name: String {
    ArchiveName.make("base/", [end.value, begin.value, UInt64(run), time] + (isIncremental ? [2] : []))
  }
  /// What the names of the parts that were written for it begin with.
  package var partPrefix: String { ArchiveName.make("pages/", [UInt64(run), begin.value]) + "-" }
  package func partName(_ number: Int) -> String { partPrefix + hexadecimal(UInt64(number), digits: 16) }
}

/// A record that the archived log was complete at some time, and of the retention period that applied then.
///
/// Its name holds all of that, so reading it takes no request. Its contents are one byte with the format version.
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

/// Names within the folder of one history: numbers in 16 hexadecimal digits, so that they sort as numbers do.
package enum ArchiveName {
  package static let snapshots = "snapshots/"
  package static let holds = "holds/"
  package static let trash = "trash/"
  package static let checkpoints = "checkpoints/"

  package static func hold(_ name: String, at position: ArchivePosition) -> String {
    "\(holds)\(name).\(position.lsn.value)"
  }

  static func make(_ folder: String, _ numbers: [UInt64]) -> String {
    folder + numbers.map { hexadecimal($0, digits: 16) }.joined(separator: "-")
  }
  static func numbers(_ name: String, in folder: String) -> [UInt64]? {
    guard name.utf8.starts(with: folder.utf8) else { return nil }
    let parts = name.utf8.dropFirst(folder.utf8.count).split(separator: UInt8(ascii: "-"))
    let numbers = parts.compactMap { UInt64(Substring($0), radix: 16) }
    return numbers.count == parts.count ? numbers : nil
  }
}
