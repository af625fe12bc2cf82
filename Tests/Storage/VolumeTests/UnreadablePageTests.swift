import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

/// What the writer does about pages that no storage node can read; each group has space for one extent.
@Suite struct UnreadablePageTests {
  private let volume: TestVolume

  init() {
    var options = TestVolume.Options()
    options.groups = 4
    (options.writer.extentPages, options.writer.groupPages, options.writer.firstExtentPages) = (4, 4, 0)
    volume = TestVolume(options)
  }
  @discardableResult private func write(_ id: PageID, group: UInt32) throws -> LSN {
    let lsn = try volume.commit(DurabilityTests.write(id, 1))
    try #require(volume.quiesce() && volume.issued[lsn]?.group.value == group)
    return lsn
  }
  private func discard(_ object: UInt64) throws {
    _ = try volume.writer.discardExtent(of: ObjectID(object), timestamp: 1, now: volume.now, into: &volume.effects)
    volume.absorb()
    try #require(volume.quiesce())
    volume.tick(milliseconds: 100)
    volume.settle()
  }
  /// Starts a new writer, whose first messages are left in flight.
  private func reopen() {
    var configuration = volume.options.writer
    configuration.pageSize = volume.options.pageSize
    volume.writer = VolumeWriter(
      opened: volume.reopened(epoch: 2), configuration: configuration, instance: TestVolume.writerPeer, now: volume.now)
    volume.writer.start(now: volume.now, into: &volume.effects)
    volume.absorb()
  }
  private func receive(_ message: Message, from node: PeerID = .node(NodeID(1))) {
    var header = volume.writer.envelope(0)
    header.sender = node
    volume.receive(message.encoded(header))
  }
  private func ranges(_ id: PageID, version: LSN) -> [ClosedRange<LSN>] {
    // The backup is not asked for a version that the writer has in its cache.
    volume.writer.pages.cache.remove(id)
    receive(.readPage(request: 1, page: id, readPoint: volume.writer.vdl, requiredSCL: version))
    return volume.writer.takeBackupPageRequests().flatMap(\.ranges)
  }

  @Test(arguments: [false, true]) func aTombstoneIsNotRestoredFromItsTimeInAnotherGroup(reopens: Bool) throws {
    let tombstone = try write(page(1, 0), group: 0).advanced(by: 1)
    try discard(1)
    try write(page(2, 0), group: 0)
    try write(page(1, 0), group: 1)
    #expect(ranges(page(1, 0), version: tombstone) == [tombstone...tombstone])
    try discard(1)
    try discard(2)
    let returned = volume.writer.nextLSN
    let written = try write(page(1, 1), group: 0)
    let end = try write(page(1, 2), group: 0)
    if reopens { reopen() }
    volume.settle()
    #expect(ranges(page(1, 0), version: tombstone) == [returned...end, tombstone...tombstone])
    #expect(ranges(page(1, 1), version: written) == [written...end])
  }

  @Test(arguments: [UInt64(0), 1]) func theWriterSuppliesOnlyTheCurrentCatalog(index: UInt64) throws {
    let id = PageID(object: .catalog, index: index)
    let old = try write(page(1, 0), group: 0)
    let current = try write(page(2, 0), group: 1)
    for point in [old, current] {
      let stored = try #require(volume.nodes[0].segments[ProtectionGroupID(0)]?.page(id, at: point, pageSize: 512))
      receive(.readPage(request: 1, page: id, readPoint: point, requiredSCL: stored.lsn))
      let images = try volume.inFlight.compactMap { sent -> [UInt8]? in
        guard case .pageImage(1, stored.lsn, let image) = try Message.decode(sent.bytes).message else { return nil }
        return image + [UInt8](repeating: 0, count: 512 - image.count)
      }
      #expect(images == (point == current ? [stored.image] : []))
    }
  }

  @Test(arguments: [RejectReason.damaged, .notComplete])
  func onlyLastingDamageOfTheCatalogFailsTheOpening(reason: RejectReason) throws {
    try write(page(1, 0), group: 0)
    reopen()
    while let sent = volume.inFlight.popLast() {
      guard case .readPage(let request, _, _, _) = try Message.decode(sent.bytes).message else { continue }
      receive(.reject(request: request, reason: reason, configuration: nil), from: sent.to)
    }
    volume.tick(milliseconds: 1000)
    let early = volume.writer.openFailure
    volume.tick(milliseconds: 5000)
    let late = volume.writer.openFailure
    #expect(early == nil)
    #expect(late?.hint.contains("borealis restore") == (reason == .damaged ? true : nil))
  }
}
