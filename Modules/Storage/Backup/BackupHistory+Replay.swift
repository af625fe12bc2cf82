import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisWire

// If a delta does not apply, `PastPages` records the object from which the page starts as damaged. That object's
// checksums are correct, so only applying the log again shows whether the record may be removed.
extension BackupHistory {
  /// Returns whether the log applies to all pages that start from an object, whose checksums must be correct.
  func logApplies(to name: String) async throws(BackupError) -> Bool {
    guard !name.hasPrefix("base/") else { return true }
    do throws(BackupError) {
      return try await repeatingAfterJoins { () async throws(BackupError) -> Bool in try await replayLog(on: name) }
    } catch {
      guard error.code == .damaged else { throw error }
      return false
    }
  }
  private func replayLog(on name: String) async throws(BackupError) -> Bool {
    let map = try await inventory()
    let object = try await wholeLayer(name)
    let pageSize = try await manifest().pageSize
    for stretch in map.stretches(upTo: map.head) {
      var replay = Replay(pageSize: pageSize)
      for step in replay.start(from: object, named: name, in: stretch, lists: map.lists) {
        do throws(BackupError) {
          let changed = try await index(of: step.layer.name, size: step.layer.size)
          guard (0..<changed.count).contains(where: { replay.follows(changed[$0].page) }) else { continue }
          let layer = try await wholeLayer(step.layer.name)
          replay.apply(layer, upTo: step.upTo, isStart: false)
        } catch {
          guard error.code == .damaged, error.sinkError?.code != .notFound else { throw error }
          // A damaged log file has its own record, which covers the later commits.
          break
        }
        if !replay.failed.isEmpty, step.upTo >= replay.end { break }
      }
      guard replay.failed.isEmpty else { return false }
    }
    return true
  }
}

/// Applies log files to the pages that start from one object, until an image or a discard elsewhere replaces them.
private struct Replay {
  /// The pages to which a change did not apply.
  private(set) var failed: Set<PageID> = []
  /// For a part, the end of its base backup; no restore needs the earlier versions of a page.
  private(set) var end: LSN = .zero
  /// For a part, the pages that it covers, including absent ones.
  private var range: ClosedRange<PageID>?
  /// The contents of each page, which include the changes up to `lsn`.
  private var pages: [PageID: (bytes: [UInt8], lsn: LSN)] = [:]
  private var replaced: Set<PageID> = []
  private let zeros: [UInt8]

  init(pageSize: Int) { zeros = [UInt8](repeating: 0, count: pageSize) }

  /// Loads the pages of a log file or a part, and returns the log files of `stretch` that continue from it.
  mutating func start(
    from object: WholeLayer, named name: String, in stretch: ArchiveMap.Stretch, lists: [String: BaseList]
  ) -> [ArchiveMap.Step] {
    if let at = stretch.steps.firstIndex(where: { $0.layer.name == name }) {
      apply(object, upTo: stretch.steps[at].upTo, isStart: true)
      return Array(stretch.steps[(at + 1)...])
    }
    // Of the base backups that share a part, the oldest one needs the most log.
    for base in stretch.bases {
      guard let list = lists[base.name],
        let number = list.parts.indices.first(where: { list.name(ofPart: $0, of: base) == name })
      else { continue }
      range = list.first(ofPart: number)...list.parts[number].last
      end = base.end
      apply(object, upTo: .max, isStart: true)
      pages = pages.mapValues { (bytes: $0.bytes, lsn: max($0.lsn, base.begin)) }
      return stretch.steps.filter { $0.upTo > base.begin }
    }
    return []
  }

  func follows(_ page: PageID) -> Bool {
    pages[page] != nil || (range?.contains(page) == true && !replaced.contains(page))
  }

  mutating func apply(_ layer: WholeLayer, upTo: LSN, isStart: Bool) {
    for number in 0..<layer.index.count {
      let page = layer.index[number].page
      guard isStart || follows(page) else { continue }
      for change in layer.changes(of: page) where change.lsn <= upTo {
        if change.kind == .delta {
          if follows(page), change.lsn > (pages[page]?.lsn ?? LSN.zero) { apply(change, to: page) }
        } else if isStart {
          apply(change, to: page)
        } else {
          if change.lsn <= end { failed.remove(page) }
          pages[page] = nil
          replaced.insert(page)
        }
      }
    }
  }
  private mutating func apply(_ change: PageChange, to page: PageID) {
    var bytes = zeros
    if change.kind != .discard {
      bytes = pages.removeValue(forKey: page)?.bytes ?? zeros
      let isApplied: Bool = bytes.withUnsafeMutableBytes { target in
        change.payload.withUnsafeBytes { payload in
          (try? RecordPayload.apply(kind: change.kind, payload: payload, to: target)) != nil
        }
      }
      if !isApplied { failed.insert(page) }
    }
    pages[page] = (bytes: bytes, lsn: change.lsn)
  }
}
