import BorealisArchive
import BorealisCore
import BorealisWire
import Testing

func page(_ object: UInt64, _ index: UInt64) -> PageID { PageID(object: ObjectID(object), index: index) }

@Suite struct LayerTests {
  private func layer(_ changes: [(PageID, UInt64, RecordKind, [UInt8])]) -> [UInt8] {
    var writer = LayerWriter(pageSize: 512)
    for (page, lsn, kind, payload) in changes {
      payload.withUnsafeBytes { writer.add(page, lsn: LSN(lsn), kind: kind, payload: $0) }
    }
    return writer.finish(commits: changes.map { ArchivedCommit(lsn: LSN($0.1), time: $0.1 * 10) })
  }
  private let delta: [UInt8] = [1, 0, 0, 0, 1, 0, 0, 0, 9]

  @Test func joinedLayersKeepTheOrderOfEachPage() throws {
    let first = layer([(page(1, 0), 1, .image, [1, 2, 3]), (page(2, 5), 2, .image, [4])])
    let second = layer([(page(1, 0), 3, .delta, delta), (page(1, 1), 4, .discard, [])])
    let bytes = WholeLayer.join([try WholeLayer(first), try WholeLayer(second)])
    let joined = try WholeLayer(bytes)
    #expect(joined.commits.map(\.lsn.value) == [1, 2, 3, 4])
    let entry = try #require(joined.index.entry(of: page(1, 0)))
    let changes = try entry.changes(in: bytes[entry.range])
    #expect(try PageChange.page(from: changes.reversed(), size: 512)?.prefix(4) == [1, 9, 3, 0])
    #expect(joined.index.span(from: page(1, 0)) == PageSpan(first: page(1, 0), count: 2))
    #expect(joined.index.span(from: page(1, 2)) == PageSpan(first: page(2, 5), count: 1))
    #expect(joined.index.span(from: page(2, 6)) == nil)
  }

  @Test(.enabled(if: Zstandard.installed != nil), arguments: [16, 256] as [UInt64], [512, 6000])
  func onlyDataThatCompressesPoorlyGetsLessEffort(symbols: UInt64, randomBytes: Int) throws {
    var chance = DeterministicGenerator(seed: 1)
    let images = (0..<24).map { _ in
      (0..<randomBytes).map { _ in UInt8(chance.below(symbols)) } + [UInt8](repeating: 7, count: 8192 - randomBytes)
    }
    let layers = [false, true].map { prefersSpeed in
      var writer = LayerWriter(pageSize: 8192, compresses: true)
      writer.prefersSpeed = prefersSpeed
      for (i, image) in images.enumerated() {
        image.withUnsafeBytes { writer.add(page(1, UInt64(i)), lsn: LSN(1), kind: .image, payload: $0) }
      }
      return writer.finish(commits: [])
    }
    #expect((layers[0] != layers[1]) == (symbols == 256 && randomBytes == 6000))
    #expect(layers[1].count <= layers[0].count * 5 / 4)
    let decoded = try WholeLayer(layers[1])
    #expect(images.indices.allSatisfy { decoded.changes(of: page(1, UInt64($0))).first?.payload == images[$0][...] })
  }

  @Test func aLookupFindsEveryPageInFewLayers() throws {
    let indexes = try (0..<UInt64(200)).map { n in
      let pages = [page(1, 7), page(2, 300 * n), page(2, 300 * n + 255), page(3 + n, 1 << 40)]
      return try WholeLayer(layer(pages.map { ($0, n + 1, .image, [1]) })).index
    }
    let lookup = LayerLookup(indexes)
    let probes = (0..<UInt64(700)).flatMap { [page(1, $0), page(2, 97 * $0), page(2, 300 * $0), page($0, 1 << 40)] }
    for probe in probes {
      let (near, following) = (lookup.layers(near: probe).map(Int.init), lookup.layers(from: probe).map(Int.init))
      func has(_ number: Int) -> Bool { indexes[number].entry(of: probe) != nil }
      func next(_ number: Int) -> PageID? { indexes[number].span(from: probe)?.first }
      #expect(near.filter(has) == indexes.indices.filter(has))
      #expect(following.compactMap(next).min() == indexes.indices.compactMap(next).min())
      #expect(probe.object == ObjectID(1) || near.count <= 2)
    }
  }

  @Test func everyChangedByteAndEveryCutIsNoticed() {
    let bytes = layer([
      (page(1, 0), 1, .image, [1, 2, 3]), (page(1, 0), 2, .delta, delta), (page(7, 7), 3, .discard, []),
    ])
    let pin = ArchivePin(ArchivePosition(LSN(5), run: 6), time: 7, owner: "somebody").encoded
    #expect(throws: Never.self) { _ = (try WholeLayer(bytes), try ArchivePin(decoding: pin)) }
    for at in bytes.indices {
      var changed = bytes
      changed[at] ^= 0x10
      #expect(throws: DecodeError.self, "byte \(at)") { try WholeLayer(changed) }
      #expect(throws: DecodeError.self, "\(at) bytes") { try WholeLayer(Array(bytes[..<at])) }
    }
    for at in pin.indices {
      var changed = pin
      changed[at] ^= 0x10
      #expect(throws: DecodeError.self, "byte \(at)") { try ArchivePin(decoding: changed) }
    }
  }
}
