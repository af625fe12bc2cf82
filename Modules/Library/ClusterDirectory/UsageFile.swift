import Borealis
import BorealisParsing
import BorealisSystem
import Foundation

/// The file `usage.json`, which records each day's use of compute, storage and I/O for cost estimates.
package struct UsageFile: Codable, Sendable, Hashable {
  /// The number of days that are kept, which covers 13 months.
  private static let daysMax = 400

  private var format = 1
  /// The usage by the day in UTC, such as `2026-12-22`.
  package private(set) var days: [String: Usage] = [:]

  package init() {}
  package static func path(in directory: String) -> String { directory + "/usage.json" }

  /// Reads a directory's file, or returns an empty one if there is none.
  package static func load(from directory: String) throws(ControlError) -> UsageFile {
    let path = path(in: directory)
    guard Files.exists(path) else { return UsageFile() }
    guard let data = FileManager.default.contents(atPath: path),
      let file = try? JSONDecoder().decode(Self.self, from: data),
      file.format == 1
    else { throw ControlError("cannot read or parse \(path); remove the file to reset the usage counters") }
    return file
  }
  /// Replaces the file atomically.
  package func save(in directory: String) throws(ControlError) {
    let path = Self.path(in: directory)
    do {
      try Files.write(try JSONText.checked(self, .escapingSlashes) + "\n", to: path, mode: 0o666)
    } catch {
      throw ControlError("cannot write \(path): \((error as? SystemError)?.detail ?? "\(error)")")
    }
  }

  /// Adds usage to the day that contains `time`, which is in nanoseconds since 1970.
  package mutating func add(_ usage: Usage, at time: UInt64) {
    days[String(utc(time).prefix(10)), default: Usage()].add(usage)
    for day in days.keys.sorted().dropLast(Self.daysMax) { days[day] = nil }
  }
  /// Returns the usage of a year (`2026`), a month (`2026-12`) or a day.
  package func usage(in period: String) -> Usage {
    days.sorted { $0.key < $1.key }.filter { $0.key.hasPrefix(period) }.reduce(into: Usage()) { $0.add($1.value) }
  }
}
