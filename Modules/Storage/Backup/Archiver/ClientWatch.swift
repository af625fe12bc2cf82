import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// Observes once a second whether a writer's clients are active, for the archiver's jobs and for the storage nodes.
///
/// The nodes must be told, because they do not see the reads that the writer's caches serve.
final class ClientWatch: Sendable {
  private let volume: Volume
  private let activity: Guarded<ClientActivity>

  init(_ volume: Volume) {
    self.volume = volume
    activity = Guarded(ClientActivity(operations: Self.operations(of: volume), now: SystemClock.now))
  }
  private static func operations(of volume: Volume) -> UInt64 {
    let statistics: VolumeWriterStatistics = volume.statistics
    return statistics.commits + statistics.cacheHits + statistics.cacheMisses
  }

  var areClientsActive: Bool { activity.withLock { $0.isActive(now: SystemClock.now) } }

  /// Runs until the task is cancelled or the writer has ended.
  func run() async {
    let header: MessageHeader = MessageHeader(
      volume: volume.access.volume, sender: volume.access.newPeer(), volumeEpoch: volume.epoch, group: .activityNotice)
    let notice: [UInt8] = Message.statusRequest.encoded(header)
    while (try? await Task.sleep(for: SystemClock.untilNextSecond)) != nil, !volume.hasEnded {
      let operations: UInt64 = Self.operations(of: volume)
      guard activity.withLock({ $0.observe(operations: operations, now: SystemClock.now) }) else { continue }
      let members: [SegmentMember] = volume.configurations.flatMap(\.members).filter { $0.kind == .full }
      let out: [Outgoing] = Set(members.map(\.node)).sorted().map { Outgoing(to: .node($0), bytes: notice) }
      // A node in this process handles the message on the sender's thread, where it may wait for its lock.
      await onThread { [transport = volume.access.transport] in transport.send(out) }
    }
  }
}
