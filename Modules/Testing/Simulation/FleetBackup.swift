import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// Archives the log of a `FleetWorld`, and answers the nodes' requests for pages in place of `DamagedPageRestorer`.
final class FleetBackup {
  /// Whether new log is archived; once this is false, the backup becomes stale.
  var isArchiving = true
  /// Whether requests for pages are answered.
  var isReadable = true
  private(set) var head = ArchivePosition(.zero, run: 0)
  private let world: FleetWorld
  private let sinks = SimulatedSinks()
  private let sink: SimulatedSink
  private var archiver: LogArchiver?
  /// The archiver runs, each of which is numbered by the epoch of its writer.
  private var runs: [UInt32] = []

  init(_ world: FleetWorld) {
    self.world = world
    sink = sinks.add(pageSize: FleetWorld.pageSize, plantedBug: world.plantedBug)
  }

  /// Stores the durable log, and answers the waiting requests; `replies` are the messages from the nodes.
  func step(replies: [[UInt8]]) throws {
    guard let writer = world.writer, let opened = world.opened else { return }
    let (batches, vdl) = (writer.machine.takeDurableBatches(), writer.machine.vdl)
    if runs.last != opened.epoch.value {
      runs.append(opened.epoch.value)
      archiver = LogArchiver(
        after: head, time: 0, run: opened.epoch.value, truncation: opened.truncation,
        envelope: MessageHeader(volume: FleetWorld.volume, sender: FleetWorld.observer, volumeEpoch: opened.epoch))
    }
    var out: [Outgoing] = []
    if isArchiving {
      for batch in batches { archiver?.add(batch) }
      for reply in replies { archiver?.receive(reply, vdl: vdl) }
      if let cut = archiver?.take(isDue: true) {
        try sink.store(cut.layer.name, cut.encoded(pageSize: FleetWorld.pageSize, compresses: true))
        head = cut.layer.through
      }
      if head.lsn < vdl { archiver?.pull(upTo: vdl, from: writer.machine.configurations, now: world.now, into: &out) }
    }
    writer.machine.holdLog(after: isArchiving ? head.lsn : nil)
    for request in writer.machine.takeBackupPageRequests() where isReadable {
      let ranges = RestorableRanges(sink.map, upTo: head, runs: runs, truncation: opened.truncation)
      guard let position = ranges.positions(for: request).first else { continue }
      out.append(request.reply(with: try SimulatedPast(sink, at: position, sinks).own(request.page)))
    }
    world.send(out)
  }

  /// Stores a base backup of `pages`, which must be ascending and as of `head`, and deletes all older objects.
  func replaceBase(with pages: [(page: PageID, image: [UInt8])]) throws {
    let base = ArchiveBase(begin: head.lsn, end: head.lsn, run: head.run, time: 1)
    var part = LayerWriter(pageSize: FleetWorld.pageSize, compresses: true)
    for (page, image) in pages { image.withUnsafeBytes { part.add(page, lsn: .zero, kind: .image, payload: $0) } }
    try sink.store(base.partName(0), part.finish(commits: []))
    try sink.store(base.name, [])
    let needed = sink.map.needed(upTo: head, since: .max, budget: .max)
    for name in sink.all.names where !needed.contains(name) { sink.delete(name) }
  }
}
