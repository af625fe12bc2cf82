import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisSystem

/// The time by which audit records and the backups of deleted clusters are removed; all calls block.
///
/// It follows the wall clock, but a jump or a period of downtime counts only a day later. The file `clock.json` keeps
/// the jumps and the last reading, so that a restart with a wrong clock is a jump too.
package struct ExpiryTime: Sendable {
  private struct Record: Codable, Equatable, Sendable {
    var format: Int = 1
    var last: UInt64?
    var skipped: [ClosedRange<UInt64>] = []
  }
  package static let fileName: String = "clock.json"
  private let path: String
  private var watch: ClockWatch
  private var record: Record

  package init(in directory: String, wallClock: UInt64) {
    path = "\(directory)/\(Self.fileName)"
    // A file that cannot be read counts as missing, as it is in the directory of an earlier release.
    record = Files.text(of: path).flatMap { try? StoredJSON.decode($0, at: directory) } ?? Record()
    watch = ClockWatch(.init(wall: wallClock, monotonic: 0))
  }

  /// Returns the time up to which things have expired.
  ///
  /// - Parameters:
  ///   - wallClock: The present time, in nanoseconds since 1970.
  ///   - elapsed: The time since the initialization, by a monotonic clock.
  ///   - writing: A function that runs the write of the file.
  /// - Returns: The time in nanoseconds since 1970.
  package mutating func read(
    wallClock: UInt64, elapsed: Duration, writing: (() throws -> Void) throws -> Void = { try $0() }
  ) -> UInt64 {
    let reading = ClockWatch.Reading(wall: wallClock, monotonic: elapsed.nanoseconds)
    let new: [ClockJump?] = [watch.resume(after: record.last), watch.observe(reading)]
    var skipped: [ClosedRange<UInt64>] = record.skipped
    for case let jump? in new where !jump.isSetBack { skipped.append(jump.from...jump.to) }
    let time: UInt64 = skipped.map { ClockJump(from: $0.lowerBound, to: $0.upperBound) }.expiryTime(at: wallClock)
    let next = Record(last: wallClock, skipped: skipped.filter { $0.upperBound + ClockJump.probation > time })
    let age: UInt64 = max(wallClock, record.last ?? 0) - min(wallClock, record.last ?? 0)
    guard next.skipped != record.skipped || age >= Duration.seconds(30).nanoseconds else { return time }
    // After a failure, the next start finds an earlier reading, and treats the time since then as a jump.
    try? writing { [path] in try Files.write(StoredJSON.encode(next), to: path, mode: 0o600) }
    record = next
    return time
  }
}
