/// The evidence that a standby has every commit of its source, and that the source makes no further ones.
struct PromotionProof {
  enum Verdict: Equatable {
    /// The last record is the source's final shutdown checkpoint, which has this position, or the user needs no proof.
    case proved(UInt64)
    case wait(for: String)
    case refuse(String)
  }
  /// The standby's last restartpoint.
  struct Checkpoint {
    var timeline: UInt64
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
  var memory: StandbyMemory
  var server: StandbyServerAnswer
  var isShortOfSpace: Bool = false
  var checkpoint: Checkpoint?

  /// Returns the verdict on a forced promotion, which needs neither the source nor an answer of the standby's server.
  static func forced(replayed: UInt64?, restartpoint: () throws -> UInt64) rethrows -> Verdict {
    .proved(try replayed ?? restartpoint())
  }

  var verdict: Verdict {
    if let server = running.first { return .refuse("the source is still running at \(server); shut it down first") }
    if let failure { return .refuse("the standby has stopped following the source (\(failure))") }
    if let server = changing.first { return .wait(for: "the source at \(server) to finish its shutdown or its start") }
    if case .refusing(let reason) = server { return .refuse(reason) }
    guard let replay = server.replay else { return .wait(for: "the standby's server to accept connections") }
    guard replay.isWaitingForWAL else {
      guard !isShortOfSpace else {
        return .refuse("replay is paused, because the disk is nearly full; free some space")
      }
      return .wait(for: "replay, which is at \(WALPosition.text(replay.replayed))")
    }
    let gap: String
    // Only a shutdown checkpoint is its own redo position, because any other is preceded by the running transactions.
    if let checkpoint, checkpoint.position == checkpoint.redo, checkpoint.end == replay.replayed,
      replay.received <= replay.replayed
    {
      guard memory.timeline <= checkpoint.timeline else {
        return .refuse(
          "the standby has seen a primary on timeline \(memory.timeline), whose commits it lacks; start that server, "
            + "wait until the standby follows it, and shut it down cleanly")
      }
      if memory.needed <= checkpoint.end { return verdict(on: checkpoint) }
      gap = "the standby has seen \(memory.witness) run beyond the last shutdown that it has received"
    } else {
      gap = "the last record is not the source's shutdown checkpoint"
    }
    guard !replay.isStreaming else { return .wait(for: "the source's shutdown checkpoint") }
    return .refuse("\(gap), so commits may be missing; \(Self.remedy)")
  }
  private func verdict(on checkpoint: Checkpoint) -> Verdict {
    guard checkpoint.ageSeconds > Self.ageSecondsMax else { return .proved(checkpoint.position) }
    return .refuse(
      "the source's shutdown is \(checkpoint.ageSeconds / 60) minutes old, so it may have run since; if that age is "
        + "wrong, correct the clock of the source or of this machine; then \(Self.remedy)")
  }
  private static let remedy: String = "start the source, wait until the standby follows it, and shut it down cleanly"
}
