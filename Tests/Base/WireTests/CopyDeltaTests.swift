import BorealisCore
import BorealisWire
import Testing

@Suite("Copy deltas") struct CopyDeltaTests {
  private var chance = DeterministicGenerator(seed: 4)

  private mutating func bytes(_ count: Int, values: UInt64 = 256) -> [UInt8] {
    (0..<count).map { _ in UInt8(chance.below(values)) }
  }
  /// Returns the changed page, or nil if the payload is refused, which must leave the page unchanged.
  private func applying(_ payload: [UInt8], to base: [UInt8]) -> [UInt8]? {
    var page = base
    let applied: Void? = page.withUnsafeMutableBytes { page in
      payload.withUnsafeBytes { try? RecordPayload.apply(kind: .delta, payload: $0, to: page) }
    }
    #expect(applied != nil || page == base)
    return applied == nil ? nil : page
  }

  @Test(arguments: [64, 512, 65536]) mutating func editedPagesAreReproduced(size: Int) {
    for round in 0..<max(2, 20_000 / size) {
      let base = bytes(size, values: round % 2 == 0 ? 256 : 2)
      var new = base
      for _ in 0..<chance.index(6) {
        let count = chance.index(size / 4)
        let (from, to) = (chance.index(size - count + 1), chance.index(size - count + 1))
        let part =
          chance.chance(1, in: 2) ? Array(base[from..<(from + count)]) : bytes(count, values: 1 + chance.below(3))
        new.replaceSubrange(to..<(to + count), with: part)
      }
      #expect(applying(CopyDelta.payload(from: base, to: new), to: base) == new)
    }
  }

  @Test mutating func everyOtherBaseIsRefused() {
    func sealed(_ contents: [UInt8]) -> [UInt8] {
      var page = contents
      page.appendInteger(CRC32C.checksum(contents))
      return page
    }
    let contents = bytes(252)
    let (base, new) = (sealed(contents), sealed([1] + contents.dropLast()))
    let payload = CopyDelta.payload(from: base, to: new)
    #expect(applying(payload, to: new) == nil)
    for at in contents.indices {
      var other = contents
      other[at] ^= 0x80
      #expect(applying(payload, to: sealed(other)) == nil)
    }
  }

  @Test mutating func malformedPayloadsAreRefused() {
    let base = bytes(64)
    let head = Array(CopyDelta.payload(from: base, to: base).prefix(12))
    #expect(applying(head + [0, 0, 64, 1], to: base) == base)
    let malformed: [[UInt8]] = [
      [], [0], [0, 0, 64], [0, 0, 64, 2], [1, 0, 64, 1], [0, 0, 65, 0], [0, 9, 1, 1], [0, 0, 8, 9, 1],
      [128, 128, 128, 0, 0, 1, 1],
    ]
    for difference in malformed { #expect(applying(head + difference, to: base) == nil, "\(difference)") }
    for _ in 0..<2000 {
      let difference = bytes(chance.index(12), values: 1 + chance.below(256))
      _ = applying(head + difference, to: base)
    }
  }
}
