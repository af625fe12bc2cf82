import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

extension PostgreSQLEngineInstance {
  /// Passes a writer's latest quorum latencies to its `CommitDelay`, and applies a change in the background.
  func adjustCommitDelay(of database: ServedDatabase) {
    guard case .writer(let volume) = database.storage else { return }
    let (server, now): (PostgreSQLServer, Instant) = (database.server, SystemClock.now)
    let hasChanged: Bool = server.commitDelay.withLock { delay in
      delay.isDue(now: now) && delay.observe(nanoseconds: volume.takeQuorumSamples(), now: now)
    }
    if hasChanged { _ = WorkerThread { server.applyCommitDelay() } }
  }
}
