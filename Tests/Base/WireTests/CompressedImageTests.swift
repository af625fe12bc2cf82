import BorealisCore
import BorealisWire
import Testing

@Suite("Compressed page images") struct CompressedImageTests {
  /// Bytes in which random runs alternate with repetitions at random distances.
  private static func sample(_ count: Int, _ chance: inout DeterministicGenerator) -> [UInt8] {
    var bytes: [UInt8] = []
    let longest = [4, 20, 300, 5000][chance.index(4)]
    while bytes.count < count {
      for _ in 0...chance.index(longest) { bytes.append(UInt8(truncatingIfNeeded: chance.next())) }
      let distance = 1 + chance.index(chance.chance(1, in: 2) ? min(bytes.count, 40) : bytes.count)
      for _ in 0..<chance.index(4 * longest) { bytes.append(bytes[bytes.count - distance]) }
    }
    return Array(bytes.prefix(count))
  }
  private static func payload(of image: [UInt8], pageSize: Int) -> [UInt8]? {
    var images = CompressedImage(pageSize: pageSize)
    return image.withUnsafeBytes { images.compress($0) } ? Array(images.payload) : nil
  }
  private static func apply(_ payload: [UInt8], to page: inout [UInt8]) throws {
    try page.withUnsafeMutableBytes { page in
      try payload.withUnsafeBytes { try RecordPayload.apply(kind: .delta, payload: $0, to: page) }
    }
  }

  @Test(arguments: [512, 8192, 65536]) func anImageComesBackUnchanged(pageSize: Int) throws {
    var (chance, compressed) = (DeterministicGenerator(seed: UInt64(pageSize)), 0)
    for _ in 0..<(1 << 21) / pageSize {
      let image = Self.sample(chance.chance(1, in: 2) ? pageSize : chance.index(pageSize), &chance)
      guard let payload = Self.payload(of: image, pageSize: pageSize) else { continue }
      compressed += image.count
      #expect(payload.count <= image.count - image.count / 8)
      var page = [UInt8](repeating: 0xEE, count: pageSize)
      try Self.apply(payload, to: &page)
      try #require(page == image + [UInt8](repeating: 0, count: pageSize - image.count))
      let plain = payload.withUnsafeBytes { CompressedImage.expanding(kind: .delta, payload: $0) { ($0, Array($1)) } }
      try #require(plain == (.image, image))
    }
    #expect(compressed > 1 << 19)
  }

  @Test func randomBytesAreNotCompressed() {
    var chance = DeterministicGenerator(seed: 1)
    #expect(Self.payload(of: (0..<8192).map { _ in UInt8(truncatingIfNeeded: chance.next()) }, pageSize: 8192) == nil)
  }

  @Test func anImageThatExceedsThePageIsRefused() throws {
    let payload = try #require(Self.payload(of: [UInt8](repeating: 1, count: 513), pageSize: 1024))
    var page = [UInt8](repeating: 0, count: 512)
    #expect(throws: DecodeError.self) { try Self.apply(payload, to: &page) }
  }

  @Test("A damaged payload never writes beyond the page, and changes nothing if it is refused")
  func damage() throws {
    var (chance, refused) = (DeterministicGenerator(seed: 2), 0)
    for _ in 0..<3000 {
      guard var payload = Self.payload(of: Self.sample(512, &chance), pageSize: 512) else { continue }
      for _ in 0...chance.index(3) {
        payload[4 + chance.index(payload.count - 4)] = UInt8(truncatingIfNeeded: chance.next())
      }
      if chance.chance(1, in: 4) { payload.removeLast(chance.index(payload.count - 3)) }
      var memory = [UInt8](repeating: 0xEE, count: 3 * 512)
      let isApplied = memory.withUnsafeMutableBytes { memory in
        payload.withUnsafeBytes {
          (try? RecordPayload.apply(kind: .delta, payload: $0, to: .init(rebasing: memory[512..<1024]))) != nil
        }
      }
      if !isApplied { refused += 1 }
      try #require((isApplied ? Array(memory[..<512] + memory[1024...]) : memory).allSatisfy { $0 == 0xEE })
    }
    #expect(refused > 300)
  }
}
