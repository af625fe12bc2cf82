import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// The evidence that a standby has every commit of its source, and that the source makes no further ones.
struct PromotionProof {
  enum Verdict: Equatable {
    case proved
    case wait(for: String)
    case refuse(String)
  }
  /// The standby's last restartpoint.
  struct Checkpoint {
    var position: UInt64
    var redo: UInt64
    /// The length of its WAL record.
    var length: UInt64
    var ageSeconds: Int

    /// The position after the record, which skips the header of a page that the record crosses into.
    var end: UInt64 {
      let page: UInt64 = position - position % 8192 + 8192
      let header: UInt64 = position + length <= page ? 0 : page % WALPosition.segmentBytes == 0 ? 40 : 24
      return (position + length + header + 7) & ~7
    }
  }
  /// The age beyond which a shutdown proves too little, because the source may have run again unnoticed.
  static let ageSecondsMax: Int = 3600

  /// The servers of the source that are primaries, or that answer without saying what they are.
  var running: [String] = []
  /// The servers of the source that are starting or shutting down.
  var changing: [String] = []
  /// Why the standby has stopped following.
  var failure: String?
  /// The highest position that the source is known to have reached, or that the standby has received.
  var known: UInt64 = 0
  var replayed: UInt64 = 0
  var isStreaming: Bool = false
  /// Whether replay has run out of WAL.
  var isWaitingForWAL: Bool = false
  var checkpoint: Checkpoint?

  var verdict: Verdict {
    if let server = running.first { return .refuse("the source is still running at \(server); shut it down first") }
    if let failure { return .refuse("the standby has stopped following the source (\(failure))") }
    if let server = changing.first { return .wait(for: "the source at \(server) to finish its shutdown or its start") }
    guard isWaitingForWAL else { return .wait(for: "replay, which is at \(WALPosition.text(replayed))") }
    // Only a shutdown checkpoint is its own redo position, because any other is preceded by the running transactions.
    guard let checkpoint, checkpoint.position == checkpoint.redo, checkpoint.end == replayed, known <= replayed else {
      guard !isStreaming else { return .wait(for: "the source's shutdown checkpoint") }
      return .refuse(
        "the last record is not the source's shutdown checkpoint, so commits may be missing; \(Self.remedy)")
    }
    guard checkpoint.ageSeconds <= Self.ageSecondsMax else {
      return .refuse(
        "the source's shutdown is \(checkpoint.ageSeconds / 60) minutes old, so it may have run since; if that age is "
          + "wrong, correct the clock of the source or of this machine; then \(Self.remedy)")
    }
    return .proved
  }
  private static let remedy: String = "start the source, wait until the standby follows it, and shut it down cleanly"
}

extension PostgreSQLEngine {
  /// The time without progress after which a promotion stops waiting.
  private static let promotionTimeout: Duration = .seconds(60)
  private static let replayQuery: String = """
    SELECT (pg_last_wal_replay_lsn() - '0/0')::bigint, coalesce(pg_last_wal_receive_lsn() - '0/0', 0)::bigint,
      EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
      EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE backend_type = 'startup'
        AND wait_event IN ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval'))
    """
  /// A record begins with the low byte of its length, which is below 256 for a checkpoint.
  private static let checkpointQuery: String = """
    SELECT (checkpoint_lsn - '0/0')::bigint, (redo_lsn - '0/0')::bigint,
      get_byte(head, 0), extract(epoch FROM clock_timestamp() - checkpoint_time)::bigint
    FROM pg_control_checkpoint(),
      pg_read_binary_file('pg_wal/' || redo_wal_file, ((redo_lsn - '0/0') % \(WALPosition.segmentBytes))::bigint, 1) head
    """

  /// Records on the volume that the next writer without a source may end the recovery; blocks.
  ///
  /// Unless `isForced` is set, it first waits until the standby has provably replayed the source's last commit.
  ///
  /// - Returns: The position of the shutdown checkpoint, or the one that has been replayed if `isForced` is set.
  package func beginPromotion(isForced: Bool, onWait: (String) -> Void) throws -> String {
    guard let source = standby.withLock({ $0?.source }), let server = servers.last(where: \.isRunning),
      let files = standby.withLock({ $0?.files })
    else { throw ServerError(.notStarted, "the standby", "is not running; `borealis events` shows why") }
    let session: PQSession = try PQSession(server.ownTarget(for: .role))
    var (last, deadline): (String, ContinuousClock.Instant) = ("", .now)
    while true {
      var proof: PromotionProof = PromotionProof()
      if !isForced { examine(source, into: &proof) }
      try examine(server, on: session, into: &proof)
      switch isForced ? .proved : proof.verdict {
      case .proved:
        try checkVersion(toPromote: files)
        try (isForced ? StandbyRecord.forced : .promoted).write(superuser: options.superuser, to: files)
        return WALPosition.text(isForced ? proof.replayed : proof.checkpoint?.position ?? 0)
      case .refuse(let reason): throw SQLError(.unavailable, reason)
      case .wait(let reason):
        if reason != last { (last, deadline) = (reason, .now + Self.promotionTimeout) }
        guard .now < deadline else { throw SQLError(.unavailable, "it has waited a minute for \(reason)") }
        onWait(reason)
        ThreadSignal().wait(milliseconds: 100)
      }
    }
  }

  private func checkVersion(toPromote files: VolumeFileSystem) throws {
    guard let required = try VersionRecord.required(on: files),
      let reason = try PostgreSQLInstallation.find(version: required.major, in: options.places).release
        .obstacle(required: required)
    else { return }
    throw ServerError(.notInstalled, "this machine cannot run its writer", reason)
  }
  private func examine(_ source: StandbySource, into proof: inout PromotionProof) {
    for host in source.hosts {
      do throws(SQLError) {
        let query: String = "SELECT pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn() WHERE pg_is_in_recovery()"
        let rows: [[String]] = try SourceSession(source, host).rows(query)
        if rows.isEmpty { proof.running.append("\(host)") }
        proof.known = (rows.joined().compactMap(WALPosition.parse) + [proof.known]).max() ?? 0
      } catch {
        if error.state == SQLState.cannotConnectNow || error.code == .connectionLost {
          proof.changing.append("\(host)")
        } else if error.isAnswer || error.code != .unavailable {
          proof.running.append("\(host) (\(error.message))")
        }
      }
    }
  }
  private func examine(_ server: PostgreSQLServer, on session: PQSession, into proof: inout PromotionProof)
    throws(SQLError)
  {
    func number(_ row: SQLRow, _ column: Int) throws(SQLError) -> UInt64 {
      UInt64(clamping: try row.get(column, as: Int.self))
    }
    guard let row = try session.query(Self.replayQuery, parameters: []).first else { return }
    let watch: StandbyWatch? = server.replication.standby.withLock { $0 }
    proof.failure = watch?.ended?.reason
    proof.known = try max(proof.known, number(row, 1), watch?.sourcePosition ?? 0)
    (proof.replayed, proof.isStreaming, proof.isWaitingForWAL) = try (number(row, 0), row.get(2), row.get(3))
    guard proof.isWaitingForWAL, proof.running.isEmpty else { return }
    // A restartpoint puts the last replayed checkpoint into the control file.
    _ = try session.execute("CHECKPOINT", parameters: [])
    guard let found = try session.query(Self.checkpointQuery, parameters: []).first else { return }
    proof.checkpoint = try .init(
      position: number(found, 0), redo: number(found, 1), length: number(found, 2), ageSeconds: found.get(3))
  }
}
