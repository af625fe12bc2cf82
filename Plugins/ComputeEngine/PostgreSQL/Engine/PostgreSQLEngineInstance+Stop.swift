import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolumeHost

// The graceful shutdown, for a stop or for the pause of an idle serverless instance. A writer is killed only as a last
// resort, because crash recovery empties its unlogged tables and resets its statistics.
extension PostgreSQLEngineInstance: PausableEngineInstance {
  /// The time without progress after which a reader, or a writer without a write quorum, is killed.
  ///
  /// Waiting longer would gain nothing: a reader writes only to its overlay, which is discarded, and a writer without a
  /// write quorum cannot finish its checkpoint.
  private static let briefStopTimeout = Duration.seconds(5)
  /// The time after which the instance reports through `onWait` that it is waiting for the shutdown.
  private static let stopReportDelay = Duration.seconds(3)

  /// Stops the server gracefully, after giving open transactions one second to finish.
  ///
  /// The method waits for as long as the shutdown makes progress. It kills the server after
  /// `PostgreSQLOptions.stopTimeout` without progress, or after at most five seconds without progress if the server is
  /// a reader or its volume has no write quorum.
  package func stop() async { await pause { true } }

  package func preparePause() async -> Bool {
    guard role == .writer else { return true }
    return await writeCheckpoint()
  }
  /// Stops the server like `stop`, but kills a stalled server only if `isNeeded` returns true.
  ///
  /// `isNeeded` reports whether a client or an operation is waiting for the shutdown to end.
  package func pause(isNeeded: @escaping @Sendable () async -> Bool) async {
    _ = await drain(timeoutMilliseconds: 1000)
    let (attachment, own) = end()
    for session in own { session.close() }
    guard let database = attachment?.database else { return }
    if database.beginStop() {
      await awaitShutdown(of: database, isNeeded)
      await onThread { database.finishStop() }
    }
    await onThread { database.storage.close() }
  }

  private func awaitShutdown(of database: ServedDatabase, _ isNeeded: @Sendable () async -> Bool) async {
    let begin = ContinuousClock.now
    var (work, progressAt, hasReported) = ([UInt64](), begin, false)
    defer { if hasReported { onWait("") } }
    while await !onThread({ database.server.waitForEnd(milliseconds: 500) }) {
      let (latest, now) = (await onThread { database.shutdownWork }, ContinuousClock.now)
      if latest != work { (work, progressAt) = (latest, now) }
      if !hasReported, now - begin >= Self.stopReportDelay {
        onWait("PostgreSQL to shut down")
        hasReported = true
      }
      let volume: Volume? = if case .writer(let volume) = database.storage { volume } else { nil }
      let limit = engine.options.stopTimeout
      let timeout = volume?.hasWriteQuorum == true ? limit : min(limit, Self.briefStopTimeout)
      guard now - progressAt >= timeout, await isNeeded() else { continue }
      database.server.terminate()
      if let volume {
        reportKill(
          "its shutdown made no progress for \((now - progressAt).components.seconds) s"
            + (volume.hasWriteQuorum ? "" : " and the volume has no write quorum"))
      }
      return
    }
  }
  /// Reports that a writer was killed during its shutdown, and what that means for its data.
  func reportKill(_ reason: String) {
    onKill(
      "\(identifier) was killed because \(reason). Committed transactions are safe, but the next writer performs "
        + "crash recovery, which empties unlogged tables and resets statistics.")
  }
}

extension ServedDatabase {
  /// Counters of which at least one changes while a shutdown makes progress.
  ///
  /// The CPU time of client backends is left out, because a backend that ignores the request to exit could keep
  /// computing, which would look like progress forever.
  fileprivate var shutdownWork: [UInt64] {
    let title = "postgres: \(server.configuration.instance.name): "
    let workers = ProcessTree.children(of: server.pid) { name in
      ["checkpointer", "startup", "archiver", "walsender"].contains { name.hasPrefix(title + $0) }
    }
    let statistics = mount.statistics
    var work = [statistics.bytesRead, statistics.bytesWritten, statistics.syncs]
    if case .writer(let volume) = storage { work.append(volume.vdl.value) }
    // PostgreSQL's archiver starts new `archive_command` processes for each WAL file, so a change of their PIDs counts
    // as progress too.
    for pid in workers + workers.flatMap({ ProcessTree.descendants(of: $0) }) {
      work += [UInt64(pid), ProcessTree.processorTicks(of: pid), ProcessTree.bytesWritten(by: pid) ?? 0]
    }
    return work
  }
}
