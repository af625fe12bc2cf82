import BorealisSystem

/// Finds out whether a machine can write to its directory, which hosts and the leader need.
final class DiskProbe: Sendable {
  private static let timeout: Duration = .seconds(10)

  private let directory: String
  private let state: Guarded<(began: ContinuousClock.Instant?, failure: String?)> = Guarded((nil, nil))

  init(in directory: String) { self.directory = directory }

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
        try platform.writing { try Files.write("\n", to: directory + "/disk.probe", mode: 0o600) }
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
