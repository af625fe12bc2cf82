import BorealisClusterModel
import BorealisCore

/// A text that is no trace.
public struct LoadTraceError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The line, from 1.
  public let line: Int
  /// What is wrong with it, and what would be right.
  public let reason: String
  /// `line 3: …`.
  public var description: String { "line \(line): \(reason)" }
}

// A trace as comma-separated values: a line for each instance and moment, which spreadsheets read and write.
extension LoadTrace {
  private static let mark = "# borealis load trace, format "
  private static let columns = [
    "time", "instance", "role", "tier", "processors", "memory_bytes", "connections", "idle_seconds", "write_ios",
    "read_ios", "storage_bytes", "backup_bytes",
  ]
  /// The lines with which a trace's text begins.
  public static let header = "\(mark)1\n\(columns.joined(separator: ","))\n"

  /// The whole trace as text.
  public var text: String { Self.header + moments.map(\.text).joined() }

  /// Reads a trace.
  ///
  /// The columns `time` and `processors` are needed; they may come in any order, beside unknown ones, divided by
  /// commas, semicolons or tabs. Lines may come in any order.
  public init(text: String) throws(LoadTraceError) {
    var (table, byTime, number) = (TraceTable?.none, [UInt64: Moment](), 0)
    var rest = text.utf8[...]
    if rest.starts(with: [0xEF, 0xBB, 0xBF]) { rest = rest.dropFirst(3) }
    while !rest.isEmpty {
      let bytes = rest.prefix { $0 != 10 && $0 != 13 }
      rest = rest[bytes.endIndex...]
      rest = rest.dropFirst(rest.starts(with: [13, 10]) ? 2 : 1)
      number += 1
      let line = String(decoding: bytes.drop { $0 == 32 }, as: UTF8.self)
      if line.hasPrefix("#") || line.hasPrefix("\"#") || line.hasPrefix("sep=") {
        guard let found = line.firstRange(of: Self.mark), Int(line[found.upperBound...].prefix(while: \.isNumber)) != 1
        else { continue }
        throw LoadTraceError(line: number, reason: "this version reads only format 1 of load traces; upgrade Borealis")
      }
      guard line.utf8.contains(where: { !",; \t".utf8.contains($0) }) else { continue }
      guard let table else {
        table = try TraceTable(header: line, number)
        continue
      }
      let moment = try table.moment(line, number)
      guard var known = byTime.removeValue(forKey: moment.time) else {
        byTime[moment.time] = moment
        continue
      }
      // A clock that was set back gives a second twice: the later line counts.
      known.samples = known.samples.filter { $0.instance != moment.samples[0].instance } + moment.samples
      guard known.samples.count <= 16 else {
        throw LoadTraceError(
          line: number, reason: "more than 16 instances have the same time, but a cluster has at most 16")
      }
      (known.storage, known.backup) = (max(known.storage, moment.storage), max(known.backup, moment.backup))
      byTime[moment.time] = known
    }
    guard !byTime.isEmpty else {
      throw LoadTraceError(
        line: max(1, number), reason: "the trace is empty; it needs a header line and one line for each measurement")
    }
    self.init(byTime.values.sorted { $0.time < $1.time })
  }
}

extension LoadTrace.Moment {
  /// Its lines in a trace's text.
  public var text: String {
    samples.map { sample in
      "\(time),\(sample.instance),\(sample.role),\(sample.tier),\(fixed(sample.processors, 3)),\(sample.memoryWanted.value),"
        + "\(sample.connections),\(sample.idleSeconds.map { fixed($0, 1) } ?? ""),\(fixed(sample.writeIOs, 1)),"
        + "\(fixed(sample.readIOs, 1)),\(storage.value),\(backup.value)\n"
    }.joined()
  }
}

/// Where the columns of one text stand.
private struct TraceTable {
  private let separator: UInt8
  private var places: [String: Int] = [:]
  private var width = 0

  init(header: String, _ number: Int) throws(LoadTraceError) {
    separator = ";\t".utf8.first(where: header.utf8.contains) ?? UInt8(ascii: ",")
    let names = fields(of: header)
    width = names.count
    for (place, name) in names.enumerated().reversed() { places[name.lowercased()] = place }
    for name in ["time", "processors"] where places[name] == nil {
      throw LoadTraceError(
        line: number, reason: "the column '\(name)' is missing; start with a header line such as 'time,processors'")
    }
  }
  /// Splits a line outside of quotation marks, and drops those and spaces.
  private func fields(of line: String) -> [String] {
    var (fields, field, isQuoted) = ([String](), [UInt8](), false)
    for byte in line.utf8 {
      if byte == UInt8(ascii: "\"") {
        isQuoted.toggle()
      } else if byte == separator, !isQuoted {
        fields.append(String(decoding: field, as: UTF8.self))
        field.removeAll(keepingCapacity: true)
      } else if byte != 32 {
        field.append(byte)
      }
    }
    return fields + [String(decoding: field, as: UTF8.self)]
  }

  func moment(_ line: String, _ number: Int) throws(LoadTraceError) -> LoadTrace.Moment {
    let fields = fields(of: line)
    guard fields.dropFirst(width).allSatisfy(\.isEmpty) else {
      throw LoadTraceError(line: number, reason: "there are \(fields.count) values for \(width) columns")
    }
    func text(_ name: String) -> String? {
      places[name].flatMap { $0 < fields.count && !fields[$0].isEmpty ? fields[$0] : nil }
    }
    func value(_ name: String, most: Double = 1e18) throws(LoadTraceError) -> Double? {
      guard let text = text(name) else { return nil }
      // Where semicolons divide the columns, people write a comma for the point.
      let value = Double(text) ?? (separator == UInt8(ascii: ",") ? nil : Double(text.replacing(",", with: ".")))
      if let value, value >= 0, value <= most { return value }
      throw LoadTraceError(
        line: number, reason: "\(name) is '\(text.prefix(40))'; specify a number from 0 to \(fixed(most, 0))")
    }
    guard let time = try value("time", most: 1e10), let processors = try value("processors", most: 4096) else {
      throw LoadTraceError(
        line: number, reason: "a value is missing; specify time (seconds since 1970) and processors (CPUs in use)")
    }
    guard let role = InstanceRole(rawValue: text("role")?.lowercased() ?? "writer") else {
      throw LoadTraceError(line: number, reason: "the role must be 'writer' or 'reader'")
    }
    var sample = LoadTrace.Sample(
      InstanceIdentifier(text("instance") ?? role.rawValue), role, processors: processors,
      memoryWanted: ByteCount(UInt64(try value("memory_bytes") ?? 0)),
      connections: Int(try value("connections", most: 1e6) ?? 0))
    sample.tier = try value("tier", most: 15).map { PromotionTier(Int($0)) } ?? .standard
    sample.idleSeconds = try value("idle_seconds", most: 1e10)
    (sample.writeIOs, sample.readIOs) = (try value("write_ios", most: 1e9) ?? 0, try value("read_ios", most: 1e9) ?? 0)
    return LoadTrace.Moment(
      time: UInt64(time), [sample], storage: ByteCount(UInt64(try value("storage_bytes") ?? 0)),
      backup: ByteCount(UInt64(try value("backup_bytes") ?? 0)))
  }
}
