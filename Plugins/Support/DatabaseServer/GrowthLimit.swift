import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Synchronization

/// Keeps the last room of the storage nodes' disks for the log: tables stop growing before the disks are full.
///
/// On disks that are full all commits wait, and `DROP TABLE` with them. Refused a little earlier, growth is an error
/// that a server knows how to handle: the statement fails, the server goes on. Room that tables were granted and have
/// not taken yet does not count as free, since the server writes its buffers whatever is left by then.
package final class GrowthLimit: Sendable {
  /// The log gets at most one part in so many of the capacity, and replication may retain as much in addition.
  package static let logPart: UInt64 = 16
  /// The disks are looked at again after so long, and sooner where tables have grown by `freshBytes`.
  private static let freshMilliseconds: UInt64 = 100
  private static let freshBytes: UInt64 = 1 << 20
  /// What a storage node needs to go on, with the default sizes: 16 MiB each for the records on their way to it, for
  /// the next chunk of its log, and for the pages that it folds a chunk into before that chunk is free.
  private static let nodeBytes: UInt64 = 48 << 20
  /// For ten seconds after tables have stopped, they need a chunk more to grow again: the nodes' logs come and go by so
  /// much, and each change is an event.
  private static let (marginBytes, marginMilliseconds): (UInt64, UInt64) = (16 << 20, 10_000)

  private struct Finding: Sendable {
    var isShort = false
    var until = Instant.zero
    var marginEnd = Instant.zero
    /// `PromisedRoom.granted` when the disks were looked at.
    var granted: UInt64 = 0
  }
  /// What the writer's files were granted; nil for a reader, which does not know.
  package let promised: PromisedRoom?
  private let room: @Sendable () -> MountCapacity
  private let reserve: ByteCount
  /// Is told that tables grow no more, and why; nil: they may again.
  private let onChange: @Sendable (String?) -> Void
  private let isOn = Atomic(false)
  private let finding = Mutex(Finding())

  /// Fails where nothing is known of the room.
  package init?(
    _ options: any ServerOptions, promised: PromisedRoom? = nil,
    onChange: @escaping @Sendable (String?) -> Void = { _ in }
  ) {
    guard let room = options.freeSpace else { return nil }
    self.room = room
    self.promised = promised
    self.onChange = onChange
    reserve = options.reserve
  }
  /// Lets it refuse from now on; before, a server may be recovering, and what it replays must go on.
  package func begin() { isOn.store(true, ordering: .releasing) }

  /// Whether files should grow no more.
  package var refusesGrowth: Bool {
    guard isOn.load(ordering: .acquiring) else { return false }
    let now = SystemClock.now
    return finding.withLock { finding in
      let granted = promised?.granted ?? 0
      guard now >= finding.until || granted &- finding.granted >= Self.freshBytes else { return finding.isShort }
      let wasShort = finding.isShort
      // In this order, a page that is written in between counts twice instead of not at all.
      let owed = promised?.bytes(now: now).value ?? 0
      let capacity = room()
      // What replication slots may keep comes on top: it can grow at any time.
      let part = capacity.total.value / Self.logPart
      let kept = min(reserve.value, part) + part + Self.nodeBytes
      let margin = wasShort && now < finding.marginEnd ? Self.marginBytes : 0
      finding.isShort = capacity.free.value < kept + owed + margin
      (finding.until, finding.granted) = (now.advanced(byMilliseconds: Self.freshMilliseconds), granted)
      guard finding.isShort != wasShort else { return wasShort }
      finding.marginEnd = now.advanced(byMilliseconds: Self.marginMilliseconds)
      // Told under the lock, so that the last word is the one that holds.
      onChange(
        wasShort
          ? nil
          : "free space for table growth: \(capacity.free) is free, accepted rows may still need "
            + "\(ByteCount(owed)), and \(ByteCount(kept)) is reserved for the WAL")
      return finding.isShort
    }
  }
  /// Sees whether there is room again, where there was none: nobody may ask for any meanwhile.
  package func lookAgain() { if finding.withLock({ $0.isShort }) { _ = refusesGrowth } }
}
