import BorealisCore

/// Names the hold on a backtrack's target, so that a listing shows which commits inherit pages from that target.
///
/// The name has the time at which the backtrack began, and the time in milliseconds is appended when its copy ends. It
/// also identifies the history, because the source of a clone gets a hold with the same name.
package enum BacktrackHold {
  package static let prefix: String = "backtrack-"

  private static func prefix(in history: UInt64) -> String {
    "\(prefix)\(hexadecimal(history & 0xFFFF_FFFF, digits: 8))-"
  }
  package static func name(in history: UInt64, at time: UInt64) -> String {
    prefix(in: history) + hexadecimal(time, digits: 16)
  }
  /// Returns the times of the copies whose holds are among the objects `pins`; an unfinished one ends at `.max`.
  package static func times(of pins: [String], in history: UInt64) -> [ClosedRange<UInt64>] {
    let folder = ArchiveName.holds + prefix(in: history)
    var ends: [UInt64: UInt64] = [:]
    for pin in pins where pin.hasPrefix(folder) {
      let fields = pin.dropFirst(folder.count).prefix { $0 != "." }.split(separator: "-")
      guard let start = fields.first.flatMap({ UInt64($0, radix: 16) }) else { continue }
      let end: UInt64 = fields.dropFirst().first.flatMap { UInt64("\($0)999999") } ?? .max
      ends[start] = min(ends[start] ?? .max, end)
    }
    return ends.sorted { $0.key < $1.key }.map { min($0.key, $0.value)...max($0.key, $0.value) }
  }
}
