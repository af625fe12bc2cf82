import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// Runs the `StandbyWatch` of a standby's server every second, and for a promotion.
final class StandbyMonitor: @unchecked Sendable {
  // @unchecked: `watch` and `world` are only touched under `lock`.
  private static let pauseMilliseconds: UInt64 = 1000
  /// The pause between the checks that must not wait for the source, which can hang.
  private static let shortPauseMilliseconds: UInt64 = 100

  private let lock: Guarded<Void> = Guarded(())
  private var watch: StandbyWatch
  private let world: StandbyConnections

  /// Monitors a server that has just been launched, until it ends.
  static func start(_ starter: ServerStarter, following source: StandbySource, on server: PostgreSQLServer) {
    starter.engine.standbyStarts.withLock { $0.noteLaunch(server.replication.standbyLog, at: SystemClock.now) }
    guard let files = starter.engine.standby.withLock({ $0?.files }) else { return server.terminate() }
    let limit: GrowthLimit? = GrowthLimit(starter.engine.options)
    limit?.begin()
    let monitor: StandbyMonitor = StandbyMonitor(source, StandbyConnections(starter, source, files, server, limit))
    server.replication.standby.withLock { $0 = monitor }
    publish(ExternalReplication(.source, name: source.title, state: .unknown), of: server, starter)
    _ = WorkerThread("standby") { [weak server] in
      while server.map({ continues(on: $0, starter) }) == true { ThreadSignal().wait(milliseconds: pauseMilliseconds) }
    }
    _ = WorkerThread("standby replay") { [weak server] in
      var isPaused: Bool = false
      while server.map({ guardsReplay(of: $0, starter, limit, isPaused: &isPaused) }) == true {
        ThreadSignal().wait(milliseconds: shortPauseMilliseconds)
      }
    }
  }
  private init(_ source: StandbySource, _ world: StandbyConnections) {
    (watch, self.world) = (StandbyWatch(title: source.title, hosts: source.hosts), world)
  }

  /// Returns the verdict on a promotion of a running server; blocks.
  static func judgePromotion(of server: PostgreSQLServer) throws -> PromotionProof.Verdict? {
    try withExtendedLifetime(server) {
      guard let monitor = server.replication.standby.withLock({ $0 }) else { return nil }
      return try monitor.lock.withLock { _ in try monitor.watch.judgePromotion(in: monitor.world) }
    }
  }

  private static func continues(on server: PostgreSQLServer, _ starter: ServerStarter) -> Bool {
    guard server.isRunning, let monitor = server.replication.standby.withLock({ $0 }) else {
      // This closes the connections.
      server.replication.standby.withLock { $0 = nil }
      return false
    }
    publish(monitor.lock.withLock { _ in monitor.watch.step(in: monitor.world) }, of: server, starter)
    monitor.lock.withLock { _ in monitor.world.followSettings() }
    return true
  }
  private static func publish(_ state: ExternalReplication, of server: PostgreSQLServer, _ starter: ServerStarter) {
    for event in server.replication.watch.withLock({ $0.observe([state], at: SystemClock.now) }) {
      starter.onEvent(event)
    }
  }

  /// Pauses replay while the disk is nearly full, and ends a server that cannot continue; returns whether it runs.
  private static func guardsReplay(
    of server: PostgreSQLServer, _ starter: ServerStarter, _ limit: GrowthLimit?, isPaused: inout Bool
  ) -> Bool {
    guard server.isRunning else { return false }
    // After a promotion, a server that is still starting could wait for its lost source forever.
    if starter.engine.standby.withLock({ $0 == nil }), !server.hasBeenReady {
      server.terminate()
      return false
    }
    if server.replication.standbyLog.withLock(\.needsRestart), server.isReady == true {
      starter.onEvent(EventNotice(.standbyRestarting, "the standby restarts, because the source has raised a limit"))
      server.beginStop()
      return false
    }
    // A server that is resumed at its recovery target would become a primary.
    guard let isShort = limit?.refusesGrowth, isShort != isPaused,
      server.configuration.overrides["recovery_target_lsn"] == nil, server.isReady == true
    else { return true }
    do throws(SQLError) {
      let session: PQSession = try PQSession(server.ownTarget(for: .health))
      _ = try session.query("SELECT pg_wal_replay_\(isShort ? "pause" : "resume")()", parameters: [])
      isPaused = isShort
    } catch {
      // The status reports a refused login, and any other failure passes.
      ThreadSignal().wait(milliseconds: pauseMilliseconds)
    }
    return true
  }
}
