import Borealis
import Foundation
import Testing

@testable import BorealisTCP

@Suite struct FrameTests {
  private static let sample = [
    Hello(versions: 1...1, lane: .bulk, cluster: "orders").frame, Frame(kind: .register, peer: .node(NodeID(3))),
    Frame(kind: .ping),
    Frame(kind: .message, peer: .instance(7), body: [1, 2, 3]), Frame(kind: .unregister, peer: .node(NodeID(3))),
    Frame(kind: .refuse, body: Array("no".utf8)),
  ]
  private func encoded(_ frames: [Frame]) -> [UInt8] { frames.reduce(into: []) { $1.encode(into: &$0) } }
  /// The frames of a stream that comes in pieces of any size, up to the first error.
  private func read(_ bytes: [UInt8], _ random: inout DeterministicGenerator) -> (frames: [Frame], hasFailed: Bool) {
    var (reader, frames, rest) = (FrameReader(), [Frame](), bytes[...])
    while !rest.isEmpty {
      let count = 1 + random.index(60)
      rest.prefix(count).withUnsafeBytes { reader.add($0) }
      rest = rest.dropFirst(count)
      do { while let frame = try reader.next() { frames.append(frame) } } catch { return (frames, true) }
    }
    return (frames, false)
  }

  @Test func version1IsAsItWas() throws {
    let path = try #require(Bundle.module.url(forResource: "Fixtures/frames-1.hex", withExtension: nil))
    let digits = try String(contentsOf: path, encoding: .utf8).filter(\.isHexDigit)
    #expect(encoded(Self.sample).map { hexadecimal(UInt64($0), digits: 2) }.joined() == digits)
    #expect(try Hello(Self.sample[0]) == Hello(versions: 1...1, lane: .bulk, cluster: "orders"))
  }

  @Test func aMessageForSeveralPeersIsEncodedOnceFromLevel2() throws {
    func batch(mayShare: Bool) -> [Frame] {
      var batch = FrameBatch()
      for (peer, bytes): (UInt64, [UInt8]) in [(1, [1, 2, 3]), (2, [1, 2, 3]), (3, [4])] {
        batch.add(bytes, for: PeerID(rawValue: peer), mayShare: mayShare)
      }
      return batch.frames
    }
    let path = try #require(Bundle.module.url(forResource: "Fixtures/frames-2.hex", withExtension: nil))
    let digits = try String(contentsOf: path, encoding: .utf8).filter(\.isHexDigit)
    #expect(encoded(batch(mayShare: true)).map { hexadecimal(UInt64($0), digits: 2) }.joined() == digits)
    #expect(batch(mayShare: false).map(\.kind) == [.message, .message, .message])
  }

  @Test("A greeting carries the release after the fields that release 0.2.0 reads, and may grow further")
  func greetingWithARelease() throws {
    let hello = Hello(versions: 1...1, lane: .bulk, cluster: "orders", release: "0.3.0+1.abc")
    var frame = hello.frame
    #expect(frame.body == Self.sample[0].body + [11] + Array("0.3.0+1.abc".utf8))
    frame.body += [1, 2, 3]
    #expect(try Hello(frame) == hello && Hello(Self.sample[0]).release == nil)
  }

  @Test("A stream that was changed gives the frames before the change, and none that nobody has sent")
  func fuzzed() {
    var (random, failures) = (DeterministicGenerator(seed: 1), 0)
    let whole = encoded(Self.sample)
    #expect(read(whole, &random).frames == Self.sample)
    for _ in 0..<20_000 {
      var bytes = whole
      let place = random.index(bytes.count)
      switch random.index(4) {
      case 0: bytes[place] ^= 1 << random.index(8)
      case 1: bytes.insert(UInt8(random.index(256)), at: place)
      case 2: bytes.remove(at: place)
      default:
        bytes.replaceSubrange(
          place..., with: (0..<100).map { _ in random.chance(1, in: 2) ? 0 : UInt8(random.index(256)) })
      }
      let (frames, hasFailed) = read(bytes, &random)
      #expect(Self.sample.starts(with: frames))
      if hasFailed { failures += 1 }
      // A greeting is read from any bytes without a trap.
      _ = try? Hello(Frame(kind: .hello, body: Array(bytes[min(place, bytes.count)...].prefix(random.index(20)))))
    }
    #expect(failures > 10_000)
  }

  @Test func kindsAreThoseOfTheMessages() {
    let (page, batch) = (PageID(object: ObjectID(1), index: 0), RecordBatch([]))
    let header = MessageHeader(volume: VolumeID(1), sender: .instance(1), volumeEpoch: .zero)
    for (message, kind, lane): (Message, EnvelopeKind?, Lane) in [
      (.append(vdl: .zero, minReadPoint: .zero, batch), .append, .express), (.appendAck(scl: .zero), nil, .express),
      (.readPage(request: 1, page: page, readPoint: .zero, requiredSCL: .zero), .readPage, .bulk),
      (.readPages(request: 1, page: page, count: 2, readPoint: .zero, requiredSCL: .zero), .readPages, .bulk),
      (.pageImage(request: 1, lsn: .zero, image: []), .pageImage, .bulk),
      (.records(vdl: .zero, batch), .records, .bulk),
      (.baseline(baseline: .zero, after: nil, pages: [], next: nil), .baseline, .bulk),
    ] { #expect(EnvelopeKind(of: message.encoded(header)) == kind && Lane(of: message.encoded(header)) == lane) }
  }

  @Test func aLongMessageMayArriveTogetherWithTheGreeting() throws {
    let message = Frame(kind: .message, body: [UInt8](repeating: 7, count: 5000))
    var reader = FrameReader()
    encoded([Self.sample[0], message]).withUnsafeBytes { reader.add($0) }
    #expect(try reader.next() == Self.sample[0])
    reader.bodyMax = Frame.bodyMax
    #expect(try reader.next() == message)
    #expect(try reader.next() == nil)
  }

  @Test func aStrangersLongFrameIsRefusedByItsHeader() {
    var reader = FrameReader()
    encoded([Frame(kind: .message, body: [UInt8](repeating: 0, count: 1025))]).prefix(20).withUnsafeBytes {
      reader.add($0)
    }
    #expect(throws: FrameError.self) { try reader.next() }
  }
}
