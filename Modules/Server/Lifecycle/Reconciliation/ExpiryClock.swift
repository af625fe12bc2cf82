import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisSystem

/// The time by which a service removes audit records and the backups of deleted clusters.
///
/// It follows the wall clock, but a jump or a period of downtime counts only a day later. The file `clock.json` keeps
/// the jumps and the last reading, so that a restart with a wrong clock is a jump too. On several machines,
/// each has its own file, and the time in which it did not lead counts as downtime.
final class ExpiryClock: Sendable {
  private struct Record: Codable, Equatable, Sendable {
    var format: Int = 1
    var last: UInt64?
    var skipped: [ClosedRange<UInt64>] = []
  }
  private static let fileName: String = "clock.json"
  private let path: String
  private let origin: ContinuousClock.Instant = platform.now
  private let state: Serialized<(watch: ClockWatch, record: Record)>
  private let result: Guarded<UInt64?> = Guarded(nil)

  /// The result of the last call of `time`; unlike the other members, it does not block.
  var lastTime: UInt64? { result.withLock { $0 } }

  /// Stores a first reading, so that a machine that has never led notices a jump before it does.
  static func prepare(in directory: String) {
    if !Files.exists("\(directory)/\(fileName)") { ExpiryClock(in: directory).time() }
  }

  init(in directory: String, wallClock: UInt64 = platform.wallClock) {
    path = "\(directory)/\(Self.fileName)"
    // A file that cannot be read counts as missing, as it is in the directory of an earlier release.
    let record: Record? = Files.text(of: path).flatMap { try? StoredJSON.decode($0, at: directory) }
    state = Serialized((ClockWatch(.init(wall: wallClock, monotonic: 0)), record ?? Record()))
  }

  /// Returns the time up to which backups have expired; call it about once a minute.
  @discardableResult func time(wallClock: UInt64 = platform.wallClock) -> UInt64 {
    let reading = ClockWatch.Reading(wall: wallClock, monotonic: (platform.now - origin).nanoseconds)
    return state.withLock { state in
      let new: [ClockJump?] = [state.watch.resume(after: state.record.last), state.watch.observe(reading)]
      var skipped: [ClosedRange<UInt64>] = state.record.skipped
      for case let jump? in new where !jump.isSetBack { skipped.append(jump.from...jump.to) }
      let time: UInt64 = skipped.map { ClockJump(from: $0.lowerBound, to: $0.upperBound) }.expiryTime(at: reading.wall)
      result.withLock { $0 = time }
      let record = Record(last: reading.wall, skipped: skipped.filter { $0.upperBound + ClockJump.probation > time })
      let age: UInt64 = max(reading.wall, state.record.last ?? 0) - min(reading.wall, state.record.last ?? 0)
      guard record.skipped != state.record.skipped || age >= Duration.seconds(30).nanoseconds else { return time }
      // After a failure, the next start finds an earlier reading, and treats the time since then as a jump.
      try? platform.writing { try Files.write(StoredJSON.encode(record), to: path, mode: 0o600) }
      state.record = record
      return time
    }
  }
}
