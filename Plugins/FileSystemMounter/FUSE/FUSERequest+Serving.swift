import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import CBorealisFUSE
import Synchronization

// The common steps of serving a request: running it on the mount, counting it and replying.
extension FUSERequest {
  /// Serves a read-only request, which is interrupted if its caller is killed.
  ///
  /// - Parameter counted: Whether to count it in `MountStatistics.others`. Reads and syncs have their own counters.
  func query(
    counted: Bool = true, _ body: (FUSEMount, ServingContext) throws(FileSystemError) -> Answer
  ) {
    let mount = mount
    let context = ServingContext.current
    if counted { mount.counters.other() }
    let answer = mount.waiting(self, context) {
      mount.answer { () throws(FileSystemError) in try body(mount, context) }
    }
    if let answer { send(answer, mount.caching) }
  }
  /// Serves a modifying request, which is never interrupted.
  ///
  /// An interruption would release the caller without stopping its change. The change would keep running, and could
  /// take effect after changes that other processes have made since.
  ///
  /// `body` must call `SharedIO.drain` before it changes the volume, but not for a local file, which needs no quorum.
  func change(_ body: (FUSEMount) throws(FileSystemError) -> Answer) {
    let mount = mount
    mount.counters.other()
    send(mount.answer { () throws(FileSystemError) in try body(mount) }, mount.caching)
  }
  /// Serves a request that opens a file, and closes the file if the reply cannot be delivered.
  func opening(
    _ information: fuse_file_info, _ body: (FUSEMount, fuse_file_info) throws(FileSystemError) -> Answer
  ) {
    let mount = mount
    mount.counters.other()
    let answer = mount.answer { () throws(FileSystemError) in try body(mount, information) }
    if send(answer, mount.caching) { return }
    switch answer {
    case .opened(let information), .created(_, let information): mount.release(information.fh)
    default: break
    }
  }
  /// The arguments of a read.
  struct Read: Sendable {
    let handle: UInt64
    let offset: UInt64
    let count: Int
  }
  /// Serves a read and then those that wait for a thread, or lets it wait if too many threads are reading.
  func read(_ read: Read) {
    let mount = mount
    // A waiting read is in `pending`, where it is interrupted if its caller is killed.
    guard mount.reads.withLock({ $0.admit { (mount.pending.add(self), read) } }) else { return }
    serve(read)
    while let next = mount.reads.withLock({ $0.next() }) { mount.pending.end(next.ticket) { $0.serve(next.read) } }
  }
  private func serve(_ read: Read) {
    query(counted: false) { mount, context throws(FileSystemError) in
      try mount.reading { () throws(FileSystemError) in
        try mount.read(read.handle, at: read.offset, context.buffer(read.count))
      }
    }
  }
  /// Serves a write.
  ///
  /// With O_SYNC or O_DSYNC, the reply is sent when the write is durable.
  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, _ information: fuse_file_info) {
    let mount = mount
    mount.counters.wrote(bytes.count)
    let answer = mount.answer { () throws(FileSystemError) in
      try mount.write(information.fh, at: offset, bytes)
    }
    guard case .written(let count) = answer, information.flags & O_DSYNC != 0 else {
      send(answer, mount.caching)
      return
    }
    let kind: VolumeFileSystem.SyncKind = information.flags & O_SYNC == O_SYNC ? .all : .data
    mount.sync(self, information.fh, kind, written: count)
  }
}

extension FUSEMount {
  /// Runs `body`, retries it while storage is unavailable, and converts its error to an errno.
  func answer(_ body: () throws(FileSystemError) -> Answer) -> Answer {
    answerOnce { () throws(FileSystemError) in try retrying(body) }
  }
  /// Like `answer`, but runs `body` only once.
  ///
  /// This is the only place that converts errors to errno values.
  func answerOnce(_ body: () throws(FileSystemError) -> Answer) -> Answer {
    guard !hasFailed.load(ordering: .relaxed) else {
      counters.failed()
      return .error(EIO)
    }
    do throws(FileSystemError) { return try body() } catch {
      switch error.volumeError?.code {
      // The volume was fenced or closed, so cached data must no longer be served.
      case .fenced, .closed:
        hasFailed.store(true, ordering: .relaxed)
        shared?.close()
      default: break
      }
      if error.code != .notFound { counters.failed() }
      return .error(error.errno)
    }
  }
  /// Retries `body` while pages are unavailable, so that the caller blocks as it would on a slow local disk.
  ///
  /// Retrying is safe, because a change that failed to read a page was rolled back completely. There is no retry if
  /// storage is full or the mount has ended.
  func retrying<T>(_ body: () throws(FileSystemError) -> T) throws(FileSystemError) -> T {
    while true {
      do throws(FileSystemError) { return try body() } catch {
        guard let cause = error.volumeError, cause.code == .unavailable, !cause.isFull, isMounted else { throw error }
        usleep(FUSEMount.readRetryMicroseconds)
      }
    }
  }
  /// Negotiates the connection's capabilities with the kernel.
  func begin(_ connection: inout fuse_conn_info) {
    func want(_ capability: some BinaryInteger, _ isWanted: Bool) {
      let bit = UInt32(truncatingIfNeeded: capability)
      if isWanted { connection.want |= connection.capable & bit } else { connection.want &= ~bit }
    }
    let isAlone = caching.keepsData
    // If only this mount changes the data (`isAlone`), the kernel need not invalidate its cache when a size or
    // timestamp changes.
    want(FUSE_CAP_AUTO_INVAL_DATA, !isAlone)
    want(FUSE_CAP_EXPLICIT_INVAL_DATA, isAlone)
    want(FUSE_CAP_CACHE_SYMLINKS, isAlone)
    want(FUSE_CAP_ASYNC_READ, true)
    want(FUSE_CAP_ASYNC_DIO, true)
    want(FUSE_CAP_PARALLEL_DIROPS, true)
    want(FUSE_CAP_ATOMIC_O_TRUNC, true)
    want(FUSE_CAP_READDIRPLUS, true)
    want(FUSE_CAP_READDIRPLUS_AUTO, true)
    // Writes must arrive immediately and in order, so that they become durable in order.
    want(FUSE_CAP_WRITEBACK_CACHE, false)
    // Leave it to the kernel to clear the set-user-ID and set-group-ID bits when a file is written or changes its
    // owner.
    want(FUSE_CAP_HANDLE_KILLPRIV, false)
    // The kernel manages locks, and releases them when their process exits.
    want(FUSE_CAP_POSIX_LOCKS, false)
    want(FUSE_CAP_FLOCK_LOCKS, false)
    // For requests of about one page, splicing through a pipe costs more than copying the bytes.
    want(FUSE_CAP_SPLICE_READ, false)
    want(FUSE_CAP_SPLICE_WRITE, false)
    want(FUSE_CAP_SPLICE_MOVE, false)
    directoriesNeedNoOpen.store(
      isAlone && connection.capable & UInt32(FUSE_CAP_NO_OPENDIR_SUPPORT) != 0, ordering: .relaxed)
    connection.max_write = min(connection.max_write, FUSEMount.requestBytesMax)
    // The kernel limits its asynchronous requests, which include the reads into its cache. The limit leaves some
    // threads for writes and syncs.
    connection.max_background = UInt32(options.threadsMax - options.threadsMax / 8)
    begun()
  }
}
