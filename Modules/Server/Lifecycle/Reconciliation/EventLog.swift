import BorealisParsing
import BorealisSystem
import Foundation

/// The API service's events of the last 14 days, up to a size limit, in memory and in the file `events.log`.
///
/// The file is not synced, so a power loss can lose the latest events. An event that cannot be written is kept only in
/// memory.
final class EventLog: Sendable {
  private static let retention: UInt64 = 14 * 86_400 * 1_000_000_000
  private static let (countMax, bytesMax) = (50_000, 8 << 20)

  /// Receives each new event as a line of the file.
  let onLine = Callback<@Sendable (String) -> Void>()
  /// The hosts of a service on several machines, which events describe by their instances and machines.
  let hosts: HostNames = HostNames()
  private let path: String
  private let kept: Guarded<[LifecycleEvent]>

  /// Reads the events of earlier processes; blocks.
  init(in directory: String) {
    let (path, decoder) = (directory + "/events.log", JSONDecoder())
    let lines = [path + ".1", path].flatMap { Files.bytes(of: $0, bytesMax: 2 * Self.bytesMax).split(separator: 10) }
    let found = lines.suffix(Self.countMax).compactMap { try? decoder.decode(LifecycleEvent.self, from: Data($0)) }
    (self.path, kept) = (path, Guarded(found.sorted { $0.time < $1.time }))
  }

  func add(_ event: LifecycleEvent) {
    let line = JSONText.encode(event)
    kept.withLock { events in
      events.insert(event, at: events.lastIndex { $0.time <= event.time }.map { $0 + 1 } ?? 0)
      if events.count > Self.countMax { events.removeFirst(Self.countMax / 10) }
      Files.append(line, to: path, bytesMax: Self.bytesMax)
    }
    onLine.current?(line)
  }
  /// Appends the events that the leader has sent from another machine to `events.log` in a directory.
  static func append(_ lines: [String], in directory: String) {
    for line in lines { Files.append(line, to: directory + "/events.log", bytesMax: bytesMax) }
  }
  /// Adds an event of a cluster, or of one of its instances.
  func add(
    _ message: String, _ category: String, of cluster: ClusterRecord, instance: String? = nil,
    time: UInt64 = platform.wallClock
  ) {
    let name = cluster.instances.first { $0.id == instance }?.identifier
    let text: String = hosts.describing(message, of: cluster)
    add(
      LifecycleEvent(
        time: time, region: cluster.region, sourceType: name == nil ? "db-cluster" : "db-instance",
        source: name ?? cluster.identifier, category: category, message: text))
  }
  func add(_ message: String, _ category: String, of snapshot: SnapshotRecord) {
    add(
      LifecycleEvent(
        time: platform.wallClock, region: snapshot.region, sourceType: "db-cluster-snapshot",
        source: snapshot.identifier, category: category, message: message))
  }

  func events(since time: UInt64) -> [LifecycleEvent] {
    let oldest = max(time, platform.wallClock - Self.retention)
    return kept.withLock { events in Array(events[(events.lastIndex { $0.time < oldest }.map { $0 + 1 } ?? 0)...]) }
  }
  /// Returns the time of the last event of a cluster, or 0.
  func lastTime(of cluster: ClusterRecord) -> UInt64 {
    kept.withLock { $0.last { $0.source == cluster.identifier && $0.region == cluster.region }?.time ?? 0 }
  }
}
