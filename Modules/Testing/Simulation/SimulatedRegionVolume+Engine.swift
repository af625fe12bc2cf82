import BorealisCore
import BorealisWire

// The random workload that simulates an engine's writes to the primary Region's volume.
extension SimulatedRegionVolume {
  /// Issues a random mini-transaction, and returns its LSN if it represents a client's commit.
  ///
  /// The result is nil for a backtrack, and for a mini-transaction that only releases or allocates an extent.
  func issueAtRandom() -> LSN? {
    switch chance.below(400) {
    case 0: issueBacktrack()
    case 1 where logsCopyDeltas: return issueCopyDelta()
    case 1..<40: issueRelease(ofExtent: chance.index(head.isMapped.count))
    case 390...: issue([drawChange()], mapsOnly: true)
    case let kind: return issue((0...chance.index(kind < 55 ? 60 : 4)).map { _ in drawChange() })
    }
    return nil
  }
  private func issueCopyDelta() -> LSN {
    let place = chance.index(Self.sharedPages.count)
    let old = head.pages[place]
    counts.breaks += 1
    let payload = CopyDelta.payload(from: old, to: [9] + old.dropLast())
    return issue([Change(page: Self.sharedPages[place], kind: .delta, payload: payload)])
  }
  private func drawChange() -> Change {
    let pages = Self.sharedPages
    var change = Change(page: pages[chance.index(pages.count)], kind: .discard)
    // Only four byte values are used, so that the simulation often covers pages that return to earlier contents.
    func bytes(_ count: Int) -> [UInt8] { Array(repeating: UInt8(chance.below(4)), count: count) }
    switch chance.below(10) {
    case 0: break
    case 1..<4:
      (change.kind, change.payload) = (.image, bytes(chance.index(chance.chance(1, in: 2) ? 8 : pageSize + 1)))
    default:
      change.kind = .delta
      for half in 0...chance.index(2) {
        let offset = half * pageSize / 2 + chance.index(pageSize / 2 - 8)
        bytes(1 + chance.index(8)).withUnsafeBytes {
          RecordPayload.appendRange(offset: offset, bytes: $0, to: &change.payload)
        }
      }
    }
    return change
  }
}
