import BorealisArchive
import BorealisBackupSink
import BorealisCore

/// The contents of a backup history.
public struct BackupSummary: Hashable, Sendable, Codable {
  /// A snapshot or a hold.
  public struct Pin: Hashable, Sendable, Codable {
    /// The name of the snapshot or hold.
    public let name: String
    /// The commit that it keeps restorable.
    public let point: RestorePoint
    /// A description of what depends on it.
    public let owner: String
    /// The expiry time in nanoseconds since the Unix epoch, or nil if it does not expire.
    public let expires: UInt64?
  }
  /// The backup from which a cluster was cloned or restored.
  public struct Source: Hashable, Sendable, Codable {
    /// The address that the source's destination had when the cluster was created.
    public let place: String
    /// The identifier of its history.
    public let history: String
    /// The commit that was cloned or restored.
    public let point: RestorePoint
    /// Whether some commits of this backup cannot be restored without the source.
    public let isNeeded: Bool
    /// Whether the latest commit cannot be restored without the source.
    public let isNeededForLatest: Bool
  }
  /// The history's identifier.
  public let history: String
  /// The name of the cluster that created the history.
  public let cluster: String
  /// The name of that cluster's engine.
  public let engine: String
  /// The restorable windows, oldest first.
  ///
  /// Consecutive windows are separated by a gap in the log.
  public let windows: [RestoreWindow]
  /// The snapshots, sorted by name.
  public let snapshots: [Pin]
  /// The holds of clones and restored volumes that depend on this history.
  public let holds: [Pin]
  /// The size of the history in the sink, in bytes.
  public let bytes: UInt64
  /// The backup that the cluster was created from, or nil if no commit in this backup has pages from another one.
  public let source: Source?
}

extension BackupHistory {
  /// Summarizes the history without reading the database's pages.
  public func summary() async throws(BackupError) -> BackupSummary {
    try await summary(retention: nil, KnownPlaces([place]))
  }
  /// Summarizes the history; `retention` is the cluster's retention period, or nil if the caller does not know it.
  package func summary(retention: Duration?, _ places: KnownPlaces) async throws(BackupError) -> BackupSummary {
    func described(_ folder: String) async throws(BackupError) -> [BackupSummary.Pin] {
      try await pins(in: folder).map { name, pin in
        BackupSummary.Pin(
          name: String(name.prefix { $0 != "." }), point: RestorePoint(lsn: pin.position.lsn, time: pin.time),
          owner: pin.owner, expires: pin.expires == .max ? nil : pin.expires)
      }
    }
    let manifest = try await manifest()
    let (timeline, windows) = try await repeatingAfterJoins { () async throws(BackupError) in
      let timeline = try await Timeline(self, retention: retention)
      return (timeline, try await timeline.windows())
    }
    var source: BackupSummary.Source?
    // Damage is ignored here, so that a damaged backup can still be listed. `verify` reports the damage.
    do throws(BackupError) { source = try await self.source(in: timeline, places) } catch {
      guard error.code == .damaged else { throw error }
    }
    return BackupSummary(
      history: identifier, cluster: manifest.cluster, engine: manifest.engine,
      windows: windows,
      snapshots: try await described(ArchiveName.snapshots), holds: try await described(ArchiveName.holds),
      bytes: timeline.map.bytes(of: timeline.map.names), source: source)
  }

  /// Reads every object that a restorable window, snapshot or hold needs, and verifies its checksums.
  ///
  /// - Parameters:
  ///   - sources: The destinations of the backups from which the volume was cloned or restored. Only those whose type
  ///     of sink differs from that of this history must be listed.
  ///   - progress: Called with the number of bytes verified and the total number of bytes.
  /// - Returns: A description of each problem, including gaps in the log. The array is empty if the backup is intact.
  /// - Throws: `BackupError` if the sink cannot be read.
  public func verify(
    sources: [BackupDestination] = [], progress: (_ done: UInt64, _ total: UInt64) -> Void = { _, _ in }
  ) async throws(BackupError) -> [String] {
    let map = try await map()
    guard let head = map.head else { return ["nothing has been archived yet"] }
    var problems: [String] = []
    var positions = [("the latest commit", head)]
    for folder in [ArchiveName.snapshots, ArchiveName.holds] {
      positions += try await pins(in: folder).map { (folder + $0.name, $0.pin.position) }
    }
    for (name, position) in positions {
      do throws(BackupError) { _ = try await PastVolume(self, at: position, KnownPlaces([place] + sources)) } catch {
        guard error.code != .sink else { throw error }
        problems.append("\(name) cannot be restored: \(error)")
      }
    }
    let stretches = map.stretches(upTo: head)
    for (newer, older) in zip(stretches, stretches.dropFirst()) {
      // An old snapshot or hold keeps only the log up to its commit. The log after that commit is deleted when it
      // leaves the retention period, so a gap that follows a snapshot or hold is not a problem.
      guard let end = older.steps.last, let begin = newer.steps.first,
        !positions.contains(where: { end.layer.after.lsn < $0.1.lsn && $0.1.lsn <= end.upTo })
      else { continue }
      problems.append("the archived log has a gap from \(utc(end.layer.lastTime)) to \(utc(begin.layer.firstTime))")
    }
    var layers = stretches.flatMap { $0.steps.map(\.layer.name) }
    var parts: Set<String> = []
    for base in stretches.flatMap(\.bases) {
      do throws(BackupError) {
        guard let list: BaseList = try await document(base.name) else { continue }
        layers += list.parts.indices.map { list.name(ofPart: $0, of: base) }.filter { parts.insert($0).inserted }
      } catch { problems.append("\(error)") }
    }
    layers += map.names(in: Self.sourceFolder).filter { $0.contains("/pages/") || $0.contains("/log/") }
    // A backup checkpoint beyond the head suggests that log files are missing. The objects are listed again to confirm
    // this, because a running cluster may have added log files and a checkpoint during the first listing.
    if let record = map.checkpoint, head.lsn < record.position.lsn,
      try await self.map().head?.lsn ?? .zero < record.position.lsn
    {
      problems.append("the archived log ends before LSN \(record.position.lsn), which the cluster had archived")
    }
    var done: UInt64 = 0
    let total = map.bytes(of: layers)
    for name in layers {
      do throws(BackupError) { _ = try await wholeLayer(name) } catch {
        guard error.code != .sink else { throw error }
        if try await !hasExpired(name, after: error, map) { problems.append("\(error)") }
      }
      done += map.bytes(of: [name])
      progress(done, total)
    }
    return problems
  }
  /// Whether a read failed only because a running cluster deleted the object after it was listed in `before`.
  private func hasExpired(_ name: String, after error: BackupError, _ before: ArchiveMap) async throws(BackupError)
    -> Bool
  {
    guard error.sinkError?.code == .notFound, before.sizes[name] != nil else { return false }
    return try await map().sizes[name] == nil
  }
}
