import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// The wall clock of an archiver, together with the jumps that it and the earlier archivers of its history have seen.
///
/// Every reading checks for a jump, so that no deletion is based on a time whose jump has not been noticed yet.
final class ArchiverClock: Sendable {
  private struct State {
    var watch: ClockWatch
    var jumps: [ClockJump] = []
    var unstored: [ClockJump] = []
    var wasSetBack: Bool = false

    mutating func add(_ jump: ClockJump?, isMirroring: Bool = false) {
      // A mirrored log has the times of the primary's clock, which do not repeat when this clock is set back.
      guard let jump, !(jump.isSetBack && isMirroring) else { return }
      jumps.append(jump)
      unstored.append(jump)
      wasSetBack = wasSetBack || jump.isSetBack
    }
  }
  private let volume: Volume
  private let state: Guarded<State>

  init(_ volume: Volume) {
    self.volume = volume
    state = Guarded(State(watch: ClockWatch(Self.reading(at: volume.vdl))))
  }
  private static func reading(at lsn: LSN) -> ClockWatch.Reading {
    while true {
      // A suspension of the process between the readings of the two clocks would look like a jump.
      let (before, wall, after) = (SystemClock.monotonic, SystemClock.wallClock, SystemClock.monotonic)
      if after - before < 100_000_000 { return ClockWatch.Reading(wall: wall, monotonic: after, lsn: lsn) }
    }
  }

  /// Returns the time in nanoseconds since 1970, and all jumps up to it.
  func read() -> (now: UInt64, jumps: [ClockJump]) {
    let (lsn, isMirroring): (LSN, Bool) = (volume.vdl, volume.isMirroring)
    return state.withLock { state in
      let reading: ClockWatch.Reading = Self.reading(at: lsn)
      let jump: ClockJump? = state.watch.observe(reading)
      state.add(jump, isMirroring: isMirroring)
      return (reading.wall, state.jumps)
    }
  }
  /// Checks the times of the commits that are archived next for a jump of another machine's clock.
  func check(_ commits: [ArchivedCommit]) {
    _ = read()
    state.withLock { state in
      let jump: ClockJump? = state.watch.observe(commits: commits)
      state.add(jump)
    }
  }
  /// Adopts the jumps of the history that the archiver continues, and the period since its last recorded time.
  func resume(_ map: ArchiveMap) {
    let (stored, last, isMirroring) = (map.clockJumps, map.lastRecordedTime, volume.isMirroring)
    state.withLock { state in
      state.jumps = stored + state.unstored.filter { !stored.contains($0) }
      let jump: ClockJump? = state.watch.resume(after: last)
      state.add(jump, isMirroring: isMirroring)
    }
  }
  var hasUnstoredJumps: Bool { state.withLock { !$0.unstored.isEmpty } }
  /// Returns whether the clock has been set back since the last call.
  func takeSetBack() -> Bool { state.withLock { exchange(&$0.wasSetBack, with: false) } }

  /// Stores the new jumps; call it before storing any time that has been read after them.
  func storeJumps(in history: BackupHistory) async throws(BackupError) {
    _ = read()
    for jump in state.withLock({ $0.unstored }) {
      try await history.write(jump.name, ClockJump.contents)
      state.withLock { $0.unstored.removeAll { $0 == jump } }
    }
  }
  /// Deletes the jumps that concern only times before `start`.
  func deleteJumps(before start: UInt64, in history: BackupHistory) async throws(BackupError) {
    for jump in read().jumps where max(jump.from, jump.to) < start {
      try await history.delete(jump.name)
      state.withLock { $0.jumps.removeAll { $0 == jump } }
    }
  }
}
