import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Synchronization

/// Keeps the last room of the storage nodes' disks for the log: tables stop growing before the disks are full.
///
/// On disks that are full all commits wait, and `DROP TABLE` with them. Refused a little earlier, growth is an error
/// that PostgreSQL knows how to handle: the statement fails, the server goes on.
final class GrowthLimit: Sendable {
  /// What was found out is taken to be true for so long.
  private static let freshMilliseconds: UInt64 = 100

  private struct Finding: Sendable {
    var isShort = false
    var until = Instant.zero
  }
  private let room: @Sendable () -> MountCapacity
  private let reserve: ByteCount
  /// Is told that tables grow no more, and why; nil: they may again.
  private let onChange: @Sendable (String?) -> Void
  private let isOn = Atomic(false)
  private let finding = Mutex(Finding())

  /// nil where nothing is known of the room.
  init?(_ options: PostgreSQLOptions, onChange: @escaping @Sendable (String?) -> Void = { _ in }) {
    guard let room = options.room else { return nil }
    self.room = room
    self.onChange = onChange
    reserve = options.reserve
  }
  /// From now on; before, a server may be recovering, and what it replays must go on.
  func begin() { isOn.store(true, ordering: .releasing) }

  /// Whether files should grow no more.
  var refusesGrowth: Bool {
    guard isOn.load(ordering: .acquiring) else { return false }
    let now = SystemClock.now
    let (isShort, change) = finding.withLock { finding -> (Bool, (() -> Void)?) in
      guard now >= finding.until else { return (finding.isShort, nil) }
      let wasShort = finding.isShort
      let capacity = room()
      // What replication slots may keep comes on top: it can grow at any time.
      let part = capacity.total.value / LogRoom.part
      let kept = min(reserve.value, part) + part
      finding = Finding(
        isShort: capacity.free.value < kept, until: now.advanced(byMilliseconds: Self.freshMilliseconds))
      guard finding.isShort != wasShort else { return (wasShort, nil) }
      let words =
        "room on the disks: they have \(capacity.free), and tables grow only while \(ByteCount(kept)) are left for the log"
      return (finding.isShort, { [onChange, isShort = finding.isShort] in onChange(isShort ? words : nil) })
    }
    change?()
    return isShort
  }
  /// Sees whether there is room again, where there was none: nobody may ask for any meanwhile.
  func lookAgain() { if finding.withLock({ $0.isShort }) { _ = refusesGrowth } }
}
