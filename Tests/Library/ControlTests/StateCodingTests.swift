import Borealis
import Foundation
import Testing

/// The states in a status are JSON strings, which processes of different releases exchange.
@Suite struct StateCodingTests {
  private func expect<State: Codable & Equatable>(_ states: [State], are json: String) throws {
    #expect(try JSONDecoder().decode([State].self, from: Data(json.utf8)) == states)
    #expect(String(decoding: try JSONEncoder().encode(states), as: UTF8.self) == json)
  }
  @Test func theStatesOfAnInstance() throws {
    let states: [ClusterStatus.Instance.State] = [.available, .failed, .changing, .paused, .leaving, .unknown("later")]
    try expect(states, are: #"["available","failed","changing","paused","leaving","later"]"#)
    #expect(states[0] == "available" && states[5] != .changing && "\(states[5])" == "later")
  }
  @Test func theStatesOfARegion() throws {
    let states: [ClusterStatus.Region.State] = [
      .writing, .changing, .copying, .comparing, .following, .waiting, .silent, .unknown("later"),
    ]
    try expect(states, are: #"["writing","changing","copying","comparing","following","waiting","silent","later"]"#)
  }
  @Test func aKnownNameIsNeverUnknown() {
    for name in ["available", "failed", "changing", "paused", "leaving"] {
      if case .unknown = ClusterStatus.Instance.State(rawValue: name) { Issue.record("\(name) is unknown") }
    }
    for name in ["writing", "changing", "copying", "comparing", "following", "waiting", "silent"] {
      if case .unknown = ClusterStatus.Region.State(rawValue: name) { Issue.record("\(name) is unknown") }
    }
  }
}
