import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem

// The steps of a promotion before and after its commit point, which is the removal of the source from the settings.
extension PostgreSQLEngine {
  /// The time without progress after which a promotion stops waiting.
  private static let promotionTimeout: Duration = .seconds(60)

  /// Whether a server runs that has ended the recovery.
  package var hasPrimary: Bool { servers.contains { $0.isRunning && $0.configuration.recovery == nil } }

  /// Records on the volume that the next writer without a source may end the recovery; blocks.
  ///
  /// Unless `isForced` is set, it first waits until the standby has provably replayed the source's last commit. A
  /// forced promotion needs neither the source nor a server. After a success, no server starts until `endPromotion`.
  ///
  /// `approve` can refuse a promotion that has been proved. It may take long, so the proof is then repeated.
  ///
  /// - Returns: The position of the shutdown checkpoint, or one that has been replayed if `isForced` is set.
  package func beginPromotion(isForced: Bool, approve: () throws -> Void, onWait: (String) -> Void) throws -> String {
    var isApproved: Bool = isForced
    var (last, deadline): (String, ContinuousClock.Instant) = ("", .now)
    while true {
      guard let mode = standby.withLock({ $0 }), mode.files != nil || mode.survey == nil else {
        throw ServerError(.notStarted, "the standby", "is still copying its source; wait until the copy is complete")
      }
      var verdict: PromotionProof.Verdict = .wait(for: "the standby's server to start")
      if let files = mode.files {
        do {
          let server: PostgreSQLServer? = servers.last(where: \.isRunning)
          verdict =
            try isForced
            ? judgeForcedPromotion(of: server, files) : server.flatMap(StandbyMonitor.judgePromotion) ?? verdict
          if case .proved = verdict, !exchange(&isApproved, with: true) {
            try approve()
            continue
          }
          if case .proved = verdict { try record(isForced ? .forced : .promoted, on: files) }
        } catch let error as FileSystemError {
          // The files are closed between two starts of the instance.
          verdict = .wait(for: "the volume (\(error))")
        }
      }
      switch verdict {
      case .proved(let position): return WALPosition.text(position)
      case .refuse(let reason): throw SQLError(.unavailable, reason)
      case .wait(let reason):
        if reason != last { (last, deadline) = (reason, .now + Self.promotionTimeout) }
        guard .now < deadline else { throw SQLError(.unavailable, "it has waited a minute for \(reason)") }
        onWait(reason)
        ThreadSignal().wait(milliseconds: 100)
      }
    }
  }
  /// Lets servers start again, which end the recovery if `isCommitted` is set; a server that is starting then fails.
  package func endPromotion(isCommitted: Bool) {
    if isCommitted { standby.withLock { $0 = nil } }
    standbyStarts.withLock { $0.isPromoting = false }
  }

  private func record(_ record: StandbyRecord, on files: VolumeFileSystem) throws {
    try checkVersion(toPromote: files)
    // A start that has already passed this flag has opened the volume again, so that the write fails.
    standbyStarts.withLock { $0.isPromoting = true }
    do { try record.write(superuser: options.superuser, to: files) } catch {
      endPromotion(isCommitted: false)
      throw error
    }
  }
  private func judgeForcedPromotion(of server: PostgreSQLServer?, _ files: VolumeFileSystem) throws
    -> PromotionProof.Verdict
  {
    let session: PQSession? = server.flatMap { try? PQSession($0.ownTarget(for: .health)) }
    let replayed: String? = try? session?.texts("SELECT pg_last_wal_replay_lsn()::text").first?.first
    return try PromotionProof.forced(replayed: replayed.flatMap(WALPosition.parse)) {
      let control: [UInt8] = try files.head(of: "/\(ServedDatabase.folder)/\(ControlFile.path)", count: 40)
      // The position of the last checkpoint follows the identifier, two versions, the state and a time.
      return control.dropFirst(32).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
  }
  private func checkVersion(toPromote files: VolumeFileSystem) throws {
    guard let required = try VersionRecord.required(on: files),
      let reason = try PostgreSQLInstallation.find(version: required.major, in: options.places).release
        .obstacle(required: required)
    else { return }
    throw ServerError(.notInstalled, "this machine cannot run its writer", reason)
  }
}
