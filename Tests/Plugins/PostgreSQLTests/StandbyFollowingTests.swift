import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Testing

@testable import BorealisPostgreSQL

/// The parts from which a standby's decisions are made, without any server.
@Suite struct StandbyFollowingTests {
  @Test func theFirstFormatOfTheMemoryIsReadOnlyForItsCopy() throws {
    let files: VolumeFileSystem = try VolumeFileSystem.format(on: InMemoryPageSpace())
    try files.makeDirectories(at: "/pgdata")
    let label: OpenFile = try files.file(at: "/pgdata/backup_label.old", .exclusive)
    _ = try files.write(label, at: 0, Array("123456789".utf8))
    let text: String = "1 3808858755 50331649 2 77\ndb1:5432\nit was rolled back"
    try files.replaceRootFile("standby-memory", with: text, through: "next")
    let memory: StandbyMemory = StandbyMemory(
      needed: 50_331_649, timeline: 2, witness: "db1:5432",
      divergence: .init(reason: "it was rolled back", checksum: 77))
    #expect(try StandbyMemory.read(from: files) == memory)
    try memory.write(to: files)
    #expect(try files.text(ofRootFile: "standby-memory") == text)
    _ = try files.write(label, at: 0, [0])
    #expect(try StandbyMemory.read(from: files) == StandbyMemory())
    try files.replaceRootFile("standby-memory", with: "2" + text.dropFirst(), through: "next")
    #expect(throws: ServerError.self) { try StandbyMemory.read(from: files) }
  }

  /// The first seed stays behind for longer than positions are kept.
  @Test(arguments: 0..<20 as Range<UInt64>) func theLagIsTheAgeOfTheFirstPositionThatIsNotReplayed(seed: UInt64) {
    var (chance, lag): (DeterministicGenerator, StandbyLag) = (DeterministicGenerator(seed: seed), StandbyLag())
    var (position, replayed, isStuck): (UInt64, UInt64, Bool) = (0, 0, seed == 0)
    var seen: ArraySlice<(position: UInt64, second: UInt64)> = []
    for second in UInt64(1)...(seed == 0 ? 6000 : 600) {
      if seed > 0, chance.below(40) == 0 { isStuck.toggle() }
      position += chance.within(seed == 0 ? 1...9 : 0...9)
      if !isStuck { replayed = min(position, replayed + chance.below(30)) }
      var state: ExternalReplication = ExternalReplication(.source, name: "db", state: .running)
      let replay: StandbyReplay = .init(isStreaming: true, isWaitingForWAL: false, received: 0, replayed: replayed)
      lag.measure(position, replay, at: Instant(nanoseconds: second * 1_000_000_000), into: &state)
      seen.append((position, second))
      seen = seen.drop { $0.position <= replayed }
      #expect(state.lagMilliseconds == Double(second - (seen.first?.second ?? second)) * 1000)
      #expect(state.lagBytes == position - replayed)
    }
  }

  @Test func restartsAreDelayedOnlyWhileReplayKeepsFailing() {
    var (starts, now): (StandbyStarts, Instant) = (StandbyStarts(), .zero)
    func delay(after line: String, seconds: UInt64 = 1) -> UInt64 {
      var log: StandbyLog = StandbyLog()
      log.note("2027-01-01 00:00:00 UTC [7] " + line)
      starts.noteLaunch(Guarded(log), at: now)
      now = now.advanced(byMilliseconds: seconds * 1000)
      return starts.delay(at: now)
    }
    let panic: String = "postmaster LOG:  startup process (PID 8) was terminated by signal 6: Aborted"
    #expect((0..<8).map { _ in delay(after: panic) } == [0, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000])
    #expect([delay(after: panic, seconds: 3600), delay(after: panic), delay(after: panic)] == [0, 0, 1000])
    #expect(delay(after: "client backend ERROR:  [7] " + panic) == 0)
  }

  @Test func aPromotionNeedsEveryPartOfItsProof() {
    let replay: StandbyReplay = StandbyReplay(isStreaming: false, isWaitingForWAL: true, received: 4216, replayed: 4216)
    var whole: PromotionProof = PromotionProof(memory: .init(needed: 4216, timeline: 1), server: .replaying(replay))
    whole.checkpoint = .init(timeline: 1, position: 4096, redo: 4096, length: 114, ageSeconds: 3)
    #expect(whole.verdict == .proved(4096))
    let replays: [(inout StandbyReplay) -> Void] = [
      { $0.replayed += 24 }, { $0.received += 8 }, { $0.isWaitingForWAL = false },
    ]
    var faults: [(inout PromotionProof) -> Void] = [
      { $0.running = ["db"] }, { $0.changing = ["db"] }, { $0.failure = "diverged" }, { $0.memory.needed += 1 },
      { $0.memory.timeline = 2 }, { $0.server = .unavailable }, { $0.server = .refusing("no role") },
      { $0.checkpoint = nil }, { $0.checkpoint?.redo -= 56 }, { $0.checkpoint?.ageSeconds = 4000 },
    ]
    for change in replays {
      var changed: StandbyReplay = replay
      change(&changed)
      faults.append { [changed] in $0.server = .replaying(changed) }
    }
    for fault in faults {
      var proof: PromotionProof = whole
      fault(&proof)
      if case .proved = proof.verdict { Issue.record("\(proof) is accepted") }
    }
  }

  /// Returns the beginning of a segment with records of some lengths, and the end of each record.
  private func segment(at start: UInt64, lengths: [Int]) -> (bytes: [UInt8], ends: [Int]) {
    func encoded(_ value: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: value) { Array($0) } }
    var (bytes, ends, previous): ([UInt8], [Int], UInt64) = ([], [], start - 64)
    func beginPage(isContinued: Bool) {
      guard bytes.count % 8192 == 0 else { return }
      let padding: [UInt8] = [UInt8](repeating: 0, count: bytes.isEmpty ? 24 : 8)
      bytes += [0, 0, isContinued ? 1 : 0, 0, 1, 0, 0, 0] + encoded(start + UInt64(bytes.count)) + padding
    }
    for length in lengths {
      beginPage(isContinued: false)
      let header: [UInt8] = encoded(UInt64(length)) + encoded(previous) + [0, 0, 0, 0]
      let data: [UInt8] = [UInt8](repeating: UInt8(start >> 24), count: length - 24)
      previous = start + UInt64(bytes.count)
      for byte in header + encoded(CRC32C.checksum(data + header)) + data {
        beginPage(isContinued: true)
        bytes.append(byte)
      }
      bytes += [UInt8](repeating: 0, count: -bytes.count & 7)
      ends.append(bytes.count)
    }
    return (bytes, ends)
  }
  @Test func theRemainsOfARecycledSegmentAreNotTakenForReceivedWAL() {
    // The records end with a page, cross one in their header, and cross two.
    let (start, lengths): (UInt64, [Int]) = (5 << 24, [56, 8096, 8160, 114, 17_000, 34, 50])
    let (new, old) = (segment(at: start, lengths: lengths), segment(at: 3 << 24, lengths: lengths + [500]).bytes)
    for received in Array(stride(from: 0, to: new.bytes.count, by: 1024)) + new.ends + new.ends.map({ $0 - 16 }) {
      let file: [UInt8] = Array(new.bytes[..<received]) + Array(old[received...])
      let expected: Int = new.ends.last { $0 <= received } ?? 0
      #expect(file.withUnsafeBytes { WALSegment.wholeLength(of: $0, at: start) } == expected, "\(received) bytes")
    }
  }
}
