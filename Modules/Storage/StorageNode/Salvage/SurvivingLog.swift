import BorealisCore
import BorealisWire

/// The records of all surviving disks that belong to the newest history that any of them knows.
///
/// That history is defined by the truncation list with the highest epoch. A record that the list does not void is an
/// ancestor of every later such record. The last records may still be void under a list that no surviving disk has.
struct SurvivingLog {
  /// A disk, and how much of it belongs to the history.
  struct Source {
    let disk: SurvivingDisk
    /// The LSN above which the disk has continued in another history, or `.max` if it has not.
    let validThrough: LSN
  }
  struct Record: Sendable {
    let entry: RecordEntry
    /// The index in `sources` of the disk to which `entry` refers.
    let source: Int
  }

  let sources: [Source]
  let list: TruncationList
  /// The newest configuration of each group that any disk knows, by group number.
  let configurations: [GroupConfiguration?]
  /// The records in LSN order, each only once.
  private(set) var records: [Record] = []
  /// For each group, the indexes of its records.
  private(set) var recordsOfGroup: [[Int]]
  /// The highest volume epoch for which `list` is known to be complete.
  private(set) var epoch: VolumeEpoch
  /// Two nodes that have continued separately under the same truncation list, as copies of a cluster directory do.
  private(set) var conflict: (NodeID, NodeID)?
  /// The LSNs at which the back-links between `records` are interrupted, in ascending order.
  private var runEnds: [LSN] = []

  init(_ disks: [SurvivingDisk]) {
    let list: TruncationList = disks.map(\.journal.truncation).max { $0.epoch < $1.epoch } ?? TruncationList()
    (self.list, epoch) = (list, list.epoch)
    sources = disks.map { Source(disk: $0, validThrough: Self.divergence(of: $0, from: list)) }
    configurations = Self.newestConfigurations(on: disks)
    recordsOfGroup = configurations.map { _ in [] }
    for number in sources.indices { addRecords(of: number) }
    // The first writer has no list. The records of a writer whose list is unknown may follow void ones.
    let known: VolumeEpoch = max(epoch, records.first?.entry.epoch ?? .zero)
    epoch = list.epoch == .zero ? max(known, VolumeEpoch(1)) : list.epoch
    records.removeAll { [epoch] in $0.entry.epoch > epoch }
    for (index, record) in records.enumerated() {
      recordsOfGroup[Int(record.entry.group.value)].append(index)
      let isLinked: Bool = index + 1 < records.count && records[index + 1].entry.previousInVolume == record.entry.lsn
      if !isLinked { runEnds.append(record.entry.lsn) }
    }
  }

  private static func newestConfigurations(on disks: [SurvivingDisk]) -> [GroupConfiguration?] {
    var newest: [GroupConfiguration?] = [nil]
    for configuration in disks.flatMap({ $0.journal.configurations + $0.journal.departures }) {
      let group: Int = Int(configuration.group.value)
      while newest.count <= group { newest.append(nil) }
      if newest[group].map(configuration.supersedes) ?? true { newest[group] = configuration }
    }
    return newest
  }

  /// Returns the LSN above which a disk has commits that are not part of the history of `list`, or `.max`.
  ///
  /// Such commits exist if a recovery has relied on a disk that was rolled back, or if two sets of nodes have each
  /// continued without the other.
  private static func divergence(of disk: SurvivingDisk, from list: TruncationList) -> LSN {
    let own: TruncationList = disk.journal.truncation
    let shared: Int = zip(own.ranges, list.ranges).prefix { $0 == $1 }.count
    let fork: LSN = (own.ranges.dropFirst(shared) + list.ranges.dropFirst(shared)).map(\.after).min() ?? .max
    // A segment that has only records of later epochs follows their writer without knowing its list.
    func needsList(_ copy: SurvivingDisk.Copy) -> Bool { copy.oldestEpoch <= max(own.epoch, VolumeEpoch(1)) }
    let reached: [(lsn: LSN, isUnderOwnList: Bool)] =
      disk.copies.map { (max($0.gcPoint, $0.newestVersion), needsList($0)) }
      + [(disk.knownVDL, disk.copies.allSatisfy(needsList))]
    return reached.contains { list.isVoid($0.lsn) || $0.isUnderOwnList && $0.lsn > fork } ? fork : .max
  }

  private mutating func addRecords(of number: Int) {
    let source: Source = sources[number]
    var added: [Record] = []
    for other in sources[..<number] where other.disk.hasRivalWriter(of: source.disk) {
      conflict = (other.disk.node, source.disk.node)
    }
    for group in 0..<UInt32(configurations.count) {
      var lastShared: (known: Record, own: RecordEntry)?
      for entry in source.disk.records(of: ProtectionGroupID(group), under: list)
      where entry.lsn <= source.validThrough {
        guard let known = record(at: entry.lsn) else {
          added.append(Record(entry: entry, source: number))
          continue
        }
        if entry.isConsistencyPoint || lastShared == nil { lastShared = (known, entry) }
      }
      // Two histories never join again, so one commit suffices for the comparison.
      guard let (known, own) = lastShared, let first = sources[known.source].disk.read(known.entry),
        let second = source.disk.read(own), !Self.isSame(first, second)
      else { continue }
      conflict = (sources[known.source].disk.node, source.disk.node)
    }
    records += added
    records.sort { $0.entry.lsn < $1.entry.lsn }
  }

  /// Compares the pages and times of two encoded records; their epochs can differ in a secondary Region.
  private static func isSame(_ first: [UInt8], _ second: [UInt8]) -> Bool {
    let headers: [RecordHeader?] = [first, second].map { $0.withUnsafeBytes { try? RecordHeader.decode($0) } }
    return headers[0]?.timestamp == headers[1]?.timestamp && headers[0]?.page == headers[1]?.page
  }

  // MARK: Lookups

  /// Returns the index of the first record above `lsn`.
  func index(after lsn: LSN) -> Int { records.partitionPoint { $0.entry.lsn > lsn } }

  func record(at lsn: LSN) -> Record? {
    let next: Int = index(after: lsn)
    return next > 0 && records[next - 1].entry.lsn == lsn ? records[next - 1] : nil
  }

  /// Returns the indexes of a group's records above `lsn`.
  func records(of group: Int, after lsn: LSN) -> ArraySlice<Int> {
    guard group < recordsOfGroup.count else { return [] }
    return recordsOfGroup[group][recordsOfGroup[group].partitionPoint { records[$0].entry.lsn > lsn }...]
  }

  /// Returns the last LSN up to which every record of the volume after the one at `lsn` has survived.
  func end(ofVolumeAfter lsn: LSN) -> LSN {
    let next: Int = index(after: lsn)
    guard next < records.count, records[next].entry.previousInVolume == lsn else { return lsn }
    return runEnds[runEnds.partitionPoint { $0 > lsn }]
  }

  /// Returns the last record of a group that follows the one at `lsn` without a gap.
  func end(of group: Int, after lsn: LSN) -> LSN {
    var end: LSN = lsn
    for index in records(of: group, after: lsn) {
      guard records[index].entry.previousInGroup == end else { break }
      end = records[index].entry.lsn
    }
    return end
  }

  /// Returns the encoded record from any disk that can read it.
  func read(_ record: Record) -> [UInt8]? {
    if let bytes = sources[record.source].disk.read(record.entry) { return bytes }
    for source in sources where record.entry.lsn <= source.validThrough {
      if let bytes = source.disk.readCopy(of: record.entry) { return bytes }
    }
    return nil
  }
}

extension Array {
  /// Returns the index of the first element that satisfies `predicate`, which all later elements must satisfy too.
  fileprivate func partitionPoint(_ predicate: (Element) -> Bool) -> Int {
    var (low, high): (Int, Int) = (0, count)
    while low < high {
      let middle: Int = (low + high) / 2
      if predicate(self[middle]) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}
