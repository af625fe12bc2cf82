import BorealisService
import BorealisSystem

/// The `ExpiryTime` of a service, by which it removes audit records and the backups of deleted clusters.
///
/// On several machines, each has its own file, and the time in which it did not lead counts as downtime.
final class ExpiryClock: Sendable {
  private let origin: ContinuousClock.Instant = platform.now
  private let state: Serialized<ExpiryTime>
  private let result: Guarded<UInt64?> = Guarded(nil)

  /// The result of the last call of `time`; unlike the other members, it does not block.
  var lastTime: UInt64? { result.withLock { $0 } }

  /// Stores a first reading, so that a machine that has never led notices a jump before it does.
  static func prepare(in directory: String) {
    if !Files.exists("\(directory)/\(ExpiryTime.fileName)") { ExpiryClock(in: directory).time() }
  }

  init(in directory: String, wallClock: UInt64 = platform.wallClock) {
    state = Serialized(ExpiryTime(in: directory, wallClock: wallClock))
  }

  /// Returns the time up to which backups have expired; call it about once a minute.
  @discardableResult func time(wallClock: UInt64 = platform.wallClock) -> UInt64 {
    let elapsed: Duration = platform.now - origin
    return state.withLock { state in
      let time: UInt64 = state.read(wallClock: wallClock, elapsed: elapsed) { try platform.writing($0) }
      result.withLock { $0 = time }
      return time
    }
  }
}
