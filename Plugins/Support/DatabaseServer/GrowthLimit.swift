import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Synchronization

/// Reserves the last free space of the storage nodes for the engine's WAL, by stopping the growth of tables first.
///
/// Full disks block all commits, including that of `DROP TABLE`. Refusing growth earlier only fails the statement, and
/// the server keeps running. Space is *granted* when the server extends a file. Granted space that is not yet written
/// does not count as free, because the server later writes its buffers regardless of the remaining space.
package final class GrowthLimit: Sendable {
  /// The divisor that limits the space reserved for the WAL to a fraction of the total capacity.
  ///
  /// The same fraction is reserved in addition for the WAL that replication slots retain.
  package static let logPart: UInt64 = 16
  /// The time for which a check of the free space stays valid, unless tables grow by `recheckBytes` before then.
  private static let recheckMilliseconds: UInt64 = 100
  private static let recheckBytes: UInt64 = 1 << 20
  /// The free space that a storage node with the default configuration needs to keep working: 16 MiB each for incoming
  /// records, for the next chunk of its log, and for the pages into which it coalesces a chunk.
  private static let nodeBytes: UInt64 = 48 << 20
  /// The extra free space that is required to resume growth within `marginMilliseconds` after it has stopped.
  ///
  /// The size of a node's log fluctuates by one chunk, so without the margin, growth would stop and resume repeatedly,
  /// with a cluster event each time.
  private static let (marginBytes, marginMilliseconds): (UInt64, UInt64) = (16 << 20, 10_000)

  private struct LastCheck: Sendable {
    var isShort = false
    var until = Instant.zero
    var marginEnd = Instant.zero
    /// The value of `PromisedSpace.granted` at the last check.
    var granted: UInt64 = 0
  }
  /// The space that was granted to the writer's files, or nil for a reader.
  package let promised: PromisedSpace?
  private let freeSpace: @Sendable () -> MountCapacity
  private let reserve: ByteCount
  /// Receives the reason when growth stops, and nil when it resumes.
  private let onChange: @Sendable (String?) -> Void
  private let isOn = Atomic(false)
  private let lastCheck = Mutex(LastCheck())

  /// Creates a limit, or returns nil if `options` has no way to measure the free space.
  package init?(
    _ options: any ServerOptions, promised: PromisedSpace? = nil,
    onChange: @escaping @Sendable (String?) -> Void = { _ in }
  ) {
    guard let freeSpace = options.freeSpace else { return nil }
    self.freeSpace = freeSpace
    self.promised = promised
    self.onChange = onChange
    reserve = options.reserve
  }
  /// Enables the limit; call it only after WAL replay, during which a refused write would end the server.
  package func begin() { isOn.store(true, ordering: .releasing) }

  /// Whether files must stop growing.
  package var refusesGrowth: Bool {
    guard isOn.load(ordering: .acquiring) else { return false }
    let now = SystemClock.now
    return lastCheck.withLock { lastCheck in
      let granted = promised?.granted ?? 0
      guard now >= lastCheck.until || granted &- lastCheck.granted >= Self.recheckBytes else {
        return lastCheck.isShort
      }
      let wasShort = lastCheck.isShort
      // The unwritten bytes are read before the free space, so that a page that is written in between counts twice
      // instead of not at all.
      let owed = promised?.bytes(now: now).value ?? 0
      let capacity = freeSpace()
      // `part` is added a second time for the WAL that replication slots may retain, which can grow at any time.
      let part = capacity.total.value / Self.logPart
      let kept = min(reserve.value, part) + part + Self.nodeBytes
      let margin = wasShort && now < lastCheck.marginEnd ? Self.marginBytes : 0
      lastCheck.isShort = capacity.free.value < kept + owed + margin
      lastCheck.until = now.advanced(byMilliseconds: Self.recheckMilliseconds)
      lastCheck.granted = granted
      guard lastCheck.isShort != wasShort else { return wasShort }
      lastCheck.marginEnd = now.advanced(byMilliseconds: Self.marginMilliseconds)
      // `onChange` is called under the lock, so that its last call has the current state.
      onChange(
        wasShort
          ? nil
          : "free space for table growth: \(capacity.free) is free, accepted rows may still need "
            + "\(ByteCount(owed)), and \(ByteCount(kept)) is reserved for the WAL")
      return lastCheck.isShort
    }
  }
  /// Rechecks the free space after growth has stopped, so that `onChange` is called even if no file tries to grow.
  package func recheck() { if lastCheck.withLock({ $0.isShort }) { _ = refusesGrowth } }
}
