#if API
  import NIOHTTP1
  import Synchronization
  import Testing

  @testable import BorealisAWSProtocol

  @Suite struct DispatcherTests {
    private static let metricMembers = ["Namespace", "MetricName", "Dimensions", "StartTime", "EndTime", "Period"]
    private let identity = Fixture.dispatcher(AWSOperation(.sts, "GetCallerIdentity", members: []) { _ in [:] })

    private func respond(to name: String, with operation: AWSOperation) async throws -> HTTPResponse {
      await Fixture.dispatcher(operation).respond(to: try Fixture.request(name), now: Fixture.time)
    }

    @Test(arguments: Fixture.names) func botocoresSignatureIsValidUntilTheRequestChanges(_ name: String) throws {
      let request = try Fixture.request(name)
      let signature = try SignatureV4(request.head.headers, now: Fixture.time)
      try signature.verify(request, secret: "example-secret")
      #expect(throws: AWSError.self) { try signature.verify(request, secret: "other") }
      let changes: [(inout HTTPRequest) -> Void] = [
        { $0.body.append(32) }, { $0.head.uri += "x" }, { $0.head.method = .PUT },
        { $0.head.headers.replaceOrAdd(name: "host", value: "localhost") },
      ]
      for change in changes {
        var changed = request
        change(&changed)
        #expect(throws: AWSError.self) { try signature.verify(changed, secret: "example-secret") }
      }
    }

    @Test(arguments: [
      ("EXAMPLEKEY", "OTHER", "InvalidClientTokenId"), ("host;", "", "IncompleteSignature"),
      ("host;", "host;host;", "IncompleteSignature"), ("eu-west-1", "eu-west-2", "SignatureDoesNotMatch"),
      ("eu-west-1", "..", "The Region '..' is invalid"), ("SHA256", "SHA1", "IncompleteSignature"),
    ])
    func aChangedAuthorizationIsRefused(_ old: String, _ new: String, _ expected: String) async throws {
      var request = try Fixture.request("identity")
      let header = try #require(request.head.headers.first(name: "authorization"))
      request.head.headers.replaceOrAdd(name: "authorization", value: header.replacing(old, with: new))
      #expect(await identity.respond(to: request, now: Fixture.time).text.contains(expected))
    }

    @Test func theClockMayDifferByFifteenMinutesAndForeignPagesAreRefused() async throws {
      var request = try Fixture.request("identity")
      for (skew, status) in [(900.0, 200), (-900, 200), (901, 403), (-901, 403)] {
        #expect(await identity.respond(to: request, now: Fixture.time + skew).status == status)
      }
      request.head.headers.add(name: "Origin", value: "http://127.0.0.1:1")
      #expect(await identity.respond(to: request, now: Fixture.time).status == 403)
    }

    @Test(arguments: ["metric-query", "metric-json", "metric-cbor"])
    func allProtocolsOfCloudWatchCarryTheSameInput(_ name: String) async throws {
      let seen = Mutex(AWSValue.null)
      let operation = AWSOperation(.cloudWatch, "GetMetricStatistics", members: Self.metricMembers) { request in
        seen.withLock { $0 = request.input }
        throw AWSError("InvalidParameterValue", "no")
      }
      let response = try await respond(to: name, with: operation)
      let expected: AWSValue = [
        "Namespace": "AWS/RDS", "MetricName": "CPUUtilization", "Period": 60, "StartTime": .timestamp(Fixture.time),
        "EndTime": .timestamp(Fixture.time + 3600), "Dimensions": [["Name": "DBInstanceIdentifier", "Value": "a"]],
      ]
      #expect(seen.withLock { $0 } == expected)
      #expect(response.text.contains(name == "metric-query" ? "<Code>Invalid" : "InvalidParameterValueException"))
      #expect(name == "metric-query" || response.headers["x-amzn-query-error"] == ["InvalidParameterValue;Sender"])
    }

    @Test func theDataAPICarriesBinaryDataAndNumbersThatAreNotFinite() async throws {
      let members = ["resourceArn", "secretArn", "sql", "parameters"]
      let operation = AWSOperation(.dataAPI, "ExecuteStatement", members: members) { request in
        let first = request["parameters"].list?.first ?? .null
        return ["records": [[first["value"], ["stringValue": request["sql"]], ["doubleValue": .double(.nan)]]]]
      }
      let expected = #"{"records":[[{"blobValue":"AP8="},{"stringValue":"SELECT\n\"😀\""},{"doubleValue":"NaN"}]]}"#
      #expect(try await respond(to: "statement", with: operation).text == expected)
    }

    @Test func membersThatAreNotImplementedAreRefusedUnlessEmpty() async throws {
      let members = ["DBClusterIdentifier", "Engine", "Tags", "ServerlessV2ScalingConfiguration"]
      let response = try await respond(
        to: "cluster", with: .init(.rds, "CreateDBCluster", members: members) { _ in [:] })
      #expect(response.text.contains("InvalidParameterCombination"))
      #expect(response.text.contains("does not support DeletionProtection, Port in CreateDBCluster"))
    }

    @Test func unknownOperationsHaveTheCodeOfTheirProtocol() async throws {
      for (name, code) in [("cluster", "InvalidAction"), ("secret", "UnknownOperationException")] {
        #expect(await identity.respond(to: try Fixture.request(name), now: Fixture.time).text.contains(code))
      }
    }

    @Test func errorsHaveTheModelsStatusButNever500() {
      #expect(WireProtocol.query.response(AWSError("DBInstanceNotFound", ""), of: .rds).status == 404)
      #expect(WireProtocol.restJSON.response(AWSError("InternalServerErrorException", ""), of: .dataAPI).status == 400)
    }

    @Test func anOutputMemberOutsideTheModelIsReported() async throws {
      let lines = Mutex([String]())
      let operation = AWSOperation(.sts, "GetCallerIdentity", members: []) { _ in ["Acount": "1"] }
      let dispatcher = Fixture.dispatcher(operation) { line in lines.withLock { $0.append(line) } }
      let response = await dispatcher.respond(to: try Fixture.request("identity"), now: Fixture.time)
      #expect(response.status == 400 && response.text.contains("InternalFailure") && response.text.contains("Acount"))
      #expect(lines.withLock { $0.count } == 1)
    }

    @Test(arguments: [("m/Z,b", 60, 1), ("m/Z,B,b", 60, 3), ("m/B", 0, 1)])
    func onlyAWaiterIsHeld(_ features: String, _ seconds: Int, _ expected: Int) async throws {
      let calls = Mutex(0)
      let operation = AWSOperation(.sts, "GetCallerIdentity", members: [], isPending: { $0["Account"] != "3" }) { _ in
        calls.withLock { count in
          count += 1
          return ["Account": .string(String(count))]
        }
      }
      var (dispatcher, request) = (Fixture.dispatcher(operation), try Fixture.request("identity"))
      dispatcher.waiterTimeout = .seconds(seconds)
      request.head.headers.add(name: "User-Agent", value: "Boto3/1.43 \(features) B")
      #expect(await dispatcher.respond(to: request, now: Fixture.time).status == 200)
      #expect(calls.withLock { $0 } == expected)
    }
  }
#endif
