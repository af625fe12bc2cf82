import BorealisCore
import BorealisVolume
import BorealisWire

// The writer deletes an object by discarding its extents, each in a separate mini-transaction.
//
// The writer chooses which extent is next, so the oracle learns the affected pages only when the records are sent. This
// delay matters only for the writer's own reads, because other instances see a change only once it is durable.
//
// There are two oracles: `oracle` has the pages that the storage nodes store, and `shown` has the pages that clients
// must see, including inherited ones. The argument `showing` lists the writes that a commit adds to `shown`.
extension Simulation {
  /// Deletes a random object, possibly stopping partway as an interrupted deletion would.
  func deleteObject(on writer: SimulatedWriter) {
    let object = ObjectID(1 + clientChance.below(UInt64(options.objects)))
    delete(object, steps: Int(clientChance.within(1...8)), on: writer)
  }
  /// Performs at most `steps` steps of deleting an object, in the order of `VolumeWriterHost.discard`.
  ///
  /// It first discards the object's extents. If the object inherits pages, it then marks the object as inheriting none,
  /// so that reads no longer find them in the backup, and discards any extents that were allocated in the meantime. The
  /// object's contents are undefined until the last step. Nothing is deleted while the writer has yet to clone or
  /// backtrack the volume to `writer.destination`.
  func delete(_ object: ObjectID, steps: Int, on writer: SimulatedWriter) {
    guard writer.destination == nil else { return }
    // `shown` has one additional page for each object, whose first byte is 1 while that object is being deleted.
    let mark = Oracle.Write(page: shown.pageCount + Int(object.value) - 1, offset: 0, bytes: [1])
    for _ in 0..<steps {
      switch discardExtent(of: object, showing: [mark], on: writer) {
      case .discarded: continue
      case .refused: return
      case .noneLeft: guard options.isBackedUp else { return }
      }
      guard let inheritedState = writer.activeInheritedState, !inheritedState.owned.contains(object) else {
        // The last step commits a small write, which stands for a file system's record that the object is deleted.
        let pages = shown.indices.filter { shown.page($0).object == object }
        let note = drawWrite(pages[0], bytes: 16)
        guard let raw = owning([note], on: writer) else { return }
        let gone = (pages + [mark.page]).map { Oracle.Write(page: $0, offset: 0, bytes: [], isDiscard: true) }
        _ = commitRaw(raw, showing: gone + [note], on: writer)
        return
      }
      guard ownAll(of: object, showing: [mark], as: inheritedState, on: writer) else { return }
    }
  }
  /// Whether an object is being deleted.
  func isBeingDeleted(_ object: ObjectID, _ view: Oracle.View) -> Bool {
    shown.version(shown.pageCount + Int(object.value) - 1, view).bytes[0] != 0
  }

  enum DiscardOutcome { case discarded, refused, noneLeft }
  /// Discards one extent of an object.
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

  /// Adds a sent discard record to the oracle if it belongs to a discarded extent.
  func discarded(_ header: RecordHeader, by peer: PeerID) {
    guard let page = oracle.index(of: header.page), let writer = writers.first(where: { $0.peer == peer }),
      let discard = writer.discards.first(where: {
        $0.object == header.page.object && $0.first <= header.lsn && header.lsn <= $0.last
      })
    else { return }
    oracle.add(Oracle.Write(page: page, offset: 0, bytes: [], isDiscard: true), to: discard.transaction)
  }

  /// Returns whether unsent records may discard the page, in which case the oracle cannot predict its latest version.
  func isUndecided(_ page: Int, on writer: SimulatedWriter) -> Bool {
    writer.discards.removeAll { discard in
      (discard.first.value...discard.last.value).allSatisfy { ledger.entry(LSN($0)) != nil }
    }
    let object = oracle.page(page).object
    return writer.discards.contains { $0.object == object }
  }
}
