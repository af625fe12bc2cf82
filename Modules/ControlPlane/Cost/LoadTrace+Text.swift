import BorealisClusterModel
import BorealisCore

/// An error in the text of a load trace.
public struct LoadTraceError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The line number, starting at 1.
  public let line: Int
  /// What is wrong with the line, and how to correct it.
  public let reason: String
  /// `line 3: …`.
  public var description: String { "line \(line): \(reason)" }
}

// The CSV format of a load trace, which can be edited in a spreadsheet. A trace is a cluster's load over time: each
// *moment* has a time and one sample for each instance, and each sample is one line.
extension LoadTrace {
  static let mark = "# borealis load trace, format "
  static let columns = [
    "time", "instance", "role", "tier", "processors", "memory_bytes", "connections", "idle_seconds", "write_ios",
    "read_ios", "storage_bytes", "backup_bytes",
  ]
  /// The lines with which a trace's text begins.
  public static let header = "\(mark)1\n\(columns.joined(separator: ","))\n"

  /// The whole trace as text.
  public var text: String { Self.header + moments.map(\.text).joined() }

  /// Reads a trace.
  ///
  /// The columns `time` and `processors` are required. Columns and lines may be in any order. Columns are separated by
  /// commas, semicolons or tabs, and unknown columns are ignored. A time is a date and time, or the seconds,
  /// milliseconds, microseconds or nanoseconds since 1970.
  ///
  /// Each moment lasts until the next. The cluster is taken to have been stopped if the gap between two moments exceeds
  /// both `gapSecondsMax` (one hour) and 1.5 times the trace's usual interval.
  public init(text: String) throws(LoadTraceError) {
    var notes: [String] = []
    try self.init(text: text, notes: &notes)
  }
  /// Reads a trace, and adds a note for each assumption that the user should check.
  package init(text: String, notes: inout [String]) throws(LoadTraceError) {
    var reader = TraceReader()
    var rest = text.utf8[...]
    if rest.starts(with: [0xEF, 0xBB, 0xBF]) { rest = rest.dropFirst(3) }
    while !rest.isEmpty {
      let bytes = rest.prefix { $0 != 10 && $0 != 13 }
      rest = rest[bytes.endIndex...]
      rest = rest.dropFirst(rest.starts(with: [13, 10]) ? 2 : 1)
      try reader.read(String(decoding: bytes.drop { $0 == 32 }, as: UTF8.self))
    }
    self.init(try reader.finish(notes: &notes))
  }
}

extension LoadTrace.Moment {
  /// The moment's lines in the text of a trace.
  public var text: String {
    samples.map { sample in
      "\(time),\(sample.instance),\(sample.role),\(sample.tier),\(fixed(sample.processors, 3)),\(sample.memoryWanted.value),"
        + "\(sample.connections),\(sample.idleSeconds.map { fixed($0, 1) } ?? ""),\(fixed(sample.writeIOs, 1)),"
        + "\(fixed(sample.readIOs, 1)),\(storage.value),\(backup.value)\n"
    }.joined()
  }
}
