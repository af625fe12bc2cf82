import Foundation
import Testing

@testable import BorealisMachines
@testable import BorealisStorageFleet
@testable import BorealisStorageNode

/// The literal bytes and texts are never edited, because released versions store and send them.
@Suite("The formats of scrubs, promotions and lost nodes") struct DamageFormatTests {
  /// Returns the bytes of a journal entry after its tag and length.
  private func payload(_ fact: JournalFact) -> [UInt8] {
    var bytes: [UInt8] = []
    JournalEntry.fact(fact).encode(into: &bytes)
    return Array(bytes.dropFirst(8))
  }

  @Test func promotedSegment() {
    let facts = SegmentFacts(group: ProtectionGroupID(3), flags: SegmentFacts.hydrating | SegmentFacts.promoted)
    let expected: [UInt8] = [3, 0, 0, 0, 5, 0, 0, 0]
    #expect(Array(payload(.segment(facts)).prefix(8)) == expected)
  }

  @Test func abandonableCopy() {
    let facts = SegmentFacts(group: ProtectionGroupID(3), flags: SegmentFacts.hydrating | SegmentFacts.abandonable)
    let expected: [UInt8] = [3, 0, 0, 0, 9, 0, 0, 0]
    #expect(Array(payload(.segment(facts)).prefix(8)) == expected)
  }

  @Test func scrubFlags() {
    let flags: [(WritableKeyPath<ScrubState, Bool>, UInt8)] = [
      (\.isUnverified, 1), (\.isRequested, 2), (\.hasSkippedPages, 4), (\.hasSkippedRecords, 8),
    ]
    for (flag, byte) in flags {
      var state = ScrubState()
      state[keyPath: flag] = true
      let expected: [UInt8] = [0xFF, 0xFF, 0xFF, 0x7F, byte, 0, 0, 0]
      #expect(Array(payload(.segment(state.facts)).prefix(8)) == expected)
      #expect(ScrubState(SegmentFacts(group: ScrubState.group, flags: UInt32(byte))) == state)
    }
  }

  @Test func diskOfALostNode() {
    let disk = NodeDisk(node: NodeID(2), incarnation: 0xFFFF_FFFF_FFFF_FFFF)
    let expected: [UInt8] = [2, 0, 0, 0, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF]
    #expect(disk.isLost)
    #expect(Array(payload(.disks([disk])).prefix(12)) == expected)
  }

  @Test func rosterWithLostNodes() throws {
    let path = try #require(Bundle.module.url(forResource: "Fixtures/node-lost-1.json", withExtension: nil))
    let bytes = Array(try Data(contentsOf: path).dropLast())
    let membership = try #require(Membership(json: bytes))
    #expect(membership.roster.lostNodes == [NodeID(0), NodeID(1), NodeID(3)])
    #expect(membership.json == bytes)
  }

  @Test func scrubRequest() {
    let bytes = Array(#"{"scrub":{"node":4,"starts":true}}"#.utf8)
    #expect(MachineRequest.scrub(node: 4, starts: true).json == bytes)
    #expect(MachineRequest(json: bytes)?.json == bytes)
  }
}
