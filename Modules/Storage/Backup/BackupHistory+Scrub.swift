import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

// Reads the contents of a history to find damage that no listing shows.
extension BackupHistory {
  /// The number of objects after which a scrub records its progress.
  private static let objectsPerProgressRecord: Int = 64

  /// Ensures that every log file and base backup has been read at `start` or later, and records the damaged ones.
  ///
  /// It also applies the log, and records the objects because of which a change does not apply.
  ///
  /// - Parameter proceeds: Called before each object with the bytes read and their total. If it returns false, the
  ///   scrub stops, and a later call continues it.
  /// - Returns: Whether the scrub is complete.
  @discardableResult
  package func scrub(
    since start: UInt64, now: UInt64 = SystemClock.wallClock,
    proceeds: (_ done: UInt64, _ total: UInt64) async -> Bool = { _, _ in true }
  ) async throws(BackupError) -> Bool {
    // Without its key, an encrypted history would appear to be damaged.
    _ = try await manifest()
    // Objects that are announced for deletion are read too, because a new hold may still keep them.
    let listed = try await listing()
    let map = ArchiveMap(listed.sizes).without(listed.archived)
    guard let scrub = ArchiveScrub(of: map, since: start, now: now, plantedBug: place.plantedBug) else { return true }
    // No cluster may be running that would add the receipts. A failure is ignored, because the backup may be read-only.
    if map.names(in: ArchiveName.snapshots).count > map.receipts.count {
      try? await addReceipts(for: readPins(in: map).compactMap { name, pin in pin.map { (name, $0) } }, in: map)
    }
    for copy in sourceCopies(in: map) {
      do throws(BackupError) {
        if try await copy.scrub(since: scrub.begin, now: now, proceeds: proceeds) { continue }
        // Without this record, the next call would begin a new scrub, for which the copy's progress does not count.
        if let next = scrub.remaining.first { await record(scrub.progress(before: next)) }
        return false
      } catch {
        // A copy whose manifest is unreadable is not used, and the history is shown as dependent on its source.
        guard error.code == .damaged else { throw error }
      }
    }
    let (total, recorded) = (map.bytes(of: scrub.remaining), Set(map.recordedDamage))
    var (done, progress): (UInt64, String?) = (0, nil)
    // Errors in deleting records are ignored, because a destination may be read-only. An outdated progress record is
    // superseded by the newer one, and an outdated damage record errs on the safe side.
    for (count, name) in scrub.remaining.enumerated() {
      let isStopping = await !proceeds(done, total) || Task.isCancelled
      if count > 0, isStopping || count % Self.objectsPerProgressRecord == 0 {
        await record(scrub.progress(before: name))
        if let old = exchange(&progress, with: scrub.progress(before: name)) { try? await deleteRecord(old) }
      }
      if isStopping { return false }
      if try await isIntact(name), recorded.contains(name), try await logApplies(to: name) {
        try? await clearDamage(of: name)
      }
      done += map.bytes(of: [name])
    }
    let isReplayed = try await replayLog(from: scrub.replayed) { base, page in
      let next = scrub.progress(replayed: base, before: page)
      await record(next)
      if let old = exchange(&progress, with: next) { try? await deleteRecord(old) }
      return await proceeds(done, total) && !Task.isCancelled
    }
    guard isReplayed else { return false }
    await record(ArchiveScrub.completion(at: scrub.begin))
    for old in scrub.replaced + [progress].compactMap(\.self) { try? await deleteRecord(old) }
    return true
  }
  /// Reads a log file or an object of a base backup, and returns whether it exists and its checksums are correct.
  func isIntact(_ name: String) async throws(BackupError) -> Bool {
    do throws(BackupError) {
      if name.hasPrefix("base/") { return try await document(name) as BaseList? != nil }
      _ = try await wholeLayer(name)
      return true
    } catch {
      guard error.code == .damaged else { throw error }
      return false
    }
  }

  /// Returns the known damage within a listing from `inventory`, without reading the contents of the history.
  ///
  /// `others` has the object names of further snapshots that cannot be restored.
  package func damage(in listed: ArchiveMap, since start: UInt64, now: UInt64, adding others: [String] = [])
    async throws(BackupError)
    -> BackupDamage?
  {
    let usable = listed.intact
    let found = ArchiveDamage(listed: listed, usable: usable, upTo: listed.head, since: start)
    // A snapshot's log may have been stored during the listing, so only a second listing proves that it is missing.
    let (all, end) = (try await readPins(in: listed), ArchivePosition(.max, run: 0))
    var pins = usable.unrestorable(all, upTo: end, now: now)
    if !pins.isEmpty {
      let current = try await inventory().intact
      pins = current.unrestorable(all, upTo: end, now: now)
    }
    let times = found.times(adding: BacktrackHold.times(of: pins, in: number), now: now)
    return BackupDamage(
      objects: found.objects + listed.damageOfSourceCopies, times: times, pins: pins + others,
      missing: try await missingSnapshots(in: listed).map(\.snapshot), history: identifier)
  }

  /// Reads every object that a restorable window, snapshot or hold needs, verifies its checksums, and applies the log.
  ///
  /// Unless the destination is read-only, the result is recorded in the backup. A running cluster then reports the
  /// damaged objects, and repairs them if it can.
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
    guard try await map().head != nil else { return ["nothing has been archived yet"] }
    let (start, places) = (SystemClock.wallClock, KnownPlaces([place] + sources))
    var total: UInt64 = 0
    for history in try await sourceHistories(places) + [self] {
      let isComplete = try await history.scrub(since: start) { done, all in
        total = all
        progress(done, all)
        return true
      }
      guard isComplete else { throw BackupError(.cluster, "the verification was cancelled") }
    }
    progress(total, total)
    return try await knownProblems(places)
  }
  /// Returns the other histories from which any commit of this one inherits pages, as far as they can be opened.
  ///
  /// `knownProblems` reports those that cannot be opened.
  package func sourceHistories(_ places: KnownPlaces) async throws(BackupError) -> [BackupHistory] {
    do throws(BackupError) {
      guard let origin = try await oldestOrigin(in: map()), try await copy(of: origin) == nil else { return [] }
      return try await PastVolume(places.history(of: origin, own: place), at: origin.position, places).histories
    } catch {
      guard error.code != .sink else { throw error }
      return []
    }
  }
  /// Describes the damage that listings and earlier reads have shown, and the gaps in the log.
  package func knownProblems(_ places: KnownPlaces) async throws(BackupError) -> [String] {
    let timeline = try await Timeline(self)
    let map = timeline.listed
    guard let head = map.head else { return ["nothing has been archived yet"] }
    let damage = try await damage(in: map, since: timeline.start, now: SystemClock.wallClock)
    var problems: [String] = []
    if let damage {
      problems += damage.objects.map { "\(place.address): backup object '\(identifier)/\($0)' is damaged or missing" }
      let more = damage.objectCount - damage.objects.count
      problems += (more > 0 ? ["\(more) more objects are damaged or missing"] : []) + damage.timeProblems
      problems += damage.missingProblems
    }
    var positions = [("the latest commit", head)]
    for (name, pin) in try await readPins(in: map) {
      if let pin { positions.append((name, pin.position)) } else { problems.append("\(name) is itself damaged") }
    }
    for (name, position) in positions {
      do throws(BackupError) {
        guard let problem = try await PastVolume(self, at: position, places).findDamage() else { continue }
        problems.append("\(name) cannot be restored: it needs \(problem)")
      } catch {
        guard error.code != .sink else { throw error }
        problems.append("\(name) cannot be restored: \(error)")
      }
    }
    do throws(BackupError) {
      if problems.isEmpty, try await snapshotsOnDamagedSource(in: timeline.map, places) != nil,
        let problem = try await problemOfDamagedSource(in: timeline)
      {
        problems.append(problem)
      }
    } catch {
      guard error.code != .sink else { throw error }
      problems.append("the earliest commit cannot be restored: \(error)")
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
    // A backup checkpoint beyond the head suggests that log files are missing. The objects are listed again to confirm
    // this, because a running cluster may have added log files and a checkpoint during the first listing.
    if let record = map.checkpoint, head.lsn < record.position.lsn,
      try await self.map().head?.lsn ?? .zero < record.position.lsn
    {
      problems.append("the archived log ends before LSN \(record.position.lsn), which the cluster had archived")
    }
    return problems
  }
}
