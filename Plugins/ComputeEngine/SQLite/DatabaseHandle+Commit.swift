import BorealisCore
import BorealisFileSystem
import BorealisVolume
import CBorealisSQLite

// Committing a SQLite transaction. Each database file of a connection has a handle, which stages the written pages
// privately. The commit submits the staged pages of all these files to the volume as one mini-transaction.
extension DatabaseHandle {
  /// Handles the first commit phase, in which a file with staged changes registers as a participant.
  func prepare() {
    if holdsWriteLock, !staging.isEmpty { isPrepared = true }
  }
  /// Handles the second commit phase, which submits this file's changes together with those of the connection's other
  /// files.
  ///
  /// SQLite runs the first phase in all files of a connection, and then the second phase in each. The last file to
  /// reach the second phase submits for all. Until then, the commits of the other files are postponed, and those files
  /// keep their locks.
  func commitPhaseTwo() -> Int32 {
    // The private run of a tentative transaction holds no write lock, so its changes must never be committed.
    if isTentative, !staging.isEmpty {
      isBroken = true
      return SQLITE_READONLY
    }
    guard holdsWriteLock else { return SQLITE_OK }
    if writing == .staging { writing = .final }
    if scope.isCommitIncomplete {
      writing = .postponed(level: level)
      return SQLITE_OK
    }
    let parts = scope.handles.filter { $0.isFinal && !$0.staging.isEmpty }
    defer { for part in scope.handles where part !== self { part.completePostponed() } }
    guard !parts.isEmpty else { return SQLITE_OK }
    let lsn: LSN
    do {
      lsn = try scope.activity.waiting(for: .commit) { try vfs.commit(parts) }
    } catch {
      let code = fail(error, .commit)
      for part in parts where part !== self { part.isBroken = true }
      return code
    }
    // `scope` is the state that the connection's handles share. Its `owed` is the LSN that must be durable before the
    // connection returns results. With `isOwedWaitedFor`, the caller of SQLite waits for that LSN itself.
    scope.owed = max(scope.owed, lsn)
    scope.hasSubmitted = true
    guard !scope.isOwedWaitedFor else { return SQLITE_OK }
    do { try vfs.waitUntilDurable(lsn) } catch { return fail(error, .durability) }
    // Everything that the connection has read or written is at or below `lsn`, and is now durable. The connection
    // therefore has no LSN left to wait for.
    scope.owed = .zero
    return SQLITE_OK
  }
  /// Ends a postponed commit, and performs any unlock that SQLite requested in the meantime.
  func completePostponed() {
    guard case .postponed(let wanted) = writing else { return }
    writing = .final
    if wanted < level { _ = unlock(to: wanted) } else { writing = .staging }
  }
  /// Invalidates the handle, because its postponed commit will never be submitted.
  func abandon() {
    isBroken = true
    completePostponed()
  }

  /// Writes the pages of a transaction that did not fit in memory to the volume, without making them visible.
  ///
  /// Returns nil for any other transaction.
  func prepareLarge(in files: VolumeFileSystem) throws(FileSystemError) -> PreparedPages? {
    guard staging.isLarge, let file else { return nil }
    var change = LargeChange(size: size, changed: staging.changed(oldSize: layout.size, newSize: size)) {
      [self] page, buffer throws(VolumeError) in try readPart(page, 0, buffer)
    }
    change.progress = { [scope] done, total in
      scope.renewSnapshot()
      scope.progress.committing(done, of: total)
    }
    change.stepped = { [self] lsn throws(FileSystemError) in
      try vfs.publishLayout(of: file, at: lsn)
      layout = file.head.layout
    }
    return try files.prepare(file.file, change)
  }
  /// What this file contributes to the mini-transaction.
  func engineWrite(_ prepared: PreparedPages?) -> EngineWrite? {
    guard let file else { return nil }
    let (staging, old, new) = (staging, layout.size, size)
    if let prepared { return EngineWrite(file.file, size: new, prepared: prepared) }
    return EngineWrite(file.file, size: new) { object, transaction in
      staging.write(to: object, oldSize: old, newSize: new, into: &transaction)
    }
  }
  /// Publishes the staged changes as the file's new version, after the mini-transaction was applied.
  func committed(at lsn: LSN, _ attributes: FileAttributes, lowest: LSN) {
    guard let file else { return }
    var (stamp, databasePageSize): (DatabaseFile.Stamp?, Int?) = (file.head.stamp, nil)
    if let first = staging.find(0) {
      let offset = DatabaseFile.Stamp.offset
      stamp = DatabaseFile.Stamp(
        bytes: (
          first.loadUnaligned(fromByteOffset: offset, as: UInt64.self),
          first.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self)
        ))
      databasePageSize = first[17] == 1 ? 65536 : Int(first[16]) << 8
    } else if staging.contains(0) {
      // The header page was changed, but is staged in a temporary file because the transaction did not fit in memory.
      // `stamp`, the cached copy of the header's change counter, is cleared so that connections read the page instead.
      stamp = nil
    }
    let (isLarge, isShorter) = (staging.isLarge, attributes.size < layout.size)
    (layout, hasCommitted) = (attributes.layout, true)
    staging.removeAll()
    file.committed(DatabaseFile.Version(lsn: lsn, changed: lsn, layout: layout, stamp: stamp), lowest: lowest)
    let isSweepDue = stamp.map {
      file.maintenance.isSweepDue(free: $0.freePages, pageSize: databasePageSize, keeping: vfs.options.freeBytesKept)
    }
    // Maintenance merges the shadow pages and frees the stale pages (`isUnsettled`) that large commits and truncations
    // leave. It also discards SQLite's free pages once there are enough of them (`isSweepDue`).
    if isLarge || isSweepDue == true || attributes.isUnsettled && isShorter {
      file.maintenance.request(for: file, after: lsn, vfs)
    }
  }
}
