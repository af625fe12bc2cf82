import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Bytes on a node's disk.
package struct DiskRange: Hashable, Sendable {
  package var file: StorageFile
  package var offset: UInt64
  package var length: Int

  package init(file: StorageFile, offset: UInt64, length: Int) {
    self.file = file
    self.offset = offset
    self.length = length
  }
}

// What the node is about to read from its disk. Whoever reads it before, and lets others have the node meanwhile, finds
// it in the system's page cache then. Nothing but the speed depends on it.
extension StorageNode {
  /// Adds the places that the answer to a `readPage` will be made of; none for other messages, and where it is refused.
  package mutating func places(toAnswer bytes: [UInt8], into places: inout [DiskRange]) {
    guard let (header, message) = try? Message.decode(bytes), case .readPage(_, let page, let readPoint, _) = message,
      let i = index(of: header.group), segments[i].kind == .full
    else { return }
    addPlaces(i, page, atOrBelow: readPoint, through: readPoint, into: &places)
  }

  /// Whether the next background job is a step of folding, or versions ahead of read points.
  package var foldsNext: Bool {
    guard backgroundJob == nil, !store.hasBackgroundWork, backgroundTrouble == nil else { return false }
    return hasBusyPages
      || !letsCommitsGoFirst && (canFold || fold?.isRetiring == false) && incoming?.isDone != false && !hasFetched
        && (dropping.isEmpty || foldsFirst)
  }

  /// Whether there is room in the log for a while yet.
  package var mayFoldLater: Bool {
    store.log.fullness < StorageNodeLimits.foldingLogFullness && store.log.diskRoom == .enough
  }

  /// Adds the places that the next step of folding will read, as far as that can be told.
  package mutating func placesToFold(now: Instant, into places: inout [DiskRange]) {
    if hasBusyPages {
      for key in store.log.busyPages {
        guard let i = index(of: key.group), let through = versionDue(i, key.page) else { continue }
        addPlaces(i, key.page, atOrBelow: .max, through: through, into: &places)
      }
      return
    }
    guard foldsNext, let current = fold ?? chunkToFold(now: now).flatMap({ begin($0.chunk) }), !current.isStaged else {
      return
    }
    var (cursor, pages, passes) = (current.cursor, StorageNodeLimits.coalescePages, StorageNodeLimits.foldedPages)
    while pages > 0, passes > 0,
      (try? store.log.nextPage(ofChunk: current.sequence, cursor: &cursor, into: &foldEntries)) == true
    {
      passes -= 1
      guard let first = foldEntries.first, !isFolded(foldEntries), let i = index(of: first.group),
        segments[i].kind == .full,
        let point = current.points.first(where: { $0.group == first.group })
      else { continue }
      let newest = max(point.through, min(point.reach, coalescePoint(i, now: now)))
      addPlaces(i, first.page, atOrBelow: .max, through: newest, into: &places)
      pages -= 1
    }
  }

  /// Adds a version of a page, and the records that bring it up to `through`.
  private mutating func addPlaces(
    _ i: Int, _ page: PageID, atOrBelow bound: LSN, through: LSN, into places: inout [DiskRange]
  ) {
    let group = segments[i].group
    var after = segments[i].gcPoint
    var slot = store.pages.slot(group, page, atOrBelow: bound)
    if let slot { after = max(after, store.pages.lsn(of: slot)) }
    if let ahead = aheadVersion(i, page, after: after, atOrBelow: through) {
      slot = store.pages.slot(group.ahead, page, atOrBelow: ahead)
      after = ahead
    }
    if let slot {
      places.append(DiskRange(file: .pages, offset: store.pages.position(slot), length: store.pages.slotSize))
    }
    guard after < through else { return }
    entries.removeAll(keepingCapacity: true)
    guard (try? store.log.records(of: group, page: page, after: after, through: through, into: &entries)) != nil else {
      return
    }
    var next = firstNeeded
    while next < entries.count {
      let (first, end) = (entries[next], endOfRead(from: next))
      let length = Int(entries[end - 1].position - first.position) + Int(entries[end - 1].length)
      places.append(DiskRange(file: .log, offset: first.position, length: length))
      next = end
    }
  }
}
