import BorealisCore
import BorealisGlobal
import BorealisSystem
import BorealisVolume

/// Passes one page write of a secondary Region to the replication thread, which commits it in the next LSN gap.
///
/// While the volume stores the primary Region's records with their original LSNs, the LSNs of such a gap are the only
/// ones that the secondary's own writes can use. Only the secondary's archiver writes through this class, and always to
/// the page that identifies the volume's backup history, so a newer write can replace a pending one.
final class PendingGapWrite: Sendable {
  /// The time for which a local write waits for an LSN gap, in milliseconds.
  private static let gapTimeout: UInt64 = 2000

  private let pending: Guarded<PageWrite?> = Guarded(nil)

  var current: PageWrite? { pending.withLock { $0 } }
  /// Records that `write` is durable; a different write that has replaced it stays pending.
  func complete(_ write: PageWrite) { pending.withLock { if $0 == write { $0 = nil } } }

  /// Replaces the pending write, and blocks until it is durable; after an error, it stays pending.
  func submit(_ write: PageWrite, while isOpen: () -> Bool) throws(VolumeError) {
    pending.withLock { $0 = write }
    let (deadline, pause) = (SystemClock.now.advanced(byMilliseconds: Self.gapTimeout), ThreadSignal())
    while pending.withLock({ $0 != nil }) {
      guard isOpen() else { throw VolumeError(.closed, operation: "commit", outcome: .unknown) }
      guard SystemClock.now < deadline else {
        throw VolumeError(
          .unavailable, operation: "commit", outcome: .unknown,
          detail:
            "a secondary Region starts its backup only after it has caught up with the primary or has been promoted",
          advice: "run `borealis global status` to see its state")
      }
      pause.wait(milliseconds: 5)
    }
  }
}
