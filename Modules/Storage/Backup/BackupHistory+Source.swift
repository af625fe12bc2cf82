import BorealisArchive
import BorealisBackupSink
import BorealisCore

// The backup of a clone contains only the pages that the clone has changed. It is self-contained once it also has a
// copy of the state that was cloned, which is stored as a nested backup destination in the folder `source`.
extension BackupHistory {
  static let sourceFolder = "source/"

  private func sourceFolder(of origin: VolumeOrigin) -> String {
    Self.sourceFolder
      + [origin.history, origin.commit.lsn.value].map { hexadecimal($0, digits: 16) }.joined(separator: "-") + "/"
  }
  private func destination(in folder: String) -> BackupDestination {
    let sink = FolderSink(base: place.unspooled.sink, folder: "\(identifier)/\(folder)")
    var nested = BackupDestination(place.address, sink: sink)
    nested.findings = place.findings
    return nested
  }
  /// Returns the copies in a listing whose manifests have been written.
  func sourceCopies(in map: ArchiveMap) -> [BackupHistory] {
    map.names(in: Self.sourceFolder).compactMap { name in
      let path = name.split(separator: "/")
      guard path.count == 4, path[2] + "/" == Self.manifestFolder else { return nil }
      return UInt64(path[3], radix: 16).map { BackupHistory($0, in: destination(in: "\(path[0])/\(path[1])/")) }
    }
  }
  /// Returns this history's copy of an origin, or nil if it has none or objects of the copy are missing.
  ///
  /// A copy with a corrupt object is returned only if there is no intact one.
  func copy(of origin: VolumeOrigin) async throws(BackupError) -> BackupHistory? {
    guard origin.history != number else { return nil }
    var damaged: BackupHistory?
    for (copy, cluster) in try await Self.all(in: destination(in: sourceFolder(of: origin))) where !cluster.isEmpty {
      let map = try await copy.wholeMap()
      if map.intact.plan(to: origin.position) != nil { return copy }
      if map.plan(to: origin.position) != nil { damaged = copy }
    }
    return damaged
  }
  /// Stores a copy of an origin, and then deletes the earlier copies.
  ///
  /// A damaged copy stays until then, because it may be all that is left of the source.
  func storeCopy(of origin: VolumeOrigin, from source: PastVolume, compresses: Bool) async throws(BackupError) {
    let earlier = sourceCopies(in: ArchiveMap(try await unspooled.sizes(Self.sourceFolder)))
    try await deleteCopies(except: earlier)
    let copy = BackupHistory(.random(in: 1...UInt64.max), in: destination(in: sourceFolder(of: origin)))
    do throws(BackupError) {
      let point = ArchivedPoint(commit: origin.commit, run: origin.run)
      try await copy.writeState(of: source, at: point, compresses: compresses) { _ in }
      try await copy.writeManifestIfAbsent(try await manifest())
    } catch {
      // In a full destination, an incomplete copy would occupy space that new log files need. If the deletion fails,
      // the next attempt repeats it.
      if error.sinkError?.code == .full { try? await deleteCopies(except: earlier) }
      throw error
    }
    // A volume that was opened from an earlier copy continues to read from it.
    try await deleteCopies(except: [copy] + earlier.filter { $0.number == source.history.number })
  }
  func deleteCopies(except kept: [BackupHistory] = []) async throws(BackupError) {
    for name in try await unspooled.sizes(Self.sourceFolder).keys.sorted()
    where !kept.contains(where: { name.contains("/" + $0.identifier) }) {
      try await unspooled.delete(name)
    }
  }

  /// Returns the origin in another history from which this history's oldest restorable state inherits pages.
  ///
  /// A state that is kept only by a snapshot or a hold also counts as restorable.
  ///
  /// A volume inherits from another backup only from its creation until its pages are copied. If the oldest state
  /// inherits nothing from another backup, neither does any later state, so only the oldest state is examined.
  func oldestOrigin(in map: ArchiveMap) async throws(BackupError) -> VolumeOrigin? {
    var positions = map.stretches(upTo: map.head).compactMap(\.bases.first).map { ArchivePosition($0.end, run: $0.run) }
    for folder in [ArchiveName.snapshots, ArchiveName.holds] {
      positions += try await readablePins(in: folder).map(\.pin.position).filter { map.plan(to: $0) != nil }
    }
    guard let oldest = positions.min(by: { $0.lsn < $1.lsn }) else { return nil }
    return try await otherOrigin(at: oldest)
  }
  private func otherOrigin(at position: ArchivePosition) async throws(BackupError) -> VolumeOrigin? {
    guard let (_, origin) = try await PastPages(self, at: position).origin() else { return nil }
    // After a backtrack, the volume inherits from an earlier position of its own history.
    return origin.history == number ? try await otherOrigin(at: origin.position) : origin
  }
  /// Returns the object names of the snapshots that inherit pages from a damaged source, or nil if none is damaged.
  ///
  /// A source that cannot be reached does not count as damaged, because it may only have moved.
  func snapshotsOnDamagedSource(in map: ArchiveMap, _ places: KnownPlaces) async throws(BackupError) -> [String]? {
    guard let origin = try await oldestOrigin(in: map) else { return nil }
    let found =
      if let copy = try await copy(of: origin) { Optional(copy) } else {
        try? await places.history(of: origin, own: place)
      }
    guard let source = found, (try? await source.manifest()) != nil,
      try await source.wholePlan(to: origin.position) == nil
    else { return nil }
    var names: [String] = []
    for (name, pin) in try await readablePins(in: ArchiveName.snapshots) where map.plan(to: pin.position) != nil {
      if try await otherOrigin(at: pin.position) != nil { names.append(ArchiveName.snapshots + name) }
    }
    return names
  }
  /// Describes the effect of a damaged source on the restorable window, or returns nil if no commit in it inherits.
  func problemOfDamagedSource(in timeline: Timeline) async throws(BackupError) -> String? {
    guard let first = try await timeline.windows().first?.from,
      let origin = try await otherOrigin(at: timeline.commit(at: .lsn(LSN(first.lsn))).position)
    else { return nil }
    return "the commits from before all pages were copied from backup \(hexadecimal(origin.history, digits: 16)) "
      + "cannot be restored, because that backup is damaged or incomplete"
  }
  /// Describes the source backup of this history, or returns nil if no state in this history inherits from one.
  func source(in timeline: Timeline, _ places: KnownPlaces) async throws(BackupError) -> BackupSummary.Source? {
    guard let origin = try await oldestOrigin(in: timeline.map) else { return nil }
    var isNeeded: Bool = try await copy(of: origin) == nil
    if isNeeded, await place.keeps(origin) { isNeeded = false }
    var isNeededForLatest = false
    if isNeeded, let last = timeline.stretches.first?.steps.last {
      isNeededForLatest = try await otherOrigin(at: ArchivePosition(last.upTo, run: last.layer.through.run)) != nil
    }
    return BackupSummary.Source(
      place: places.address(of: origin, own: place), history: hexadecimal(origin.history, digits: 16),
      point: RestorePoint(lsn: origin.commit.lsn, time: origin.commit.time), isNeeded: isNeeded,
      isNeededForLatest: isNeededForLatest)
  }
}

extension ArchiveMap {
  /// The objects in a clone's copy of its source that are known to be damaged.
  var damageOfSourceCopies: [String] {
    names(in: BackupHistory.sourceFolder).filter { $0.contains("/" + ArchiveName.damaged) }
      .map { $0.replacing(ArchiveName.damaged, with: "") }
  }
}

extension KnownPlaces {
  /// Finds the history of an origin at its recorded address, or in another known destination if it has moved.
  ///
  /// If no destination has it, the result is the history at the recorded address, so that errors name that address. In
  /// each case, the result also has the objects that the volume keeps of that history.
  func history(of origin: VolumeOrigin, own: BackupDestination?) async throws(BackupError) -> BackupHistory {
    await addingKeptObjects(to: try original(of: origin, own: own), of: origin, own: own)
  }
  private func original(of origin: VolumeOrigin, own: BackupDestination?) async throws(BackupError) -> BackupHistory {
    let recorded = Result { () throws(BackupError) in try place(at: origin.address, own: own) }
    let first = try? recorded.get()
    // A program may give the same name to the sinks of a clone and of its source.
    let others = places.filter { place in
      first.map { place.location != $0.location || place.storedSink as AnyObject !== $0.storedSink as AnyObject }
        ?? true
    }
    for place in [first].compactMap(\.self) + others {
      let history = BackupHistory(origin.history, in: place)
      if (try? await history.manifest()) != nil { return history }
    }
    return BackupHistory(origin.history, in: try recorded.get())
  }
  /// The address of an origin's destination, as it is displayed.
  func address(of origin: VolumeOrigin, own: BackupDestination) -> String {
    (try? place(at: origin.address, own: own))?.address ?? origin.address
  }
}
