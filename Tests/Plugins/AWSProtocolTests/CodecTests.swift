#if API
  import Testing

  @testable import BorealisAWSProtocol

  @Suite struct CodecTests {
    private func query(_ text: String, _ operation: String = "ModifyDBClusterEndpoint") throws -> AWSValue {
      let shape = try #require(ServiceModel.rds.operations[operation]).input
      return try InputReader.read(QueryCodec.parse(Array(text.utf8)), as: shape, of: .rds, isQuery: true)
    }

    @Test func queryListsMayBeEmptyAndUseEitherElementName() throws {
      let input = try query("DBClusterEndpointIdentifier=a+b&ExcludedMembers=&StaticMembers.member.1=x")
      #expect(input == ["DBClusterEndpointIdentifier": "a b", "ExcludedMembers": [], "StaticMembers": ["x"]])
      for element in ["Tag", "member"] {
        let tags = try query("ResourceName=r&Tags.\(element).2.Key=b&Tags.\(element).1.Key=a", "AddTagsToResource")
        #expect(tags["Tags"] == [["Key": "a"], ["Key": "b"]])
      }
    }

    @Test(arguments: [
      "StaticMembers.member.0=x", "StaticMembers.member.2=x", "StaticMembers.member.99999999999999999999=x",
      "StaticMembers.other.1=x", "StaticMembers=x", "StaticMembers=&StaticMembers.member.1=x", "Unknown=1",
      "EndpointType=a&EndpointType=b", "EndpointType.x=a", "EndpointType=%ff", "EndpointType=%f",
      String(repeating: "a.", count: 100) + "a=1",
    ])
    func invalidQueriesAreRefused(_ text: String) {
      #expect(throws: InputError.self) { try query("DBClusterEndpointIdentifier=a&" + text) }
    }

    @Test(arguments: [
      "Port=1.5", "Port=2147483648", "Port=", "DeletionProtection=1",
      "ServerlessV2ScalingConfiguration.MinCapacity=NaN",
    ])
    func scalarsOfAnotherTypeAreRefused(_ text: String) {
      #expect(throws: InputError.self) { try query("DBClusterIdentifier=a&" + text, "ModifyDBCluster") }
    }

    @Test func aMissingMemberIsNamed() {
      let expected = InputError(.missing, "The parameter 'Filters.1.Values' is required.")
      #expect(throws: expected) { try query("Filters.Filter.1.Name=a", "DescribeDBClusters") }
    }

    @Test func jsonIsParsed() throws {
      let value = try JSONCodec.parse(Array(#" {"a": [1, -2.5e1, true, null, "\ud83d\ude00\n\/"], "b": {}} "#.utf8))
      #expect(value == ["a": [1, .double(-25), true, .null, "😀\n/"], "b": [:]])
    }

    @Test(arguments: [
      "", "{", "[1,]", "01", "1.", "-", "1e999", "nul", "{} x", #"{"a":1,"a":2}"#, #""\ud83d""#, #""\x""#, "\"\n\"",
      String(repeating: "[", count: 100_000),
    ])
    func invalidJSONIsRefused(_ text: String) {
      #expect(throws: InputError.self) { try JSONCodec.parse(Array(text.utf8)) }
    }

    /// The examples are from appendix A of RFC 8949.
    @Test func cborIsParsed() throws {
      #expect(try CBORCodec.parse([0x39, 0x03, 0xE7]) == .integer(-1000))
      #expect(try CBORCodec.parse([0xF9, 0xC4, 0x00]) == .double(-4))
      #expect(try CBORCodec.parse([0xF9, 0x00, 0x01]) == .double(5.960464477539063e-8))
      #expect(try CBORCodec.parse([0xC1, 0x1A, 0x51, 0x4B, 0x67, 0xB0]) == .timestamp(1_363_896_240))
      #expect(try CBORCodec.parse([0x5F, 0x42, 1, 2, 0x43, 3, 4, 5, 0xFF]) == .blob([1, 2, 3, 4, 5]))
      #expect(try CBORCodec.parse([0xBF, 0x61, 0x62, 0x9F, 2, 3, 0xFF, 0xFF]) == ["b": [2, 3]])
    }

    @Test func invalidCBORIsRefused() {
      let huge = [UInt8](repeating: 0xFF, count: 8)
      let documents: [[UInt8]] = [
        [], [0xFF], [0x9F], [0, 0], [0xA1, 1, 1], [0x61, 0xFF], [0x9B] + huge, [0x5B] + huge, [0x1B] + huge,
        [UInt8](repeating: 0x81, count: 100_000), [UInt8](repeating: 0xC1, count: 100_000),
      ]
      for bytes in documents { #expect(throws: InputError.self) { try CBORCodec.parse(bytes) } }
    }

    @Test func timesKeepTheirMicroseconds() {
      #expect(WireTime.seconds(iso8601: "2026-01-31T13:30:00.25+01:30") == Fixture.time + 0.25)
      #expect(WireTime.seconds(iso8601: "2026-02-30T12:00:00Z") == nil)
      #expect(WireTime.iso8601(Fixture.time + 0.000_007) == "2026-01-31T12:00:00.000007Z")
      #expect(WireTime.iso8601(-0.5) == "1969-12-31T23:59:59.500Z")
    }

    @Test func xmlUsesTheModelsElementNamesAndEscapesText() throws {
      let (model, shape) = (ServiceModel.rds, try #require(ServiceModel.rds.operations["ListTagsForResource"]).output)
      var writer = XMLWriter()
      writer.element("R", ["TagList": [["Key": "<a>&\r\u{0}\u{FFFF}"]]], as: shape, in: model)
      #expect(writer.text == "<R><TagList><Tag><Key>&lt;a&gt;&amp;&#13;\u{FFFD}\u{FFFD}</Key></Tag></TagList></R>")
    }

    @Test func outputNumbersTakeTheModelsTypes() throws {
      let shape = try #require(ServiceModel.rds.operations["CreateDBCluster"]).output
      let given: AWSValue = ["Port": .double(1), "ServerlessV2ScalingConfiguration": ["MinCapacity": 2]]
      let expected: AWSValue = ["Port": 1, "ServerlessV2ScalingConfiguration": ["MinCapacity": .double(2)]]
      #expect(try ServiceModel.rds.output(["DBCluster": given], as: shape)["DBCluster"] == expected)
    }
  }
#endif
