import BorealisCore
import BorealisVolume
import BorealisWire

// Objects that are deleted: their writer gives them back extent by extent, each in a mini-transaction of its own.
//
// Which extent is next is the writer's own affair: the records tell the oracle when they are sent. That is soon enough
// for everybody but the writer itself, since others see a change only when it is durable.
extension Simulation {
  /// Gives back extents of an object, all or only some: whoever deletes it may be stopped on the way.
  func deleteObject(on writer: SimulatedWriter) {
    let object = ObjectID(1 + clientChance.below(UInt64(options.objects)))
    delete(object, steps: Int(clientChance.within(1...8)), on: writer)
  }
  /// Takes some steps of `VolumeWriterHost.discard`: the extents, then what is inherited, then the extents again.
  ///
  /// Until the last one, nothing is promised of the object's pages.
  func delete(_ object: ObjectID, steps: Int, on writer: SimulatedWriter) {
    guard writer.destination == nil else { return }
    let mark = Oracle.Write(page: shown.pageCount + Int(object.value) - 1, offset: 0, bytes: [1])
    for _ in 0..<steps {
      switch discardExtent(of: object, showing: [mark], on: writer) {
      case .discarded: continue
      case .refused: return
      case .noneLeft: guard options.isBackedUp else { return }
      }
      guard let heir = writer.activeHeir, !heir.owned.contains(object) else {
        // As a file system notes that the object is gone.
        let pages = shown.indices.filter { shown.page($0).object == object }
        let note = drawWrite(pages[0], bytes: 16)
        guard let raw = owning([note], on: writer) else { return }
        let gone = (pages + [mark.page]).map { Oracle.Write(page: $0, offset: 0, bytes: [], isDiscard: true) }
        _ = commitRaw(raw, showing: gone + [note], on: writer)
        return
      }
      guard ownAll(of: object, showing: [mark], as: heir, on: writer) else { return }
    }
  }
  /// Whether an object is being deleted.
  func isBeingDeleted(_ object: ObjectID, _ view: Oracle.View) -> Bool {
    shown.version(shown.pageCount + Int(object.value) - 1, view).bytes[0] != 0
  }

  enum DiscardOutcome { case discarded, refused, noneLeft }
  /// Gives back one extent of an object.
  func discardExtent(of object: ObjectID, showing: [Oracle.Write], on writer: SimulatedWriter) -> DiscardOutcome {
    guard let process = writer.writer else { return .refused }
    let first = process.machine.nextLSN
    writer.effects.removeAll()
    let ended: LSN?
    do throws(VolumeError) {
      ended = try process.machine.discardExtent(of: object, timestamp: wallClock, now: now, into: &writer.effects)
    } catch {
      noteRefusal(error, by: writer)
      settleWriter(writer, process)
      return .refused
    }
    guard let last = ended else {
      settleWriter(writer, process)
      return .noneLeft
    }
    counts.discards += 1
    let number = noteCommit([], showing: showing, first: first, last: last, by: writer)
    writer.discards.append(.init(transaction: number, object: object, first: first, last: last))
    story.detail(now, "\(writer.peer) discards an extent of object \(object): \(last)")
    settleWriter(writer, process)
    awaitDurable(number, last, on: writer)
    return .discarded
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
