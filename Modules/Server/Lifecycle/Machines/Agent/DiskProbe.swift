import BorealisSystem

/// Finds out whether a machine can write to its directory, which hosts and the leader need.
///
/// Its file has the time of the last write and is removed at a shutdown, so it also reveals an `Interruption`.
final class DiskProbe: Sendable {
  private static let timeout: Duration = .seconds(10)

  private let directory: String
  private let state: Guarded<(began: ContinuousClock.Instant?, failure: String?)> = Guarded((nil, nil))

  private var path: String { directory + "/disk.probe" }

  init(in directory: String) { self.directory = directory }

  /// How the previous agent has ended, if `run` has not been called yet; release 0.5.0 leaves no time; blocks.
  var interruption: Interruption? { Files.text(of: path).flatMap { UInt64($0) }.map { Interruption(time: $0) } }
  /// Removes the file once `run` has ended its last write; blocks.
  func noteShutdown() {
    _ = waitUntil(seconds: 10) { state.withLock { $0.began == nil } }
    unlink(path)
  }

  /// Why the last write has failed or has not ended in time; it does not wait for the disk.
  var problem: String? {
    let (began, failure) = state.withLock { $0 }
    if let began, platform.now - began >= Self.timeout { return "a write to \(directory) has taken more than 10 s" }
    return failure
  }

  /// Writes and syncs a file every two seconds, and calls `onRepair` when that works again; blocks.
  func run(while isWanted: () -> Bool, onRepair: () -> Void) {
    while isWanted(), platform.plantedBug != .ignoreBrokenDisk {
      state.withLock { $0.began = platform.now }
      do {
        try platform.writing { try Files.write("\(platform.wallClock)", to: path, mode: 0o600) }
        if problem != nil { onRepair() }
        state.withLock { $0 = (nil, nil) }
      } catch {
        // The first error is kept, because each new text would be posted as an event.
        state.withLock { $0 = (nil, $0.failure ?? "\(error)") }
      }
      platform.sleep(milliseconds: 2000)
    }
  }
}
