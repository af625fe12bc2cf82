import Borealis

extension Catalog {
  /// Returns the scrub schedule of the backup that has a resource ID.
  ///
  /// The tag of a cluster decides while the cluster exists. After its deletion, the tags of the snapshots in its backup
  /// take precedence, because only those can still be changed. The shortest of their periods applies.
  func scrubSchedule(ofBackup id: String) -> ScrubSchedule {
    if let cluster = cluster(id: id) { return ScrubSchedule(days: cluster.scrubDays) }
    let own: [SnapshotRecord] = snapshots.filter { $0.backup.cluster == id }
    let source: ClusterRecord? = retainedBackups.first { $0.cluster == id }?.source ?? own.first?.source
    // The tag was checked when it was set, unless an earlier release has accepted it.
    return ScrubSchedule(days: own.compactMap { try? $0.scrubDays() }.min() ?? source?.scrubDays)
  }
}

extension TaggedSettings {
  static let scrubDays: String = "backupScrubDays"
}

extension ClusterRecord {
  fileprivate var scrubDays: Int? { taggedSettings?[TaggedSettings.scrubDays].flatMap { Int($0) } }
}

extension SnapshotRecord {
  /// Returns the scrub period in the snapshot's tags, and throws if that tag is invalid.
  @discardableResult
  func scrubDays() throws(LifecycleError) -> Int? {
    let key: String = TaggedSettings.prefix + TaggedSettings.scrubDays
    guard let text = annotations.tags[key] else { return nil }
    return try TaggedSettings.values(in: [key: text], engine: source.engine).values.first.flatMap { Int($0) }
  }
}
