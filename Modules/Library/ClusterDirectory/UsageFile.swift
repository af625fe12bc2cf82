import Borealis
import BorealisSystem
import Foundation

/// What the cluster in a directory has used, day by day: `usage.json`.
package struct UsageFile: Codable, Sendable, Hashable {
  /// The days that are kept: a year and the month before.
  private static let daysMax = 400

  private var format = 1
  /// By the day in UTC, `2026-12-22`.
  package private(set) var days: [String: Usage] = [:]

  package init() {}
  package static func path(in directory: String) -> String { directory + "/usage.json" }

  /// Reads a directory's file; an empty one where there is none.
  package static func load(from directory: String) throws(ControlError) -> UsageFile {
    let path = path(in: directory)
    guard Files.exists(path) else { return UsageFile() }
    guard let data = FileManager.default.contents(atPath: path),
      let file = try? JSONDecoder().decode(Self.self, from: data),
      file.format == 1
    else { throw ControlError("cannot read or parse \(path); remove the file to reset the usage counters") }
    return file
  }
  /// Writes the file: whole, or as it was before, whatever happens meanwhile.
  package func save(in directory: String) throws(ControlError) {
    let (path, encoder) = (Self.path(in: directory), JSONEncoder())
    encoder.outputFormatting = [.sortedKeys]
    do {
      try Files.write(String(decoding: try encoder.encode(self), as: UTF8.self) + "\n", to: path, mode: 0o666)
    } catch {
      throw ControlError("cannot write \(path): \((error as? SystemError)?.detail ?? "\(error)")")
    }
  }

  /// Adds to the day of a moment, in nanoseconds since 1970.
  package mutating func add(_ usage: Usage, at time: UInt64) {
    days[String(utc(time).prefix(10)), default: Usage()].add(usage)
    for day in days.keys.sorted().dropLast(Self.daysMax) { days[day] = nil }
  }
  /// The use of a year (`2026`), a month (`2026-12`) or a day.
  package func usage(in period: String) -> Usage {
    days.sorted { $0.key < $1.key }.filter { $0.key.hasPrefix(period) }.reduce(into: Usage()) { $0.add($1.value) }
  }
}
