import BorealisService
import BorealisSystem
import Foundation

/// Finds out from the log of a running host that its database server keeps failing to start.
///
/// The host reports that nowhere else, because it keeps trying. Hosts of all releases log such a failure alike.
struct ServerFailures {
  /// For how long starts must have failed, so that a short fault of the storage or of the writer does not count.
  private static let span: Duration = .seconds(10)
  /// The text of `EngineError.Code.cannotStart`, which is followed by the reason.
  private static let marker: String = ": cannotStart: "

  /// The reason of the latest failure, once the failures have lasted.
  private(set) var reason: String?
  /// The end of the part of the log that has been read, or nil to begin at its end.
  private var offset: UInt64?
  private var firstFailure: ContinuousClock.Instant?
  /// The latest failure if it is the refusal of a volume that was rolled back, which a host logs only once.
  private var rollback: String?

  init(isNewProcess: Bool = false) { offset = isNewProcess ? 0 : nil }

  /// Reads the new lines of the log in a host's directory, unless the instance runs; blocks.
  mutating func update(in directory: String, hasInstance: Bool) {
    guard !hasInstance else { return self = ServerFailures() }
    if let rollback, let firstFailure, platform.now - firstFailure >= Self.span { reason = rollback }
    guard let log = FileHandle(forReadingAtPath: directory + "/up.log"), let end = try? log.seekToEnd() else { return }
    let start: UInt64 = max(offset ?? end, end - min(end, 1 << 16))
    offset = end
    // Lines that cannot be read are skipped, because a host that keeps failing logs further ones.
    guard start < end, (try? log.seek(toOffset: start)) != nil, let data = try? log.read(upToCount: Int(end - start)),
      let latest = Self.lastReason(in: String(decoding: data, as: UTF8.self))
    else { return }
    let since: ContinuousClock.Instant = firstFailure ?? platform.now
    (firstFailure, rollback) = (since, latest.hasPrefix(RollbackGuard.finding) ? latest : nil)
    if platform.now - since >= Self.span { reason = latest }
  }

  /// Returns the reason of the last failed start in a part of the log, with the indented lines of the server's own log.
  static func lastReason(in text: String) -> String? {
    guard let found = text.range(of: marker, options: .backwards) else { return nil }
    let lines: [Substring] = text[found.upperBound...].split(separator: "\n")
    let excerpt: String = lines.dropFirst().prefix { $0.hasPrefix(" ") }.map { " " + $0.drop { $0 == " " } }.joined()
    return String((lines.first ?? "").prefix(500)) + String(excerpt.suffix(500))
  }
}
