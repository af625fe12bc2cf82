import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost
import CBorealisSQLite

// Implements SQLite's five lock levels. SHARED takes a `Snapshot`, which is an open read point of the volume. RESERVED
// and the higher levels take the file's one write lock, under which writes are staged privately until the commit. A
// tentative transaction takes no write lock. `scope` is the state that all database files of one connection share.
extension DatabaseHandle {
  /// Raises the lock level, and returns a SQLite result code.
  func lock(to wanted: Int32) -> Int32 {
    guard !isBroken else {
      return fail(
        VolumeError(
          .closed, operation: "lock", outcome: .unknown,
          detail: "the connection's cache is invalid after a commit or a scan has failed partway; reopen the connection"
        ), .lock)
    }
    if level >= wanted { return SQLITE_OK }
    do {
      if level < Level.shared {
        let code = try share()
        guard code == SQLITE_OK else { return code }
      }
      if wanted >= Level.reserved, !holdsWriteLock, !isTentative {
        let code = try reserve()
        guard code == SQLITE_OK else { return code }
      }
    } catch { return fail(error, .lock) }
    level = wanted
    return SQLITE_OK
  }

  /// Takes a snapshot for the SHARED lock, and returns a SQLite result code.
  ///
  /// A connection that has declared `SQLiteIntent.write` is about to write. Unless its transaction is tentative, it
  /// first acquires the write lock, and sees the file's latest version even if that is not durable yet.
  private func share() throws -> Int32 {
    // A fenced or closed volume must be detected here, because SQLite may serve the whole transaction from its cache.
    if case .writer(let volume) = vfs.origin, volume.isFenced { throw VolumeError(.fenced, operation: "lock") }
    if vfs.origin.hasEnded { throw VolumeError(.closed, operation: "lock") }
    if let file, scope.intent == .write, !isTentative {
      guard waitForWriteLock(of: file) else { return Interruption.isCancelled ? SQLITE_INTERRUPT : SQLITE_BUSY }
      // Refuse if the connection reads another database file at an LSN before this file's last change. A commit after
      // that LSN may have moved rows from the other file to this file, and the connection would see them in both.
      if scope.handles.contains(where: {
        $0 !== self && $0.level > Level.none && $0.readLSN ?? .max < file.head.changed
      }
      ) {
        file.release(number)
        return SQLITE_BUSY | 2 << 8
      }
      writing = .staging
      snapshot = scope.enter()
      readLSN = nil
      let head = file.head
      layout = head.layout
      stamp = nil
      scope.owed = max(scope.owed, head.changed)
    } else {
      // The connection reads its write-locked files at their latest version, whose LSN `scope.owed` may be above the
      // VDL. A snapshot is taken at the VDL, so wait until that LSN is durable, or this file would show an older state.
      if scope.owed > .zero, scope.handles.contains(where: \.holdsWriteLock) { try vfs.waitUntilDurable(scope.owed) }
      let now = scope.enter()
      snapshot = now
      readLSN = now.lsn
      do {
        if let file {
          let version = try file.version(at: now)
          layout = version.layout
          stamp = version.stamp
        } else {
          layout = try now.file(at: path) ?? .empty
        }
      } catch {
        snapshot = nil
        scope.leave()
        throw error
      }
    }
    level = Level.shared
    return SQLITE_OK
  }
  private func waitForWriteLock(of file: DatabaseFile) -> Bool {
    scope.activity.waiting(for: .writeLock) { file.acquire(number, timeoutMilliseconds: scope.lockTimeoutMilliseconds) }
  }
  /// Acquires the write lock, provided that nothing was committed to this file since the snapshot.
  private func reserve() throws -> Int32 {
    guard let file else { return SQLITE_READONLY }
    if scope.intent == .write {
      guard waitForWriteLock(of: file) else { return Interruption.isCancelled ? SQLITE_INTERRUPT : SQLITE_BUSY }
    } else {
      guard file.tryAcquire(number) else { return SQLITE_BUSY }
    }
    let head = file.head
    guard let readLSN, head.changed <= readLSN else {
      file.release(number)
      // A retry can see the latest version only once it is durable. The wait fails if the writer was fenced.
      try vfs.waitUntilDurable(head.changed)
      // This is SQLITE_BUSY_SNAPSHOT. If nothing was read yet, SQLite treats it as SQLITE_BUSY and retries.
      return SQLITE_BUSY | 2 << 8
    }
    self.readLSN = nil
    // Background maintenance may have moved pages since the snapshot, without changing their contents.
    layout = head.layout
    stamp = nil
    writing = .staging
    return SQLITE_OK
  }

  /// Lowers the lock level.
  ///
  /// Lowering it to SHARED ends the write transaction, and lowering it to NONE also releases the snapshot.
  func unlock(to wanted: Int32) -> Int32 {
    // This file's commit is waiting for the transaction's other files, so the unlock is deferred until that wait ends.
    if case .postponed = writing {
      writing = .postponed(level: wanted)
      return SQLITE_OK
    }
    guard level > wanted else { return SQLITE_OK }
    if isPrepared, !isFinal { scope.abandonCommit() }
    endTransaction()
    level = wanted
    guard wanted == Level.none, snapshot != nil else { return SQLITE_OK }
    snapshot = nil
    stamp = nil
    scope.leave()
    return SQLITE_OK
  }
  /// Discards staged changes and releases the write lock, while keeping the same committed version visible.
  private func endTransaction() {
    (isPrepared, hasCommitted) = (false, false)
    staging.removeAll()
    guard holdsWriteLock, let file else { return }
    writing = .no
    let head = file.head
    layout = head.layout
    readLSN = max(snapshot?.lsn ?? .zero, head.lsn)
    stamp = nil
    file.release(number)
  }
}
