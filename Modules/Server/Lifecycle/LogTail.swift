import BorealisClusterDirectory
import BorealisParsing
import BorealisService
import BorealisSystem

/// Reads the logs of all instances in a cluster's directory as one sequence of entries; all calls block.
package struct LogTail: Sendable {
  /// A message with the lines that continue it.
  package struct Entry: Equatable, Sendable, Encodable {
    package let instance: String
    /// The time in seconds since the Unix epoch; an entry without one has that of the entry before it, or else 0.
    package var time: Double
    package var text: String
    /// Whether the entry reports a slow statement.
    package let isSlowQuery: Bool
  }
  /// A line limit that is never reached, because `LogFile.read` returns at most 1 MiB at a time.
  private static let linesMax = 1 << 20

  private let directory: String
  /// The read position and the last known size of each file, or nil before the first call of `next`.
  ///
  /// The key is the inode, which stays the same when a file is rotated.
  private var positions: [UInt64: (marker: String, size: Int)]?

  package init(ofClusterIn directory: String) { self.directory = directory }

  /// Returns the last mebibyte of each log at the first call, and the new entries at each later call.
  package mutating func next() throws -> [Entry] {
    guard let cluster = try ClusterFile.load(from: directory) else {
      throw ControlError("\(directory) does not contain a cluster; check the path")
    }
    try cluster.checkKey(in: directory)
    let folder = cluster.secretFolder(in: directory).path
    var (entries, reached) = ([Entry](), [UInt64: (marker: String, size: Int)]())
    for instance in Files.names(in: folder).sorted() {
      for file in LogFile.all(in: "\(folder)/\(instance)", engine: cluster.engine).reversed() {
        // A file that is shorter than before is taken to be a new file that reuses the inode, and is read from its
        // start.
        let known = positions?[file.inode].flatMap { $0.size <= file.size ? $0.marker : nil }
        var (marker, text) = (positions == nil ? nil : known ?? "0", "")
        while let portion = try? file.read(from: marker, lines: Self.linesMax) {
          (marker, text) = (portion.marker, text + portion.text)
          if !portion.hasMore { break }
        }
        reached[file.inode] = marker.map { ($0, file.size) }
        entries += Self.entries(in: text, of: instance, isSlowLog: file.name.hasPrefix("slowquery/"))
      }
    }
    positions = reached
    return entries.sorted { $0.time < $1.time }
  }

  /// Splits the text of an error log, or of MySQL's slow query log, into entries.
  package static func entries(in text: String, of instance: String, isSlowLog: Bool) -> [Entry] {
    var entries: [Entry] = []
    for line in text.utf8.split(separator: 10).map({ String(Substring($0)) }) {
      // Skip the banner that MySQL writes at each start. Also skip the `# Time:` lines, because an entry's time is
      // taken from its `SET timestamp=` line.
      if isSlowLog, line.hasPrefix("# Time: ") || isBanner(line) { continue }
      let time = isSlowLog ? nil : time(atStartOf: line)
      if isSlowLog ? line.hasPrefix("# User@Host: ") : time != nil || entries.isEmpty {
        let isSlow = isSlowLog || line.prefix(160).contains(" LOG:  duration: ")
        entries.append(
          Entry(instance: instance, time: time ?? entries.last?.time ?? 0, text: line, isSlowQuery: isSlow))
      } else if !entries.isEmpty {
        entries[entries.count - 1].text += "\n" + line
        if isSlowLog, line.hasPrefix("SET timestamp="), let start = UInt32(line.dropFirst(14).prefix { $0 != ";" }) {
          entries[entries.count - 1].time = Double(start)
        }
      }
    }
    return entries
  }
  private static func isBanner(_ line: String) -> Bool {
    line.hasSuffix("started with:") || line.hasPrefix("Tcp port: ")
      || line.hasPrefix("Time") && line.hasSuffix("Argument")
  }
  /// Reads a time in UTC such as `2026-12-28 01:25:44.123`, `2026-12-28T01:25:44Z` or `2026-12-28  1:25:44`.
  package static func time(atStartOf line: String) -> Double? {
    guard line.utf8.starts(with: "20".utf8) else { return nil }
    let fields = line.utf8.prefix(19).split { $0 &- 48 > 9 }.compactMap { Int(Substring($0)) }
    guard let time = CalendarTime(fields: fields), time.year < 2100, let seconds = time.seconds else { return nil }
    let fraction = line.utf8.dropFirst(19).prefix(10).prefix { $0 == 46 || $0 &- 48 <= 9 }
    return Double(seconds) + (Double("0\(Substring(fraction))") ?? 0)
  }
}
