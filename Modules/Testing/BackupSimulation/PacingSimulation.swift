import BorealisBackup
import BorealisCore

/// Runs one base backup or scrub with the production `BackupPace` and `ClientActivity`, on a simulated clock.
///
/// In most runs, the clients' load never ends. The checks are stated without reference to the shares that the pace
/// computes: the work meets its deadline, exempt work never pauses, and other work leaves the clients most of the time.
package struct PacingSimulation {
  private static let second: UInt64 = 1_000_000_000
  private static let logBytesMin: UInt64 = 256 << 20

  private var chance: DeterministicGenerator
  private var pace: BackupPace
  private var activity: ClientActivity
  private var situation: BackupPace.Situation
  private let begin: UInt64
  private let isScrub: Bool
  /// The time that all steps take together, and the longest step.
  private let (work, stepMax): (UInt64, UInt64)
  /// The time by which the work must have ended.
  private let deadline: UInt64
  /// The time until which the work has no reason to take more than a tenth of the time from active clients.
  private let relaxedUntil: UInt64
  private let (firstLogBytes, logBytesPerSecond): (UInt64, UInt64)
  /// The times at which the load ends and at which the work becomes exempt, or the maximum for never.
  private let (loadEnd, exemptFrom): (UInt64, UInt64)
  private let exemption: WritableKeyPath<BackupPace.Situation, Bool>

  /// Runs one seed, and returns a description of the violated check, or nil if the run passed.
  package static func run(seed: UInt64, bug: BackupPace.Bug? = nil) -> String? {
    var simulation: PacingSimulation = PacingSimulation(seed: seed)
    simulation.pace.plantedBug = bug
    do {
      try simulation.play()
      try simulation.playRestarts(bug: bug)
      return nil
    } catch { return "\(error)" }
  }

  private init(seed: UInt64) {
    var chance: DeterministicGenerator = DeterministicGenerator(seed: seed)
    let schedule: ScrubSchedule = ScrubSchedule(days: 1 + chance.index(2))
    let (isScrub, begin): (Bool, UInt64) = (chance.chance(1, in: 2), schedule.interval)
    let retention: UInt64 = (1 + chance.below(12)) * 3600 * Self.second
    let (logBytes, rate): (UInt64, UInt64) = (chance.below(8 << 30), chance.below(2) << chance.below(26))
    let pausingTime: UInt64
    if isScrub {
      pace = .scrub(after: 0, schedule)
      pausingTime = schedule.lateInterval - begin
      // The largest scrub is one that meets the period if it reads for a quarter of the time until it is late.
      work = (pausingTime / 4 + schedule.period - schedule.lateInterval) >> chance.below(5)
      deadline = schedule.period
    } else {
      pace = .base(
        now: begin, retention: retention, logBytes: logBytes, logBytesMin: Self.logBytesMin,
        previousAge: chance.below(retention), volumeBytes: logBytes + chance.below(8 << 30))
      let secondsToDouble: UInt64 = max(logBytes, Self.logBytesMin) / max(1, rate) + 1
      pausingTime = min(retention / 4 / Self.second, secondsToDouble) * Self.second
      work = (10 * Self.second) << chance.below(10)
      deadline = begin + pausingTime + work + BackupPace.pauseMax
    }
    (self.isScrub, self.begin, relaxedUntil) = (isScrub, begin, begin + pausingTime / 2)
    (firstLogBytes, logBytesPerSecond) = (logBytes, rate)
    stepMax = work / (50 + chance.below(500))
    loadEnd = chance.chance(1, in: 4) ? begin + chance.below(pausingTime) : .max
    exemptFrom = chance.chance(1, in: 4) ? begin + chance.below(pausingTime) : .max
    let exemptions: [WritableKeyPath<BackupPace.Situation, Bool>] = [\.isAwaited, \.isEndangered, \.isSpaceLow]
    exemption = exemptions[chance.index(exemptions.count)]
    activity = ClientActivity(operations: 0, now: Instant(nanoseconds: begin))
    situation = BackupPace.Situation(now: begin, areClientsActive: false)
    self.chance = chance
  }

  private mutating func play() throws {
    var done: UInt64 = 0
    while done < work {
      let (worked, elapsed): (UInt64, UInt64) = (min(work - done, 1 + chance.below(stepMax)), situation.now - begin)
      // The first step begins before the clients have been observed.
      if situation.now < min(relaxedUntil - Self.second, loadEnd, exemptFrom),
        done > elapsed / 9 + stepMax + Self.second
      {
        throw DamageViolation("the work has taken \(done / Self.second) of \(elapsed / Self.second) s from the clients")
      }
      advance(by: worked)
      done += worked
      if done < work { try rest(after: worked) }
    }
    guard situation.now <= deadline else {
      let late: UInt64 = (situation.now - deadline) / Self.second
      throw DamageViolation("a \(isScrub ? "scrub" : "base backup") has missed its deadline by \(late) s")
    }
  }

  /// Lets the writer restart so often under load that only an attempt which hardly pauses can complete.
  private mutating func playRestarts(bug: BackupPace.Bug?) throws {
    let (retention, volumeBytes): (UInt64, UInt64) = (24 * 3600 * Self.second, (1 + chance.below(64)) << 28)
    let (step, rate): (UInt64, UInt64) = ((1 + chance.below(60)) * Self.second, chance.below(2) << chance.below(24))
    let uptime: UInt64 = (40 + chance.below(60)) * step
    let overdue: UInt64 = min(retention / 4, min(2 * volumeBytes / max(1, rate) + 1, 86_400) * Self.second)
    var now: BackupPace.Situation = BackupPace.Situation(now: 0, areClientsActive: true)
    while now.now <= overdue + uptime {
      now.logBytes = volumeBytes + now.now / Self.second * rate
      var pace: BackupPace = .base(
        now: now.now, retention: retention, logBytes: now.logBytes, logBytesMin: Self.logBytesMin,
        previousAge: retention + now.now, volumeBytes: volumeBytes)
      pace.plantedBug = bug
      let restart: UInt64 = now.now + uptime
      var steps: Int = 0
      while now.now + step <= restart {
        (steps, now.now) = (steps + 1, now.now + step)
        if steps == 20 { return }
        let end: UInt64 = now.now
        while now.now < restart, case let pause = pace.pause(worked: step, rested: now.now - end, now), pause > 0 {
          now.now += pause
          now.logBytes = volumeBytes + now.now / Self.second * rate
        }
      }
      now.now = restart
    }
    throw DamageViolation("a base backup has missed its deadline, because each restart has renewed it")
  }

  private mutating func rest(after worked: UInt64) throws {
    let end: UInt64 = situation.now
    while case let pause = pace.pause(worked: worked, rested: situation.now - end, situation), pause > 0 {
      guard situation.now < exemptFrom else { throw DamageViolation("exempt work pauses") }
      guard isScrub || situation.now - min(situation.now, loadEnd) < 5 * Self.second + stepMax else {
        throw DamageViolation("a base backup pauses although the clients are idle")
      }
      advance(by: pause)
    }
  }

  /// Lets time pass, in which the clients make 1,000 operations a second until their load ends.
  private mutating func advance(by time: UInt64) {
    let isNewSecond: Bool = (situation.now + time) / Self.second > situation.now / Self.second
    situation.now += time
    let (now, busy): (Instant, UInt64) = (Instant(nanoseconds: situation.now), min(situation.now, loadEnd) - begin)
    if isNewSecond { _ = activity.observe(operations: busy / 1_000_000, now: now) }
    situation.areClientsActive = activity.isActive(now: now)
    situation.logBytes = firstLogBytes + (situation.now - begin) / Self.second * logBytesPerSecond
    situation[keyPath: exemption] = situation.now >= exemptFrom
  }
}
