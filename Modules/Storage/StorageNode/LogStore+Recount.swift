import BorealisCore
import BorealisStorageBackend

// Restores the per-page change counts from the records that are already in the log.
//
// The log counts a page's changes as they arrive, so that a frequently changed page gets versions ahead of read points
// (`AheadVersionWriter`). The counts and the list of such *busy* pages exist only in memory, and are discarded for a
// group that has no full segment here. After a restart, and when a tail segment becomes a full segment or a segment is
// created again, the records that are already in the log must therefore be counted again. Otherwise a busy page that
// has stopped changing would never get such a version.

/// The progress of counting changes in sealed chunks.
struct Recount: Sendable {
  /// The chunks that remain, by sequence number; the last one is being counted.
  var chunks: [UInt64] = []
  /// The position in the index of that chunk.
  var cursor = 0
  /// Whether counting is in progress.
  ///
  /// Counting does not start while coalescing is in progress or postponed, because that coalescing may retire the
  /// chunks. The records of a retired chunk have been applied to their pages, so they need not be counted. Counting
  /// stops at an error.
  var isRunning = false
}

extension LogStore {
  /// Whether the log has enough records for any page to be busy.
  private var mayHaveBusyPages: Bool {
    chunks.reduce(index.count) { $0 + $1.recordCount } >= configuration.changesPerVersion
  }

  /// Schedules all sealed chunks for counting; opening the log has already counted the other chunks.
  mutating func recountAfterOpening() {
    if mayHaveBusyPages { recount.chunks = chunks.filter(\.isSealed).map(\.sequence) }
  }

  /// Counts a group's changes in the chunks that are not sealed, and schedules its sealed chunks for counting.
  mutating func recountChanges(of group: ProtectionGroupID) {
    guard mayHaveBusyPages else { return }
    var entries: [RecordEntry] = []
    index.collect(group, after: .zero, through: .max, limit: index.count, void: void, into: &entries)
    for chunk in chunks where chunk.group(group) != nil {
      if let open = chunk.open {
        open.collect(group, after: .zero, through: .max, limit: open.count, void: void, into: &entries)
      } else {
        recount.chunks.insert(chunk.sequence, at: 0)
      }
    }
    var counts: [PageID: UInt32] = [:]
    for entry in entries {
      let count = counts[entry.page, default: 0] + 1
      counts[entry.page] = count
      // Each call of `countChanges` counts `busyMask + 1` changes, which is a power of two.
      if count & busyMask == 0 { countChanges(PageStore.Key(group: group, page: entry.page)) }
    }
  }

  /// Counts the next records of the scheduled chunks, and returns early if a read job has to fetch an index.
  mutating func continueRecount(using entries: inout [RecordEntry], from fetched: inout FetchedBytes) {
    var budget = configuration.limits.recountRecords
    while budget > 0, let sequence = recount.chunks.last {
      var cursor = recount.cursor
      do throws(StorageBackendError) {
        _ = try nextPage(ofChunk: sequence, cursor: &cursor, into: &entries, from: &fetched)
      } catch {
        // An unreadable index must not block the other chunks, so it is retried last.
        recount = Recount(chunks: [sequence] + recount.chunks.dropLast())
        return
      }
      if fetched.isLacking { return }
      if let first = entries.first {
        let page = PageStore.Key(group: first.group, page: first.page)
        for _ in 0..<entries.count / (Int(busyMask) + 1) { countChanges(page) }
        recount.cursor = cursor
        budget -= entries.count
      } else {
        recount.chunks.removeLast()
        recount.cursor = 0
      }
    }
    recount.isRunning = !recount.chunks.isEmpty
  }
}
