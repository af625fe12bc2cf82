import BorealisCore

/// A record that the wall clock changed from one time to another without passing through the times between them.
///
/// A period in which no process watched the clock is recorded as a jump too, because it cannot be told from a restart
/// with a wrong clock. Times are in nanoseconds since 1970. In a backup, the object's name encodes all fields.
package struct ClockJump: Hashable, Sendable {
  package static let contents: [UInt8] = [1]
  /// The longest time for which a forward jump delays deletions, in nanoseconds.
  package static let probation: UInt64 = 86_400_000_000_000

  package let from: UInt64
  package let to: UInt64
  /// An LSN that was durable shortly before the jump.
  package let lsn: LSN

  package init(from: UInt64, to: UInt64, lsn: LSN = .zero) { (self.from, self.to, self.lsn) = (from, to, lsn) }
  init?(name: String) {
    guard let n = ArchiveName.numbers(name, in: ArchiveName.clock), n.count == 3 else { return nil }
    self.init(from: n[1], to: n[2], lsn: LSN(n[0]))
  }
  package var name: String { ArchiveName.make(ArchiveName.clock, [lsn.value, from, to]) }
  package var isSetBack: Bool { to < from }
}

extension [ClockJump] {
  /// Returns the time against which expiry is judged: `now`, less the forward jumps that are still on probation.
  ///
  /// A jump counts as real once the clock has advanced from it by a day, or by `retention` if that is shorter. A jump
  /// that has been corrected lies in the future, and is ignored.
  package func expiryTime(at now: UInt64, retention: UInt64 = .max) -> UInt64 {
    let probation: UInt64 = Swift.min(retention, ClockJump.probation)
    return filter { !$0.isSetBack && $0.to <= now && now - $0.to < probation }
      .reduce(now) { $0 - Swift.min($0, $1.to - $1.from) }
  }
  /// Returns the time at which a retention period of `retention` nanoseconds begins.
  package func retentionStart(at now: UInt64, retention: UInt64) -> UInt64 {
    let end: UInt64 = expiryTime(at: now, retention: retention)
    return end - Swift.min(end, retention)
  }
}

/// Detects jumps of the wall clock by comparing it with the monotonic clock.
///
/// This is a pure state machine. The more often it gets a reading, the more exact are the times of its jumps.
package struct ClockWatch: Sendable {
  package struct Reading: Sendable {
    package let wall: UInt64
    package let monotonic: UInt64
    package let lsn: LSN
    package init(wall: UInt64, monotonic: UInt64, lsn: LSN = .zero) {
      (self.wall, self.monotonic, self.lsn) = (wall, monotonic, lsn)
    }
  }
  /// The largest change, in nanoseconds, that does not count as a jump.
  static let jitter: UInt64 = 1_000_000_000
  /// The time before the first reading in which the process may already have made commits.
  private static let startup: UInt64 = 10_000_000_000
  /// The least lead over the watched clock with which a commit reveals a jump of the clock that has stamped it.
  private static let lead: UInt64 = 60_000_000_000

  private var first: Reading?
  private var last: Reading
  private var lastCommitTime: UInt64?
  /// The time at which the last forward jump of the watched clock has ended.
  private var lastArrival: UInt64 = 0

  package init(_ reading: Reading) { (first, last) = (reading, reading) }

  /// Takes a reading, and returns the jump since the previous one, if any.
  package mutating func observe(_ reading: Reading) -> ClockJump? {
    defer { last = reading }
    let elapsed: UInt64 = reading.monotonic - min(reading.monotonic, last.monotonic)
    let expected: UInt64 = last.wall + elapsed
    if reading.wall + Self.jitter < expected { return ClockJump(from: expected, to: reading.wall, lsn: last.lsn) }
    // The moment of the jump is unknown, so the record covers only the times that were certainly skipped.
    guard reading.wall > expected + elapsed + Self.jitter else { return nil }
    lastArrival = reading.wall - elapsed
    return ClockJump(from: expected, to: lastArrival, lsn: last.lsn)
  }
  /// Takes the next commits of the log, and returns the forward jump that their times reveal, if any.
  ///
  /// This finds the jumps of another machine's clock, such as that of a primary Region or of a writer that has failed.
  package mutating func observe(commits: [ArchivedCommit]) -> ClockJump? {
    let limit: UInt64 = last.wall + Self.lead
    var jump: ClockJump?
    for commit in commits {
      let before: UInt64 = exchange(&lastCommitTime, with: commit.time) ?? last.wall
      guard before <= limit, commit.time > max(limit, before + Self.lead) else { continue }
      // A jump that was watched has a more exact record already.
      if limit < lastArrival, lastArrival <= commit.time { continue }
      jump = ClockJump(from: before, to: commit.time, lsn: LSN(commit.lsn.value - 1))
    }
    return jump
  }
  /// Returns the jump from the last time that an earlier process has recorded to the first reading, if any.
  ///
  /// Only the first call has a result.
  package mutating func resume(after time: UInt64?) -> ClockJump? {
    guard let first = first.take(), let time else { return nil }
    lastCommitTime = time
    // A fenced writer can record a time shortly after its successor has started.
    if first.wall + Self.startup < time { return ClockJump(from: time, to: first.wall, lsn: first.lsn) }
    guard time + Self.startup < first.wall else { return nil }
    lastArrival = first.wall - Self.startup
    return ClockJump(from: time, to: lastArrival, lsn: first.lsn)
  }
}

extension ArchiveMap {
  package var clockJumps: [ClockJump] { names(in: ArchiveName.clock).compactMap(ClockJump.init(name:)) }
  /// The last time that an archiver has recorded in a log file or a checkpoint, or nil if there is none.
  package var lastRecordedTime: UInt64? {
    let commit: UInt64? = head.flatMap { steps(backFrom: $0).first { _ in true } }?.layer.lastTime
    return [commit, checkpoint?.time].compactMap(\.self).filter { $0 > 0 }.max()
  }
}

extension ArchiveMap.Stretch {
  /// The time from which the first base backup can restore, or nil if there is no base backup.
  ///
  /// If the clock was ahead during that base backup, it is the time to which the clock was set back.
  package var startTime: UInt64? {
    guard let base = bases.first, let last = steps.last else { return nil }
    guard base.time > last.layer.lastTime + ClockWatch.jitter else { return base.time }
    let corrected = zip(steps, steps.dropFirst()).first { before, step in
      before.upTo >= base.end && step.layer.firstTime + ClockWatch.jitter < before.layer.lastTime
    }
    return corrected?.1.layer.firstTime ?? base.time
  }
}
