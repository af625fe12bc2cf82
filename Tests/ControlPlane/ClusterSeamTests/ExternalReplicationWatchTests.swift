import Borealis
import Foundation
import Testing

/// Checks when the state of replication with outside servers counts as a failure, and which events it causes.
@Suite struct ExternalReplicationWatchTests {
  private struct Trial {
    var watch = ExternalReplicationWatch()

    static func time(_ seconds: UInt64) -> Instant { Instant.zero.advanced(byMilliseconds: seconds * 1000) }
    mutating func events(_ state: ExternalReplication.State?, at seconds: UInt64) -> [String] {
      let found = state.map { [ExternalReplication(.subscription, name: "feed", database: "shop", state: $0)] }
      return watch.observe(found ?? [], at: Self.time(seconds)).map(\.type.rawValue)
    }
    func state(at seconds: UInt64) -> ExternalReplication.State? {
      watch.replication(at: Self.time(seconds))?.first?.state
    }
  }

  @Test func aShortInterruptionIsNoFailure() {
    var trial = Trial()
    let steps: [(ExternalReplication.State, UInt64)] = [
      (.retrying, 0), (.retrying, 29), (.running, 30), (.retrying, 40),
    ]
    #expect(steps.flatMap { trial.events($0.0, at: $0.1) } == [])
    #expect(trial.state(at: 40) == .retrying)
  }
  @Test func aLastingInterruptionIsReportedOnceAndSoIsItsEnd() {
    var trial = Trial()
    #expect(trial.events(.retrying, at: 0) == [])
    #expect(trial.events(.retrying, at: 30) == ["externalReplicationFailed"])
    #expect(trial.events(.retrying, at: 35) == [])
    #expect(trial.state(at: 35) == .failed)
    #expect(trial.events(.running, at: 40) == ["externalReplicationResumed"])
  }
  @Test func aFailureLastsWhileTheServerRetries() {
    var trial = Trial()
    #expect(trial.events(.failed, at: 0) == ["externalReplicationFailed"])
    #expect(trial.events(.retrying, at: 1) == [])
    #expect(trial.state(at: 1) == .failed)
  }
  @Test func replicationThatWasDroppedAndCreatedAgainStartsAnew() {
    var trial = Trial()
    #expect(trial.events(.failed, at: 0) + trial.events(nil, at: 1) == ["externalReplicationFailed"])
    #expect(trial.events(.retrying, at: 100) == [])
    #expect(trial.state(at: 100) == .retrying)
  }
  @Test func anOldResultIsUnknown() {
    var trial = Trial()
    #expect(trial.watch.replication(at: .zero) == nil)
    _ = trial.events(.running, at: 0)
    #expect([trial.state(at: 59), trial.state(at: 60)] == [.running, .unknown])
  }
  @Test func theKindsAndStatesOfALaterReleaseAreDecoded() throws {
    let text = #"{"kind": "channel", "name": "a", "state": "catchingUp"}"#
    let decoded = try JSONDecoder().decode(ExternalReplication.self, from: Data(text.utf8))
    #expect([decoded.title, decoded.state.rawValue] == ["channel a", "catchingUp"])
  }
}
