import BorealisCore
import BorealisVolume
import BorealisWire

// Objects that are deleted: their writer gives them back extent by extent, each in a mini-transaction of its own.
//
// Which extent is next is the writer's own affair: the records tell the oracle when they are sent. That is soon enough
// for everybody but the writer itself, since others see a change only when it is durable.
extension Simulation {
  /// Gives back extents of an object, all or only some: whoever deletes it may be stopped on the way.
  func discardExtents(on writer: SimulatedWriter) {
    let object = ObjectID(1 + clientChance.below(UInt64(options.objects)))
    for _ in 0..<clientChance.within(1...8) {
      guard let process = writer.writer else { return }
      let first = process.machine.nextLSN
      writer.effects.removeAll()
      var ended: LSN?
      do throws(VolumeError) {
        ended = try process.machine.discardExtent(of: object, timestamp: wallClock, now: now, into: &writer.effects)
      } catch {
        noteRefusal(error, by: writer)
      }
      guard let last = ended else { return settleWriter(writer, process) }
      counts.discards += 1
      let number = noteCommit([], first: first, last: last, by: writer)
      writer.discards.append(.init(transaction: number, object: object, first: first, last: last))
      story.detail(now, "\(writer.peer) gives an extent of object \(object) back: \(last)")
      settleWriter(writer, process)
      awaitDurable(number, last, on: writer)
    }
  }

  /// A writer sends the record of a discarded page; those that went with their extent are news to the oracle.
  func discarded(_ header: RecordHeader, by peer: PeerID) {
    guard let page = oracle.index(of: header.page), let writer = writers.first(where: { $0.peer == peer }),
      let discard = writer.discards.first(where: {
        $0.object == header.page.object && $0.first <= header.lsn && header.lsn <= $0.last
      })
    else { return }
    oracle.add(Oracle.Write(page: page, offset: 0, bytes: [], isDiscard: true), to: discard.transaction)
  }

  /// Whether a writer may have given a page back in records that it has not sent: then nobody can say what its head is.
  func isUndecided(_ page: Int, on writer: SimulatedWriter) -> Bool {
    writer.discards.removeAll { discard in
      (discard.first.value...discard.last.value).allSatisfy { ledger.entry(LSN($0)) != nil }
    }
    let object = oracle.page(page).object
    return writer.discards.contains { $0.object == object }
  }
}
