#if API
  import NIOHTTP1
  import Testing

  @testable import BorealisAWSProtocol

  /// Changes bytes at random, and always in the same way for a seed.
  struct Mutator {
    private static let words = [
      "%", "%00", ".", "&", "=", ".member.1", "\\u", "\\ud800", "[", "{", "\"", "1e308", "-9223372036854775808", "\r\n",
      "/", ";", ",", "\u{301}", "0000", "9999",
    ]
    var state: UInt64

    mutating func next(_ limit: Int) -> Int {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int(state >> 33) % limit
    }
    mutating func mutate(_ original: some Sequence<UInt8>) -> [UInt8] {
      var bytes = Array(original)
      for _ in 0...next(3) {
        let start = next(bytes.count + 1)
        let range = start..<min(bytes.count, start + next(12))
        switch next(5) {
        case 0: bytes.removeSubrange(range)
        case 1: bytes.insert(contentsOf: Array(bytes[range]), at: next(bytes.count + 1))
        case 2: bytes.insert(contentsOf: Self.words[next(Self.words.count)].utf8, at: start)
        case 3: bytes.removeLast(min(bytes.count, next(4)))
        default: if start < bytes.count { bytes[start] = UInt8(next(256)) }
        }
      }
      return bytes
    }
    mutating func mutate(text: String) -> String { String(decoding: mutate(text.utf8), as: UTF8.self) }
  }

  @Suite struct FuzzTests {
    @Test(arguments: Fixture.names) func changedInputsAreReadOrRefused(_ name: String) throws {
      let original = try Fixture.request(name)
      let wire = WireProtocol(original.head.headers)
      let service = try #require(AWSService(rawValue: SignatureV4(original.head.headers, now: Fixture.time).service))
      var (mutator, accepted) = (Mutator(state: 1), 0)
      for round in 0..<1500 {
        var request = original
        if round % 10 == 0 || request.body.isEmpty {
          request.head.uri = mutator.mutate(text: request.head.uri)
        } else {
          request.body = mutator.mutate(request.body)
        }
        guard let (operation, document) = try? wire.parse(request, for: service),
          let shape = service.model.operations[operation ?? ""]?.input,
          let input = try? InputReader.read(document, as: shape, of: service, isQuery: wire == .query)
        else { continue }
        accepted += 1
        // What was accepted can be written in each protocol, and JSON and CBOR read it back.
        var (json, cbor, xml) = ([UInt8](), [UInt8](), XMLWriter())
        JSONCodec.write(input, to: &json)
        CBORCodec.write(input, to: &cbor)
        xml.element("Input", input, as: shape, in: service.model)
        #expect(try InputReader.read(JSONCodec.parse(json), as: shape, of: service, isQuery: false) == input)
        #expect(try CBORCodec.parse(cbor) == input)
        #expect(!xml.text.utf8.contains(0))
      }
      #expect((1..<1500).contains(accepted))
    }

    @Test func changedSignaturesNeverChangeTheCaller() throws {
      var (mutator, original) = (Mutator(state: 2), try Fixture.request("secret"))
      original.head.headers.remove(name: "content-length")
      for _ in 0..<1500 {
        var request = original
        let name = ["authorization", "x-amz-date", "host", "x-amz-target"][mutator.next(4)]
        request.head.headers.replaceOrAdd(name: name, value: mutator.mutate(text: request.head.headers[name][0]))
        guard let signature = try? SignatureV4(request.head.headers, now: Fixture.time),
          (try? signature.verify(request, secret: "example-secret")) != nil
        else { continue }
        #expect(signature.region == "eu-west-1" && signature.service == "secretsmanager")
        #expect(request.head.headers["x-amz-target"][0].filter { $0 != " " } == "secretsmanager.GetSecretValue")
      }
    }

    @Test func changedTimesAreRefusedOrFormattedAgain() throws {
      var mutator = Mutator(state: 3)
      for _ in 0..<5000 {
        let text = mutator.mutate(text: "2026-01-31T12:00:00.123456+01:00")
        guard let seconds = WireTime.seconds(iso8601: text), WireTime.range.contains(seconds) else { continue }
        #expect(abs(try #require(WireTime.seconds(iso8601: WireTime.iso8601(seconds))) - seconds) < 0.001)
      }
    }
  }
#endif
