import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Frees the pages of segments that were removed from a node, a few in each job.
struct SegmentReclaimer: Sendable {
  /// The groups of removed segments whose pages have yet to be freed.
  ///
  /// A group's versions ahead of read points are stored under a second group ID, `group.ahead`, which gets its own
  /// entry. `ofAhead` converts either ID to that of the real group.
  private var dropping: [ProtectionGroupID] = []
  /// The last page of `dropping.first` whose removal has been staged.
  private var droppedThrough: PageID?

  var hasPagesToDrop: Bool { !dropping.isEmpty }

  /// Schedules the groups that have pages but no segment, because a restart has interrupted their removal.
  mutating func findOrphanedPages(_ state: ProtocolState, _ store: borrowing NodeStore) {
    dropping = store.pages.table.groups.filter { state.index(of: $0.ofAhead) == nil }
  }

  mutating func schedule(_ group: ProtectionGroupID, _ store: borrowing NodeStore) {
    dropping.append(group)
    if store.pages.pageCount(of: group.ahead) > 0 { dropping.append(group.ahead) }
  }

  /// Stops freeing the pages of a group whose segment has been created again, because the new segment can use them.
  mutating func cancel(_ group: ProtectionGroupID) {
    dropping.removeAll { $0 == group }
    droppedThrough = nil
  }

  /// Stages the removal of the next pages of the first group in `dropping`.
  ///
  /// The group's log records are not removed here. They are freed when the chunks that hold them are retired.
  mutating func stageDropping(_ state: ProtocolState, _ store: inout NodeStore) {
    guard let group = dropping.first, state.index(of: group) == nil, !store.pages.hasStaged else { return }
    var listed: [PageID] = []
    store.pages.pages(of: group, after: droppedThrough, limit: state.configuration.limits.coalescePages, into: &listed)
    for page in listed {
      guard store.stageDrop(group, page) else { return }
      droppedThrough = page
    }
    guard listed.isEmpty else { return }
    droppedThrough = nil
    // If a failed job has left pages behind, the removal starts again at the first page.
    if store.pages.pageCount(of: group) == 0 { dropping.removeFirst() }
  }
}
