import BorealisArchive
import BorealisCore
import Testing

@Suite struct ClockJumpTests {
  private static let (second, day): (UInt64, UInt64) = (ClockWorld.second, ClockJump.probation)

  /// Returns the first time that the clock showed, and that does not resolve to the commits of those moments.
  private func wrongTime(seed: UInt64, ignoresJumps: Bool) -> String? {
    let world = ClockWorld(seed: seed, ignoresJumps: ignoresJumps, collects: false)
    let (map, byTime) = (world.map, Dictionary(grouping: world.moments, by: \.shown))
    for time in byTime.keys.sorted() where time / Self.second % 5 == 0 && !world.edges.contains(where: { $0 ~= time }) {
      var right: [LSN] = Set(byTime[time]?.map(\.lsn) ?? []).sorted()
      let found: [LSN] = world.search(time, in: map)
      // The time may have come again while the writer was down.
      if let downtime = world.downtime, downtime.times ~= time, downtime.isShort || found.contains(downtime.lsn) {
        right.append(downtime.lsn)
      }
      if found != right { return "\(time / Self.second) resolves to \(found) instead of \(right)" }
    }
    return nil
  }

  @Test("A time selects the commit of that time, or all of them if it occurred twice", arguments: 1...60)
  func search(seed: Int) { #expect(wrongTime(seed: UInt64(seed), ignoresJumps: false) == nil) }

  @Test("A time after the end of the backup selects nothing, even if a jump has skipped it", arguments: 1...30)
  func afterTheEnd(seed: Int) throws {
    let world = ClockWorld(seed: UInt64(seed), ignoresJumps: false, collects: false)
    let time: UInt64 = try #require(world.moments.last).shown + 200 * Self.second
    #expect(world.search(time, in: world.map) == [])
  }

  @Test("A secondary Region resolves the times after the primary's clock was corrected", arguments: 1...20)
  func mirror(seed: Int) {
    let world = ClockWorld(seed: UInt64(seed), ignoresJumps: false, collects: false, isMirror: true)
    let map: ArchiveMap = world.map
    for moment in world.moments.suffix(240) where moment.real / Self.second % 10 == 0 {
      #expect(world.search(moment.real, in: map) == [moment.lsn])
    }
  }

  @Test("A wrong clock deletes nothing early, and retention continues afterwards", arguments: 1...30)
  func retention(seed: Int) throws {
    let world = ClockWorld(seed: UInt64(seed), ignoresJumps: false, collects: true)
    #expect(world.prematureDeletion == nil)
    #expect(try #require(world.moments.dropLast(1000).last).lsn < world.firstRestorable)
  }

  @Test func theChecksFailWithoutTheRecords() {
    #expect((1...20).contains { wrongTime(seed: $0, ignoresJumps: true) != nil })
    #expect((1...20).contains { ClockWorld(seed: $0, ignoresJumps: true, collects: true).prematureDeletion != nil })
  }

  @Test func downtimeCountsAfterADay() throws {
    let (stop, start) = (1000 * Self.day, 1030 * Self.day)
    var watch = ClockWatch(.init(wall: start, monotonic: 0))
    let jumps: [ClockJump] = [watch.resume(after: stop)].compactMap(\.self)
    #expect(watch.resume(after: stop) == nil)
    #expect(jumps.expiryTime(at: start + Self.day / 2) < stop + Self.day)
    #expect(jumps.expiryTime(at: start + Self.day) == start + Self.day)
    #expect(jumps.expiryTime(at: stop + Self.day) == stop + Self.day, "the clock has been corrected")
  }

  @Test func theNameOfARecordDoesNotChange() {
    let name: String = "clock/0000000000000028-0000000000000001-00000000000000ff"
    #expect(ArchiveMap([name: 1]).clockJumps == [ClockJump(from: 1, to: 255, lsn: LSN(40))])
    #expect(ClockJump(from: 1, to: 255, lsn: LSN(40)).name == name)
  }
}
