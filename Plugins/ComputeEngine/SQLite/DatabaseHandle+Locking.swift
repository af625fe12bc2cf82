import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost
import CBorealisSQLite

// SQLite's five locks, on snapshots.
extension DatabaseHandle {
  /// SQLite asks for a lock; its result code.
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

  /// Takes a snapshot; who has declared to write takes the write lock first, and sees the head.
  private func share() throws -> Int32 {
    // SQLite may have all that it needs in its own cache, and never notice.
    if case .writer(let volume) = vfs.origin, volume.isFenced { throw VolumeError(.fenced, operation: "lock") }
    if vfs.origin.hasEnded { throw VolumeError(.closed, operation: "lock") }
    if let file, scope.intent == .write, !isTentative {
      guard waitForWriteLock(of: file) else { return SQLITE_BUSY }
      // Another file of this transaction was read at an earlier moment: what was moved between the two would be seen
      // twice.
      if scope.handles.contains(where: { $0 !== self && $0.level > Level.none && $0.moment ?? .max < file.head.changed }
      ) {
        file.release(number)
        return SQLITE_BUSY | 2 << 8
      }
      writing = .staging
      snapshot = scope.enter()
      moment = nil
      let head = file.head
      view = head.view
      stamp = nil
      scope.owed = max(scope.owed, head.changed)
    } else {
      // What this transaction writes it sees at its head, perhaps above VDL: all else must not be older.
      if scope.owed > .zero, scope.handles.contains(where: \.holdsWriteLock) { try vfs.waitUntilDurable(scope.owed) }
      let now = scope.enter()
      snapshot = now
      moment = now.lsn
      do {
        if let file {
          let version = try file.version(at: now)
          view = version.view
          stamp = version.stamp
        } else {
          view = try now.file(at: path) ?? .empty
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
  /// Becomes the file's one writer, as long as nothing was committed since the snapshot.
  private func reserve() throws -> Int32 {
    guard let file else { return SQLITE_READONLY }
    if scope.intent == .write {
      guard waitForWriteLock(of: file) else { return SQLITE_BUSY }
    } else {
      guard file.tryAcquire(number) else { return SQLITE_BUSY }
    }
    let head = file.head
    guard let moment, head.changed <= moment else {
      file.release(number)
      // A snapshot that shows the head can be had once that is durable, which it never is where the volume was taken.
      try vfs.waitUntilDurable(head.changed)
      // SQLITE_BUSY_SNAPSHOT: SQLite makes SQLITE_BUSY of it where nothing was read yet, and begins anew.
      return SQLITE_BUSY | 2 << 8
    }
    self.moment = nil
    // Upkeep may have moved pages since the snapshot.
    view = head.view
    stamp = nil
    writing = .staging
    return SQLITE_OK
  }

  /// SQLite lets go of a lock: down to SHARED the transaction is over, down to NONE the snapshot too.
  func unlock(to wanted: Int32) -> Int32 {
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
  /// Throws away what is staged and lets go of the write lock; what is seen stays what it is.
  private func endTransaction() {
    isPrepared = false
    staging.removeAll()
    guard holdsWriteLock, let file else { return }
    writing = .no
    let head = file.head
    view = head.view
    moment = max(snapshot?.lsn ?? .zero, head.lsn)
    stamp = nil
    file.release(number)
  }
}
