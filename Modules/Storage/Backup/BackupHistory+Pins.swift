import BorealisArchive
import BorealisBackupSink
import BorealisClusterModel
import BorealisCore
import BorealisSystem

// Snapshots and holds, together called pins. A pin is written first, and only then is its commit checked to be
// restorable. Garbage collection first announces what it will delete, and then reads the pins again. Therefore either
// garbage collection sees the pin, or the check sees the announcement (see `ArchiveCollection`).
extension BackupHistory {
  /// Keeps a commit restorable until the hold is released or expires.
  ///
  /// If the volume inherited pages at that commit, their source is held too, unless this history has its own copy of
  /// the source.
  ///
  /// - Throws: `.damaged` if the commit has just left the restorable window, in which case nothing is held.
  package func hold(
    _ point: ArchivedPoint, as name: String, for owner: String, expires: UInt64 = .max, _ places: KnownPlaces
  ) async throws(BackupError) {
    let pin = ArchivePin(point.position, time: point.commit.time, expires: expires, owner: owner)
    try await place(pin, at: ArchiveName.hold(name, at: point.position)) { () throws(BackupError) in
      try await holdSource(of: pin, as: name, places)
    }
  }
  /// Checks that a pin's commit is restorable, and holds that commit's source under `name`.
  private func holdSource(of pin: ArchivePin, as name: String, _ places: KnownPlaces) async throws(BackupError) {
    guard let (_, origin) = try await PastPages(self, at: pin.position).origin(), try await copy(of: origin) == nil
    else { return }
    let point = ArchivedPoint(commit: origin.commit, run: origin.run)
    try await places.history(of: origin, own: place).hold(point, as: name, for: pin.owner, expires: pin.expires, places)
  }
  /// Writes a pin as `object`, and deletes it again if `check` then throws.
  private func place(_ pin: ArchivePin, at object: String, check: () async throws(BackupError) -> Void)
    async throws(BackupError)
  {
    try await write(object, pin.encoded)
    do throws(BackupError) { try await check() } catch {
      // An error of this deletion is ignored, so that the original error is reported. A pin that stays behind only
      // keeps objects from being deleted, and `borealis backups` lists that pin.
      try? await delete(object)
      throw error
    }
  }
  /// Releases a hold, and the corresponding holds in those source backups that are reachable.
  package func release(_ name: String, at position: ArchivePosition, _ places: KnownPlaces) async throws(BackupError) {
    try await releaseInherited(name, at: position, places)
    try await delete(ArchiveName.hold(name, at: position))
  }
  /// Releases the hold that a pin at `position` has in its source backup.
  ///
  /// Only retryable errors are thrown, so that the caller keeps its pin and can repeat the release. Other errors, and
  /// any failure to read the source's manifest, are ignored even if the hold then remains. Otherwise, a pin whose
  /// source is missing, damaged or read-only could never be deleted.
  private func releaseInherited(_ name: String, at position: ArchivePosition, _ places: KnownPlaces)
    async throws(BackupError)
  {
    do throws(BackupError) {
      guard let (_, origin) = try await PastPages(self, at: position).origin() else { return }
      let source = try await places.history(of: origin, own: place)
      guard (try? await source.manifest()) != nil else {
        // The source's manifest cannot be read, but deleting the hold may still work.
        try? await source.delete(ArchiveName.hold(name, at: origin.position))
        return
      }
      try await source.release(name, at: origin.position, places)
    } catch {
      if error.isRetryable { throw error }
    }
  }

  /// Holds a commit for a volume that will inherit its pages, and returns the origin to store in that volume.
  ///
  /// With `isCopied`, the volume copies the inherited pages in the background until it is independent of the backup.
  package func origin(
    at point: ArchivedPoint, for owner: String, isCopied: Bool, expires: UInt64 = .max, _ places: KnownPlaces
  ) async throws(BackupError) -> VolumeOrigin {
    let name = Self.newHoldName()
    try await hold(point, as: name, for: owner, expires: expires, places)
    return VolumeOrigin(
      address: place.location, history: number, commit: point.commit, run: point.run, hold: name, isCopied: isCopied)
  }
  /// Like `origin(at:for:isCopied:expires:_:)`, but continues without a hold if the destination rejects writes.
  ///
  /// Without a hold, a running source cluster may delete objects that are still needed. Reads then fail with an error.
  /// If `isCopied` is false and `expires` is `.max`, the volume would run that risk forever, so the call throws instead
  /// of continuing.
  ///
  /// - Returns: The origin, and the reason why no hold was stored, if none was.
  package func readableOrigin(
    at point: ArchivedPoint, as name: String = BackupHistory.newHoldName(), for owner: String, isCopied: Bool,
    expires: UInt64, _ places: KnownPlaces
  ) async throws(BackupError) -> (origin: VolumeOrigin, rejection: BackupSinkError?) {
    let origin = VolumeOrigin(
      address: place.location, history: number, commit: point.commit, run: point.run, hold: name, isCopied: isCopied)
    do throws(BackupError) { try await hold(point, as: name, for: owner, expires: expires, places) } catch {
      guard let rejection = error.sinkError, rejection.code == .denied || rejection.code == .full,
        rejection.name.contains(ArchiveName.holds) || rejection.name.isEmpty
      else { throw error }
      guard isCopied || expires != .max else {
        throw BackupError(
          .refused,
          "a clone needs a hold on its source backup, which could not be written (\(error)); make the destination "
            + "writable, or create an independent clone with --independent")
      }
      return (origin, rejection)
    }
    return (origin, nil)
  }
  /// Throws `.damaged` if a commit needs an object that is missing or known to be damaged.
  package func refuseIfDamaged(_ point: ArchivedPoint, _ places: KnownPlaces) async throws(BackupError) {
    guard let problem = try await PastVolume(self, at: point.position, places).findDamage() else { return }
    throw BackupError(
      .damaged,
      "\(point.described) cannot be restored, because it needs \(problem). If the cluster still exists, run `borealis "
        + "backups repair`. Otherwise, choose another point, or read the intact data with `borealis at` or `borealis "
        + "clone`")
  }
  /// Returns a random name for a hold.
  package static func newHoldName() -> String { hexadecimal(UInt64(UInt32.random(in: 0...UInt32.max)), digits: 8) }
  /// Replaces the hold of an origin with one that expires after `window`.
  ///
  /// Call it when the volume no longer inherits from the origin. The earlier commits in the volume's own backup still
  /// need the origin until they leave the restorable window.
  package func retire(_ origin: VolumeOrigin, after window: Duration, for owner: String, _ places: KnownPlaces)
    async throws(BackupError)
  {
    let (now, point) = (SystemClock.wallClock, ArchivedPoint(commit: origin.commit, run: origin.run))
    let name = "\(origin.hold)-\(now / 1_000_000)"
    let pin = ArchivePin(
      point.position, time: point.commit.time, expires: now + window.nanoseconds, owner: "the window of \(owner)")
    do throws(BackupError) { try await hold(point, as: name, for: pin.owner, expires: pin.expires, places) } catch {
      // The hold on a backtrack's damaged target records until when commits depended on it (`BacktrackHold`).
      guard error.code == .damaged, origin.left != nil else { throw error }
      try await write(ArchiveName.hold(name, at: point.position), pin.encoded)
    }
    try await release(origin.hold, at: origin.position, places)
  }
  /// Adds a longer hold if the retention period has been raised to `window` since `retire`.
  func extendRetiredHold(of origin: VolumeOrigin, to window: Duration, _ places: KnownPlaces) async throws(BackupError)
  {
    let holds = try await readablePins(in: "\(ArchiveName.holds)\(origin.hold)-")
    guard let (rest, pin) = holds.max(by: { $0.pin.expires < $1.pin.expires }),
      let retired = UInt64(rest.prefix { $0.isNumber }), retired < pin.expires / 1_000_000,
      case let expires = retired * 1_000_000 + window.nanoseconds, expires > pin.expires
    else { return }
    try await hold(
      ArchivedPoint(commit: origin.commit, run: origin.run), as: "\(origin.hold)-\(retired)-\(expires / 1_000_000)",
      for: pin.owner, expires: expires, places)
  }
  /// Releases a hold that `summary()` lists.
  ///
  /// Delete the clone that depends on the hold first; otherwise that clone loses data.
  ///
  /// - Throws: `.notFound` if the hold does not exist.
  public func release(hold name: String, sources: [BackupDestination] = []) async throws(BackupError) {
    let all = try await readPins(in: ArchiveMap(sizes(ArchiveName.holds)))
    let holds = all.filter { $0.name.hasPrefix("\(ArchiveName.holds)\(name).") }
    guard !holds.isEmpty else { throw BackupError(.notFound, "backup \(identifier) has no hold named '\(name)'") }
    for (object, pin) in holds {
      if let pin { try await releaseInherited(name, at: pin.position, KnownPlaces([place] + sources)) }
      try await delete(object)
    }
  }

  // MARK: Snapshots

  func snapshot(_ name: String) async throws(BackupError) -> ArchivePin {
    let listed: ArchiveMap = try await listPins(in: ArchiveName.snapshots)
    let (all, object) = (listed.names(in: ArchiveName.snapshots), ArchiveName.snapshots + name.lowercased())
    if let receipt = listed.receiptsWithoutEntry.first(where: { $0.entry == object }) { return pin(from: receipt) }
    if all.contains(object), let pin: ArchivePin = try await document(object) { return pin }
    let names = all.isEmpty ? "none" : all.map { $0.dropFirst(ArchiveName.snapshots.count) }.joined(separator: ", ")
    throw BackupError(.notFound, "snapshot '\(name)' does not exist; available snapshots: \(names)")
  }
  /// Names a commit and keeps it restorable until the snapshot is deleted.
  ///
  /// Nothing is copied. As in Aurora, the name is stored in lower case.
  package func makeSnapshot(_ given: String, at point: ArchivedPoint, _ places: KnownPlaces) async throws(BackupError) {
    let name = given.lowercased()
    if let problem = IdentifierRules.problem(of: name) {
      throw BackupError(.refused, "'\(given)' is not a valid snapshot name: it \(problem)")
    }
    guard try await sizes(ArchiveName.snapshots + name)[ArchiveName.snapshots + name] == nil,
      try await sizes(SnapshotReceipt.prefix(of: name)).isEmpty
    else {
      throw BackupError(.refused, "snapshot '\(name)' already exists; delete it first, or choose another name")
    }
    try await refuseIfDamaged(point, places)
    let pin: ArchivePin = self.pin(ofSnapshot: name, at: point.position, time: point.commit.time)
    // A snapshot is listed as soon as it is written, so its source is held first. An interruption then leaves at most
    // that hold, which the next attempt takes over.
    try await holdSource(of: pin, as: "\(identifier)-\(name)", places)
    try await place(pin, at: ArchiveName.snapshots + name) { () throws(BackupError) in
      _ = try await PastPages(self, at: pin.position).origin()
    }
    // The snapshot exists without its receipt too, which a running cluster or the next scrub adds after a failure.
    try? await write(SnapshotReceipt(of: name, pin).name, SnapshotReceipt.contents)
  }
  /// Deletes a snapshot.
  ///
  /// A running cluster later removes the objects that only this snapshot needed.
  ///
  /// - Parameters:
  ///   - name: The name of the snapshot.
  ///   - sources: The destinations of the volume's source backups, if their type of sink differs from this backup's.
  /// - Throws: `.notFound` if the snapshot does not exist.
  public func deleteSnapshot(_ name: String, sources: [BackupDestination] = []) async throws(BackupError) {
    do throws(BackupError) {
      let position = try await snapshot(name).position
      try await releaseInherited("\(identifier)-\(name.lowercased())", at: position, KnownPlaces([place] + sources))
    } catch {
      // A snapshot whose own object is damaged can be deleted too.
      guard error.code == .damaged else { throw error }
    }
    try await deleteObjects(ofSnapshot: name.lowercased())
  }
  /// Copies a snapshot to another backup destination and returns the new, self-contained history.
  ///
  /// An interrupted copy leaves objects behind, but is not listed as a history, because its manifest is written last.
  /// The copy of an encrypted snapshot is encrypted with the same key, unless `target` has a key of its own.
  ///
  /// - Parameters:
  ///   - name: The name of the snapshot.
  ///   - target: The destination of the copy.
  ///   - sources: The destinations of the volume's source backups, if their type of sink differs from this backup's.
  ///   - progress: Called with the number of bytes copied so far.
  @discardableResult
  public func copySnapshot(
    _ name: String, to target: BackupDestination, sources: [BackupDestination] = [],
    progress: @Sendable (UInt64) -> Void = { _ in }
  ) async throws(BackupError) -> BackupHistory {
    let (pin, manifest) = (try await snapshot(name), try await manifest())
    let source = try await PastVolume(self, at: pin.position, KnownPlaces([place] + sources))
    let keys = target.keys ?? (manifest.isEncrypted ? place.keys : nil)
    let copy = BackupHistory(.random(in: 1...UInt64.max), in: target.using(keys))
    let point = ArchivedPoint(commit: ArchivedCommit(lsn: pin.position.lsn, time: pin.time), run: pin.position.run)
    try await copy.writeState(of: source, at: point, compresses: source.isCompressed, progress: progress)
    try await copy.write(ArchiveName.snapshots + name.lowercased(), pin.encoded)
    try await copy.write(SnapshotReceipt(of: name.lowercased(), pin).name, SnapshotReceipt.contents)
    try await copy.writeManifestIfAbsent(manifest)
    return copy
  }
  /// Writes a base backup and a log file that restore exactly one commit of `source`, with all inherited pages.
  func writeState(of source: PastVolume, at point: ArchivedPoint, compresses: Bool, progress: (UInt64) -> Void)
    async throws(BackupError)
  {
    let (lsn, time) = (point.commit.lsn, point.commit.time)
    let base = ArchiveBase(begin: lsn, end: lsn, run: point.run, time: time)
    let list = try await writeParts(of: base, from: source, compresses: compresses, progress: progress)
    let layer = LogLayer(
      after: .init(LSN(lsn.value - 1), run: 0), through: point.position, firstTime: time, lastTime: time)
    var empty = LayerWriter(pageSize: source.pageSize)
    try await write(layer.name, empty.finish(commits: [point.commit]))
    try await write(base.name, list.encoded)
  }
}
