import BorealisCore
import BorealisWire

/// The pages of a volume after one commit, which are built on request from the surviving disks.
package final class SalvagedState {
  private struct Group {
    let id: ProtectionGroupID
    let bases: [Salvage.Base]
    /// The LSN above which `changes` has every record of the group up to the commit.
    let logStart: LSN
    /// The indexes of each page's records in LSN order.
    let changes: [PageID: [Int]]
  }
  /// A state of a page to which the records above `through` have to be applied.
  private struct Start {
    /// The disk with the stored version, or nil if the page is absent.
    let disk: SurvivingDisk?
    let through: LSN
  }

  /// The LSN of the commit.
  package let commit: LSN
  /// Whether no recovery can have voided the commit.
  package internal(set) var isConfirmed: Bool = true
  /// The groups that are only assumed to have no further changes up to the commit.
  package internal(set) var assumedIdle: [ProtectionGroupID] = []
  /// The reason why a newer commit was not chosen, if the disks know of a confirmed one.
  package internal(set) var obstacle: SalvageError?
  /// The number of needed pages that exist.
  package private(set) var pageCount: Int = 0
  private let log: SurvivingLog
  private var groups: [ProtectionGroupID: Group] = [:]
  private var groupOfPage: (PageID) -> ProtectionGroupID? = { _ in ProtectionGroupID(0) }

  init(_ log: SurvivingLog, at commit: LSN) { (self.log, self.commit) = (log, commit) }

  package var pageSize: Int { log.sources[0].disk.pageSize }
  /// The time of the commit in nanoseconds since 1970, or nil if its record has not survived.
  package var time: UInt64? {
    let bytes: [UInt8]? = log.record(at: commit).flatMap(log.read)
    return bytes?.withUnsafeBytes { try? RecordHeader.decode($0).timestamp }.flatMap { $0 > 0 ? $0 : nil }
  }

  func add(_ group: ProtectionGroupID, bases: [Salvage.Base]) {
    let start: LSN = bases.map(\.gcPoint).min() ?? .zero
    var changes: [PageID: [Int]] = [:]
    for index in log.records(of: Int(group.value), after: start) {
      guard log.records[index].entry.lsn <= commit else { break }
      changes[log.records[index].entry.page, default: []].append(index)
    }
    // The newest base needs the fewest records.
    groups[group] = Group(id: group, bases: bases.sorted { $0.first > $1.first }, logStart: start, changes: changes)
  }

  /// Reads the catalog from group 0, and returns the groups that it uses.
  func loadCatalog(with decode: Salvage.CatalogReader) throws(SalvageError) -> [ProtectionGroupID] {
    var failure: SalvageError?
    let catalog: Salvage.Catalog? = decode(pageSize) { id in
      do throws(SalvageError) { return try page(id) } catch {
        failure = failure ?? error
        return nil
      }
    }
    guard let catalog, failure == nil else { throw failure ?? .malformedCatalog }
    groupOfPage = catalog.group
    return catalog.groups
  }

  func verify(needing isNeeded: (PageID) -> Bool, progress: (Int, Int) -> Void) throws(SalvageError) {
    let total: Int = groupIDs.reduce(0) { $0 + pages(of: $1).count(where: isNeeded) }
    var done: Int = 0
    for group in groupIDs {
      for id in pages(of: group) where isNeeded(id) {
        if try page(id) != nil { pageCount += 1 }
        done += 1
        progress(done, total)
      }
    }
  }

  // MARK: Pages

  /// The groups that have pages, in ascending order.
  package var groupIDs: [ProtectionGroupID] { groups.keys.sorted() }

  /// Returns the pages of a group that may exist, in ascending order and without those of the catalog.
  package func pages(of id: ProtectionGroupID) -> [PageID] {
    guard let group = groups[id] else { return [] }
    let stored: [PageID] = group.bases[0].source.map { log.sources[$0].disk.pages(of: id) } ?? []
    return Set(stored).union(group.changes.keys).filter { $0.object != .catalog && groupOfPage($0) == id }.sorted()
  }

  /// Returns a page, or nil if it was never written or has been discarded.
  package func page(_ id: PageID) throws(SalvageError) -> [UInt8]? {
    guard let group = groupOfPage(id).flatMap({ groups[$0] }) else { return nil }
    var blockingRecord: LSN?
    for start in starts(of: id, in: group) {
      do throws(SalvageError) { return try build(id, in: group, from: start) } catch {
        if case .unreadablePage(_, let record?, _) = error { blockingRecord = max(blockingRecord ?? .zero, record) }
      }
    }
    throw .unreadablePage(id, record: blockingRecord, group.id)
  }

  /// Returns the page as the bases have it, followed by the versions on other disks that can replace a damaged one.
  private func starts(of id: PageID, in group: Group) -> [Start] {
    var starts: [Start] = []
    var versions: [LSN] = []
    for base in group.bases {
      let disk: SurvivingDisk? = base.source.map { log.sources[$0].disk }
      let version: LSN? = disk?.version(of: id, in: group.id)
      starts.append(Start(disk: version == nil ? nil : disk, through: max(version ?? .zero, base.gcPoint)))
      if let version { versions.append(version) }
    }
    // A page at one LSN is the same on every disk, even on one whose other pages are unusable.
    for source in log.sources where !starts.contains(where: { $0.disk === source.disk }) {
      guard let version = source.disk.version(of: id, in: group.id), version <= min(commit, source.validThrough),
        version >= group.logStart || versions.contains(version)
      else { continue }
      starts.append(Start(disk: source.disk, through: version))
    }
    return starts
  }

  private func build(_ id: PageID, in group: Group, from start: Start) throws(SalvageError) -> [UInt8]? {
    var records: [SurvivingLog.Record] = (group.changes[id] ?? []).map { log.records[$0] }
    records.removeAll { $0.entry.lsn <= start.through }
    var bytes: [UInt8] = [UInt8](repeating: 0, count: pageSize)
    var exists: Bool = false
    if let replacing = records.lastIndex(where: { $0.entry.kind != .delta }) {
      records.removeFirst(replacing)
    } else if let disk = start.disk {
      guard let stored = disk.read(id, in: group.id, into: &bytes) else {
        throw .unreadablePage(id, record: nil, group.id)
      }
      exists = !stored.isAbsent
    }
    for record in records {
      guard record.entry.kind == .discard || log.read(record).map({ apply($0, to: &bytes) }) == true else {
        throw .unreadablePage(id, record: record.entry.lsn, group.id)
      }
      exists = record.entry.kind != .discard
    }
    return exists ? bytes : nil
  }

  private func apply(_ record: [UInt8], to page: inout [UInt8]) -> Bool {
    record.withUnsafeBytes { raw in
      guard let header = try? RecordHeader.decode(raw, verifying: false) else { return false }
      let payload: UnsafeRawBufferPointer = UnsafeRawBufferPointer(rebasing: raw[RecordHeader.encodedSize...])
      return page.withUnsafeMutableBytes {
        (try? RecordPayload.apply(kind: header.kind, payload: payload, to: $0)) != nil
      }
    }
  }
}
