import BorealisArchive
import BorealisCore

/// A base backup, and for each of its parts whether the log has changed it since.
package struct BaseChanges: Sendable {
  package let base: ArchiveBase
  let list: BaseList
  let isChanged: [Bool]
}

extension BackupHistory {
  /// Writes the changed parts of an incremental base backup, and returns its list, which the caller must store.
  package func writeParts(
    of base: ArchiveBase, from pages: some PageSource, _ changes: BaseChanges, compresses: Bool,
    progress: (UInt64) async -> Void = { _ in }
  ) async throws(BackupError) -> BaseList {
    let old = changes.list
    var (list, number, written) = (BaseList(), 0, UInt64(0))
    list.generation = old.generation % .max + 1
    while number < old.parts.count {
      guard changes.isChanged[number] else {
        list.parts.append(old.reusing(number, of: changes.base))
        number += 1
        continue
      }
      let (end, before) = (changes.isChanged[number...].firstIndex(of: false) ?? old.parts.count, written)
      let last = end < old.parts.count ? old.parts[end - 1].last : PageID.backedUp.upperBound
      list = try await writeParts(
        of: base, from: pages, in: old.first(ofPart: number)...last, after: list, compresses: compresses
      ) { bytes in
        written = before + bytes
        await progress(written)
      }
      number = end
    }
    return list
  }

  /// Returns the changes since the intact base backup from which a position is restored, or nil if there is none.
  package func changes(upTo position: ArchivePosition) async throws(BackupError) -> BaseChanges? {
    try await repeatingAfterJoins { () async throws(BackupError) in
      guard let (plan, list) = try await wholePlan(to: position), !list.parts.isEmpty else { return nil }
      // The last part is written again even if it is unchanged, because `ArchiveCollection` may treat a base backup
      // without a part of its own as incomplete.
      var isChanged = list.parts.indices.map { $0 == list.parts.count - 1 }
      var unread = plan.steps.map(\.layer).filter { $0.through.lsn > plan.base.begin }[...]
      while !unread.isEmpty, isChanged.contains(false) {
        guard !Task.isCancelled else { throw BackupError(.cluster, "the base backup was cancelled") }
        let found = try await concurrentMap(Array(unread.prefix(16))) { layer async throws(BackupError) in
          try await parts(of: list, changedBy: layer, after: plan.base.begin)
        }
        for number in found.joined() { isChanged[number] = true }
        unread = unread.dropFirst(found.count)
      }
      return BaseChanges(base: plan.base, list: list, isChanged: isChanged)
    }
  }
  /// Returns the positions of the parts in whose ranges a log file changes a page after the LSN `begin`.
  private func parts(of list: BaseList, changedBy layer: LogLayer, after begin: LSN) async throws(BackupError) -> [Int]
  {
    let index = try await index(of: layer, after: begin)
    var (changed, at): ([Int], Int) = ([], 0)
    while at < index.count {
      let number = list.position(of: index[at].page)
      changed.append(number)
      at = number + 1 < list.parts.count ? max(at + 1, index.place(of: list.first(ofPart: number + 1))) : index.count
    }
    return changed
  }
}
