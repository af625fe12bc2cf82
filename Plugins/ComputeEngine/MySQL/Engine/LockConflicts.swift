#if MySQL
  import BorealisCore

  /// Decides which sessions of a reader are ended because they block its replication.
  struct LockConflicts: Sendable {
    /// The time for which one session may block the oldest commit that the reader has not applied.
    static let limitSeconds = 5.0
    /// The time after which every session that blocks that commit is ended at once.
    ///
    /// A series of sessions could otherwise delay replication without bound.
    static let totalSeconds = 20.0
    /// The time between the end of a suspect and that of the next one, in which replication can continue.
    private static let pauseMilliseconds: UInt64 = 1000
    /// The longest wait that does not count as a backlog, so that a new server follows if ending sessions fails.
    static let excusedSecondsMax = 30.0

    private struct Wait {
      let sessions: Set<Int64>
      let end: Instant
      let seconds: Double
    }
    private var waits: [Wait] = []
    private var last: (sessions: Set<Int64>, at: Instant)?
    /// The sessions that were ended and still have their locks, and when there last was such a session.
    private var ended: Set<Int64> = []
    private var endedSeenAt: Instant?

    /// Returns for how long replication has waited for any client, or for one session, since a time.
    func seconds(since start: Instant, for session: Int64? = nil) -> Double {
      waits.filter { $0.end > start && session.map($0.sessions.contains) != false }.map(\.seconds).reduce(0, +)
    }

    /// Records the sessions that block replication now, and returns those that have to be ended.
    ///
    /// `behindSince` is the time of the oldest commit that the reader has not applied.
    mutating func observe(_ found: [Blocker], at now: Instant, behindSince: Instant) -> [Blocker] {
      // The others may only be waiting for these sessions.
      let certain = found.filter(\.isCertain)
      var sessions: Set<Int64> = []
      let blockers = (certain.isEmpty ? found : certain).filter { sessions.insert($0.session).inserted }
      waits.removeAll { $0.end <= behindSince }
      if let last, !last.sessions.isEmpty, !sessions.isEmpty {
        let seconds = Double(now.nanoseconds(since: min(now, max(last.at, behindSince)))) / 1e9
        waits.append(Wait(sessions: sessions.intersection(last.sessions), end: now, seconds: seconds))
      }
      last = (sessions, now)
      ended.formIntersection(found.map(\.session))
      if !ended.isEmpty { endedSeenAt = now }

      let total = seconds(since: behindSince)
      guard total >= Self.limitSeconds else { return [] }
      func own(_ blocker: Blocker) -> Double { seconds(since: behindSince, for: blocker.session) }
      var chosen = blockers
      if certain.isEmpty {
        // Of several suspects, the one that has had its table or its lock for the longest time is ended first. The
        // next one follows only if replication still waits after that session has gone.
        if let endedSeenAt, now < endedSeenAt.advanced(byMilliseconds: Self.pauseMilliseconds) { return [] }
        chosen = blockers.max { max(own($0), $0.seconds) < max(own($1), $1.seconds) }.map { [$0] } ?? []
      }
      chosen.removeAll { ended.contains($0.session) || own($0) < Self.limitSeconds && total < Self.totalSeconds }
      ended.formUnion(chosen.map(\.session))
      if !chosen.isEmpty { endedSeenAt = now }
      return chosen
    }
    /// Records that a session which `observe` has returned could not be ended, so that it is returned again.
    mutating func noteSurvival(of session: Int64) { ended.remove(session) }
  }
#endif
