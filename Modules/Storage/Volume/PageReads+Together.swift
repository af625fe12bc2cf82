import BorealisCore

// A database page can span several pages of the volume, as InnoDB's does. Announcing them before the first is read
// makes them share one round trip, or one request to the disk of the local cache. No result depends on an announcement.
extension PageReads {
  /// Requests those of `pages` that no cache has, each like a miss, and notes those that the local cache has.
  fileprivate mutating func expect<Group>(
    _ pages: Range<PageID>, of storage: Storage<Group>, now: Instant, into e: inout VolumeEffects
  ) -> Bool {
    var localPages: Int = 0
    for index in pages.lowerBound.index..<pages.upperBound.index {
      let page: PageID = PageID(object: pages.lowerBound.object, index: index)
      guard !cache.contains(page) else { continue }
      if local.find(page) != nil {
        localPages += 1
      } else if canBeAsked(page, of: storage), let group = storage.group(of: page) {
        pending.beginAhead(page, group: group, askedAt: storage.head, now: now)
        pagesAhead += 1
        ask(page, group: group, at: storage.head, purpose: .head, groups: storage.groups, now: now, into: &e)
      }
    }
    if localPages > 1 { local.expect(pages) }
    return localPages > 1
  }
}

extension VolumeWriter {
  /// Announces the reads of a few consecutive pages, and returns whether to prefetch from the local cache.
  package mutating func expect(_ range: Range<PageID>, now: Instant, into e: inout VolumeEffects) -> Bool {
    isOpen && pages.expect(range, of: storage, now: now, into: &e)
  }
}

extension VolumeReader {
  /// Announces the reads of a few consecutive pages, and returns whether to prefetch from the local cache.
  package mutating func expect(_ range: Range<PageID>, now: Instant, into e: inout VolumeEffects) -> Bool {
    isAttached && pages.expect(range, of: storage, now: now, into: &e)
  }
}
