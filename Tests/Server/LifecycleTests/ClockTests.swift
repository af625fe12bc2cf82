import BorealisClusterDirectory
import BorealisSystem
import Foundation
import Testing

@testable import BorealisLifecycle

struct ClockTests {
  private let day: UInt64 = 86_400_000_000_000
  private let start: UInt64 = 1_800_000_000_000_000_000

  private func withDirectory(_ body: (String) throws -> Void) throws {
    let directory: String = NSTemporaryDirectory() + "/clock-\(UInt32.random(in: 0...UInt32.max))"
    try Files.makeDirectory(directory, mode: 0o700)
    defer { Files.removeAll(directory) }
    try body(directory)
  }

  @Test func aJumpExpiresNothingEvenAfterARestart() throws {
    try withDirectory { directory in
      let (clock, wrong) = (ExpiryClock(in: directory, wallClock: start), start + 2 * day)
      #expect(clock.time(wallClock: start) == start)
      #expect(clock.time(wallClock: wrong) < start + day / 2)
      #expect(ExpiryClock(in: directory, wallClock: wrong).time(wallClock: wrong) < start + day / 2)
      #expect(ExpiryClock(in: directory, wallClock: start).time(wallClock: start) == start)
    }
  }

  @Test func downtimeCountsADayLater() throws {
    try withDirectory { directory in
      let back: UInt64 = start + 30 * day
      try Files.write(
        #"{"format":1,"last":1800000000000000000,"skipped":[]}"#, to: directory + "/clock.json", mode: 0o600)
      #expect(ExpiryClock(in: directory, wallClock: back).time(wallClock: back) < start + day / 2)
      // The service is down again for a day, which is on probation in turn.
      #expect(ExpiryClock(in: directory, wallClock: back + day).time(wallClock: back + day) >= back)
    }
  }

  @Test func theMarksOfCommitsKeepTheirFormat() throws {
    let text: String = #"[{"position":{"history":"00ff","lsn":7}},{"first":{"orLSN":0}},{"last":{}}]"#
    let marks: [CommitMark] = try StoredJSON.decode(text, at: "catalog.json")
    #expect(marks == [.position(history: "00ff", lsn: 7), .first(orLSN: 0), .last])
    #expect(StoredJSON.encode(marks) == text)
  }
}
