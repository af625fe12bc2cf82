import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The files of a stopped storage node, from which `Salvage` reads without changing them.
///
/// All reads are synchronous.
package final class SurvivingDisk {
  /// What the disk holds of one protection group.
  struct Copy: Sendable {
    let group: ProtectionGroupID
    let gcPoint: LSN
    /// The SCL in the journal, which can be higher than the log shows if the log is damaged.
    let journaledSCL: LSN
    /// Whether the disk has every page that existed at `gcPoint`, in that or a later version, or has discarded it.
    let hasAllPages: Bool
    /// The highest LSN of any stored page version.
    let newestVersion: LSN
    /// An upper bound on the LSNs of the discard records whose pages have been removed without leaving a version.
    let removalsThrough: LSN
    let oldestEpoch: VolumeEpoch
  }
  private static let batch: Int = 1 << 16

  package let node: NodeID
  package let volume: VolumeID
  package let pageSize: Int
  let copies: [Copy]
  /// The highest VDL that the node has stored.
  let knownVDL: LSN
  let journal: JournalState
  /// Whether records of the log are known to be missing.
  private(set) var hasLostRecords: Bool
  private var machine: StorageNode

  /// Opens the files, or returns nil if they have no journal.
  package init?(_ backend: any StorageBackend) throws(StorageBackendError) {
    let headers = try NodeJournal.headers(backend)
    guard let header = headers.a ?? headers.b else { return nil }
    var configuration: StorageNodeConfiguration = StorageNodeConfiguration()
    configuration.pageSize = Int(header.pageSize)
    let machine = try StorageNode(
      id: header.identity.node, volume: header.identity.volume, backend: ReadOnlyBackend(base: backend),
      configuration: configuration, now: .zero)
    (node, volume, pageSize) = (machine.id, machine.volume, configuration.pageSize)
    (knownVDL, journal, copies) = (machine.state.knownVDL, machine.store.state, Self.copies(on: machine))
    hasLostRecords = !machine.store.opening.damagedLog.isEmpty
    self.machine = machine
  }

  private static func copies(on machine: borrowing StorageNode) -> [Copy] {
    var newest: [ProtectionGroupID: LSN] = [:]
    for slot in 0..<UInt32(machine.store.pages.slotCount) {
      guard let version = machine.store.pages.table.contents(slot) else { continue }
      newest[version.group] = max(newest[version.group] ?? .zero, version.lsn)
    }
    let journal: JournalState = machine.store.state
    return machine.state.segments.map { segment in
      let facts: SegmentFacts = journal.segment(segment.group) ?? SegmentFacts(group: segment.group)
      // A node removes a page while it coalesces the sealed chunk with the discard record, and journals its SCL and
      // PGMRPL at the same time. A page copy also passes on the removals of its source.
      let sealed: LSN =
        journal.chunks.flatMap(\.groups).filter { $0.group == segment.group }.map(\.maxLSN).max() ?? .zero
      return Copy(
        group: segment.group, gcPoint: segment.gcPoint, journaledSCL: facts.scl,
        hasAllPages: segment.kind == .full && (!segment.isHydrating || segment.canAbandonCopy),
        newestVersion: newest[segment.group] ?? .zero,
        removalsThrough: min(facts.minReadPoint, segment.awaitsLogOfCopy ? .max : min(facts.scl, sealed)),
        oldestEpoch: segment.oldestEpoch)
    }
  }

  func copy(of group: ProtectionGroupID) -> Copy? { copies.first { $0.group == group } }

  /// Returns whether both disks have followed different recoveries that have succeeded with the same epoch.
  func hasRivalWriter(of other: SurvivingDisk) -> Bool {
    let (own, theirs): (JournalState, JournalState) = (journal, other.journal)
    return [own, theirs].allSatisfy { $0.truncation.epoch == $0.volumeEpoch && $0.opening != .none }
      && own.volumeEpoch == theirs.volumeEpoch && own.opening != theirs.opening
  }

  // MARK: Log

  /// Returns the index entries of a group's records that `list` does not void, as far as they are readable.
  func records(of group: ProtectionGroupID, under list: TruncationList) -> [RecordEntry] {
    machine.store.log.truncation = list
    var entries: [RecordEntry] = []
    while true {
      var (next, disk): ([RecordEntry], FetchedBytes) = ([], FetchedBytes(budget: 0))
      do throws(StorageBackendError) {
        try machine.store.log.records(
          of: group, after: entries.last?.lsn ?? .zero, through: .max, limit: Self.batch, into: &next, from: &disk)
      } catch {
        hasLostRecords = true
        return entries
      }
      if machine.store.log.takeLoss() != nil { hasLostRecords = true }
      guard !next.isEmpty else { return entries }
      entries += next
    }
  }

  /// Returns the verified record of one of this disk's entries, or nil if it is unreadable.
  func read(_ entry: RecordEntry) -> [UInt8]? {
    var (bytes, disk): ([UInt8], FetchedBytes) = ([], FetchedBytes(budget: 0))
    do throws(StoreReadError) { try machine.store.log.read(entry, into: &bytes, from: &disk) } catch { return nil }
    return bytes
  }

  /// Returns this disk's copy of a record from any disk, or nil if it has no readable one.
  func readCopy(of entry: RecordEntry) -> [UInt8]? {
    var disk: FetchedBytes = FetchedBytes(budget: 0)
    guard let own = try? machine.store.log.last(of: entry.group, atOrBelow: entry.lsn, from: &disk),
      own.lsn == entry.lsn
    else { return nil }
    return read(own)
  }

  // MARK: Pages

  /// Returns the group's pages that have a stored version, in ascending order.
  func pages(of group: ProtectionGroupID) -> [PageID] {
    var pages: [PageID] = []
    machine.store.pages.pages(of: group, after: nil, limit: .max, into: &pages)
    return pages
  }

  /// Returns the LSN of a page's newest stored version, if it has one.
  func version(of page: PageID, in group: ProtectionGroupID) -> LSN? { machine.store.pages.version(group, page) }

  /// Reads a page's newest stored version into `bytes`, or returns nil if there is no readable one.
  func read(_ page: PageID, in group: ProtectionGroupID, into bytes: inout [UInt8]) -> StoredPage? {
    var disk: FetchedBytes = FetchedBytes(budget: 0)
    return try? bytes.withUnsafeMutableBytesTyped { raw throws(StoreReadError) in
      try machine.store.pages.read(group, page, atOrBelow: .max, into: raw, from: &disk)
    }
  }
}

/// A backend that omits the syncs with which a node opens its files, and rejects every change.
private struct ReadOnlyBackend: StorageBackend {
  let base: any StorageBackend

  func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount { try base.size(of: file) }
  func read(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(StorageBackendError)
  {
    try base.read(file, at: offset, into: buffer)
  }
  func sync(_ file: StorageFile) {}
  func close() {}
  func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) {
    throw refusal(file)
  }
  func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) { throw refusal(file) }
  func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    throw refusal(file)
  }
  func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) { throw refusal(file) }

  private func refusal(_ file: StorageFile) -> StorageBackendError {
    StorageBackendError(.cannotOpen, operation: "write", file: file, detail: "a salvage never changes a disk")
  }
}
