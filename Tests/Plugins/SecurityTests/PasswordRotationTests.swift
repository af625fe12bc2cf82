import BorealisClusterDirectory
import Testing

@testable import BorealisService

@Suite struct PasswordRotationTests {
  private func decoded(_ text: String) throws -> PasswordRotation { try StoredJSON.decode(text, at: "the rotation") }

  @Test func aWriterCompletesARotationBeforeAnythingElse() {
    var rotation: PasswordRotation = PasswordRotation()
    func step(at now: UInt64, pending: Bool = false, lost: Bool = false) -> PasswordRotation.Step? {
      rotation.step(now: now * 1_000_000_000, hasPending: pending, mayHaveLostCommits: lost)
    }
    (rotation.overlapEnds, rotation.intervalSeconds) = (10_000_000_000, 20)
    #expect(
      [step(at: 9), step(at: 10), step(at: 30), step(at: 9, lost: true)] == [nil, .endOverlap, .endOverlap, nil])
    rotation.overlapEnds = nil
    rotation.noteReplaced("0123456789abcdef")
    #expect([step(at: 19), step(at: 20), step(at: 19, lost: true)] == [nil, .rotate, .reapply])
    #expect(step(at: 20, pending: true, lost: true) == .complete)
  }

  @Test func aScheduleKeepsTheOverlapThatWasRequestedWithIt() {
    var rotation: PasswordRotation = PasswordRotation()
    rotation.begin(overlap: 3600, interval: 86_400)
    rotation.begin(overlap: 0, interval: nil)
    #expect([rotation.overlapSeconds, rotation.overlapOfSchedule, rotation.intervalSeconds] == [0, 3600, 86_400])
    rotation.begin(overlap: 0, interval: 60)
    rotation.begin(overlap: 30, interval: nil)
    #expect([rotation.overlapSeconds, rotation.overlapOfSchedule, rotation.intervalSeconds] == [30, 0, 60])
  }

  @Test func storedSchedulesLoseOnlyTheFormerDefaultOverlap() throws {
    let former: [String] = [
      #"{"format":1,"intervalSeconds":60,"overlapSeconds":3600,"rotatedAt":5}"#,
      #"{"format":1,"intervalSeconds":60,"overlapSeconds":7200,"rotatedAt":5}"#,
    ]
    #expect(try former.map { try decoded($0).overlapOfSchedule } == [0, 7200])
    let current: PasswordRotation = try decoded(
      #"{"format":1,"overlapSeconds":0,"replacedLogins":["0123456789abcdef"],"rotatedAt":5,"scheduleOverlapSeconds":3600}"#
    )
    #expect(current.overlapOfSchedule == 3600 && current.replacedLogins == ["0123456789abcdef"])
  }
}
