#if S3
  import BorealisTestSupport
  import BorealisBackupSink
  import BorealisConformance
  import BorealisS3
  import BorealisSystem
  import Testing

  @Suite(.serialized, WithS3Server()) struct S3ServerTests {
    private let server: S3Server
    init() throws { server = try #require(S3Server.shared) }

    @Test(arguments: BackupSinkConformance.checks) func conforms(_ check: BackupSinkConformance.Check) async throws {
      let options = server.options()
      try await check.run { try S3BackupSink(options) }
    }

    @Test func bothWaysOfAddressingReachTheSameObjects() async throws {
      var options = server.options()
      options.prefix = "/Shop & Söhne/100%+<x>/"
      let byPath = try S3BackupSink(options)
      (options.endpoint, options.addressing) = ("http://s3.test:\(server.port)/", .virtualHost)
      options.connectingTo = "127.0.0.1:\(server.port)"
      let byHost = try S3BackupSink(options)
      try await byHost.write("v/a", [1, 2])
      try await byPath.write("v/b", [3])
      #expect(try await byPath.read("v/a", nil) + byHost.read("v/b", 0..<1) == [1, 2, 3])
      try await byHost.delete("v/a")
      #expect(try await byHost.names() == ["v/b"])
    }

    @Test func foreignKeysDoNotEndAList() async throws {
      let options = server.options()
      let (sink, client) = (try S3BackupSink(options), try S3Client(options))
      // There are more of them than the first page has.
      for key in (0..<70).map({ "/A\($0)" }) + ["/B&C", "/B\u{1}", "/b_", "x/a", "/a", "/c", "/d"] {
        try await client.send(.init("PUT", key: options.prefix + key, body: [1]), for: key) { _ in }
      }
      #expect(try await sink.list("", after: nil, limit: 2).map(\.name) == ["a", "c"])
      #expect(try await sink.names("../") == [])
    }

    @Test func whatIsWrongIsToldWithoutTheSecret() async throws {
      var (secret, key, bucket, region) = (server.options(), server.options(), server.options(), server.options())
      secret.credentials = .init(accessKey: S3Server.accessKey, secretKey: "wrong-secret")
      key.credentials = .init(accessKey: "nobody", secretKey: S3Server.secretKey)
      (bucket.bucket, region.region) = ("missing", "us-west-2")
      let cases = [
        (secret, "AWS_SECRET_ACCESS_KEY"), (key, "AWS_ACCESS_KEY_ID"), (bucket, "create the bucket"),
        (region, "eu-test-1"),
      ]
      for (options, advice) in cases {
        let sink = try S3BackupSink(options)
        let errors = [
          await failure { try await sink.write("a", filled(4 << 20)) }, await failure { try await sink.read("a", nil) },
          await failure { try await sink.names() }, await failure { try await sink.delete("a") },
        ]
        for error in errors {
          let text = error?.description ?? ""
          #expect(error?.code == .denied && text.contains(advice), "\(advice): \(text)")
          #expect(!text.contains("wrong-secret") && !text.contains(S3Server.secretKey))
        }
      }
    }

    @Test func anAddressAndTheFilesAreEnoughAndRenewedKeysAreTaken() async throws {
      let home = Scratch()
      func save(secret: String) throws {
        let text = "\u{FEFF}[shop]\r\naws_access_key_id=\(S3Server.accessKey)\r\naws_secret_access_key = \(secret) \r\n"
        try home.put(text.utf8, at: ".aws/credentials")
      }
      try home.put("[profile shop]\nregion = eu-test-1\nendpoint_url = \(server.endpoint)".utf8, at: ".aws/config")
      try save(secret: "expired")
      let environment = home.awsEnvironment(["AWS_PROFILE": "shop", "AWS_ENDPOINT_URL": server.endpoint])
      let sink = try S3BackupSink(address: "s3://backups/from/files", environment: environment)
      #expect(await failure { try await sink.write("a", [1]) }?.code == .denied)
      try save(secret: S3Server.secretKey)
      try await sink.write("a", [1])
      #expect(try await sink.names() == ["a"])
    }

    @Test func aRealStoreAcceptsAnAssumedRole() async throws {
      let home = Scratch()
      let keys = "aws_access_key_id = \(S3Server.accessKey)\naws_secret_access_key = \(S3Server.secretKey)"
      let config = "[default]\nrole_arn = arn:aws:iam::123456789012:role/backup\nsource_profile = default"
      try home.put("\(config)\n\(keys)".utf8, at: ".aws/config")
      let environment = home.awsEnvironment(["AWS_REGION": "eu-test-1", "AWS_ENDPOINT_URL": server.endpoint])
      let options = try await onThread(throwing: {
        try S3BackupSink.Options(address: "s3://backups/role", environment: environment)
      })
      #expect(options.credentials != server.options().credentials)
      let sink = try S3BackupSink(options)
      try await sink.write("a", [1])
      #expect(try await sink.names() == ["a"])
    }

    @Test func aVersionedBucketCausesAWarning() async throws {
      var options = server.options()
      let plain = try S3BackupSink(options)
      options.bucket = "versioned"
      var create = S3Client.Request("PUT", body: [])
      create.headers = ["x-amz-bucket-object-lock-enabled": "true"]
      try await S3Client(options).send(create, for: "") { _ in }
      let versioned = try S3BackupSink(options)
      for sink in [plain, versioned] {
        try await sink.write("a", [1])
        try await sink.delete("a")
      }
      #expect(plain.warnings.isEmpty)
      #expect(versioned.warnings.count == 1 && versioned.warnings.allSatisfy { $0.contains("noncurrent versions") })
    }

    @Test func aSpoolForwardsToIt() async throws {
      let far = try S3BackupSink(server.options())
      let spool = SpoolingBackupSink(near: InMemoryBackupSink(), far: far)
      for name in ["b", "a"] { try await spool.write(name, filled(1000)) }
      try await spool.drain()
      #expect(try await far.names() == ["a", "b"])
    }

    @Test func certificatesAreChecked() async throws {
      try await S3Server.with(hasTLS: true) { server in
        var options = server.options()
        try await S3BackupSink(options).write("a", filled(2 << 20))
        #expect(try await S3BackupSink(options).read("a", 5..<7) == filled(2))
        options.certificateAuthorities = nil
        let error = await failure { try await S3BackupSink(options).names() }
        #expect(error?.code == .denied && error?.detail.contains("AWS_CA_BUNDLE") == true)
      }
    }
  }

  @Suite struct S3FailureTests {
    typealias Answer = ScriptedServer.Answer

    @Test(arguments: [
      Answer.error(503, "SlowDown"), .error(500, "InternalError"), .status(502, "<html>"), .status(429),
      .error(400, "RequestTimeout"), .error(400, "BadDigest"), .error(200, "SlowDown"), .broken(""),
      .error(200, "SlowDown", "not & well-formed"),
      .broken("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc"),
    ]) func aPassingFailureIsRetriedAndThenThrown(_ answer: Answer) async throws {
      let server = try ScriptedServer([answer, answer, .status(200)] + Array(repeating: answer, count: 9))
      let sink = try server.sink { $0.attempts = 3 }
      try await sink.write("a", [1])
      #expect(server.requests.count == 3)
      #expect(await failure { try await sink.write("a", [1]) }?.code == .unavailable)
    }

    @Test(arguments: [
      (Answer.error(403, "AccessDenied", "TOKEN\nand SECRET"), BackupSinkError.Code.denied), (.status(404), .denied),
      (.error(507, "XMinioStorageFull"), .full), (.error(403, "QuotaExceeded"), .full),
      (.error(404, "NoSuchKey"), .notFound), (.status(301, headers: ["Location: /elsewhere"]), .denied),
    ]) func aRefusalIsThrownAtOnce(_ answer: Answer, _ code: BackupSinkError.Code) async throws {
      let server = try ScriptedServer([answer])
      let error = try #require(await failure { try await server.sink().read("a", nil) })
      #expect(error.code == code && server.requests.count == 1)
      #expect(!["TOKEN", "SECRET", "\n"].contains { error.description.contains($0) })
    }

    @Test func pausesGrowAndFollowTheStoresWish() async throws {
      let busy = Answer.status(503)
      let server = try ScriptedServer([
        busy, busy, busy, .status(200), .status(503, headers: ["Retry-After: 1"]), .status(200),
      ])
      let sink = try server.sink { $0.firstPause = .milliseconds(40) }
      #expect(try await ContinuousClock().measure { try await sink.write("a", []) } >= .milliseconds(140))
      #expect(try await ContinuousClock().measure { try await sink.write("a", []) } >= .seconds(1))
    }

    @Test func requestsArePlainAndShareAConnection() async throws {
      let server = try ScriptedServer([.status(200), .status(200, "abc"), .error(404, "NoSuchKey")])
      let sink = try server.sink()
      try await sink.write("v/a", Array("abc".utf8))
      // This store ignores ranges.
      #expect(try await sink.read("v/a", 1..<2) == [98])
      try await sink.delete("v/a")
      #expect(server.connections == 1)
      let lines = [
        "PUT /b/p/v/a ", "content-md5: kAFQmDzST7DWlj99KOF/cg==", "x-amz-security-token: TOKEN",
        "date;x-amz-security-token,",
      ]
      for line in lines { #expect(server.requests[0].contains(line)) }
    }

    @Test(arguments: [("abc", "bytes 0-2/9"), ("ab", "bytes 3-5/9"), ("abc", "")])
    func anotherRangeIsNotPassedOn(_ body: String, _ range: String) async throws {
      let server = try ScriptedServer([.status(206, body, headers: ["Content-Range: \(range)"])])
      #expect(await failure { try await server.sink { $0.attempts = 1 }.read("a", 3..<6) }?.code == .unavailable)
      #expect(server.requests.count == 1)
    }

    private static func list(_ keys: [String], _ more: String = "") -> String {
      let entries = keys.map { "<Contents><Key>\($0)</Key><Size>1</Size></Contents>" }.joined()
      let root = #"<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">"#
      return "<?xml version=\"1.0\"?>\n\(root)<KeyCount/>\(more)\(entries)</ListBucketResult>"
    }

    @Test func aMissingBucketIsCalledMissing() async throws {
      let server = try ScriptedServer([.error(404, "NoSuchBucket")])
      let text = await failure { try await server.sink().read("a", nil) }?.description ?? ""
      #expect(text.contains("does not exist") && !text.contains("denied"))
    }

    @Test func theSigningTimeFollowsTheStore() async throws {
      let skewed = Answer.error(403, "RequestTimeTooSkewed", headers: ["Date: Mon, 02 Jan 2006 15:04:05 GMT"])
      let server = try ScriptedServer([skewed, .status(200), .status(200), .error(403, "RequestTimeTooSkewed")])
      let sink = try server.sink { $0.attempts = 1 }
      try await sink.write("a", [1])
      try await sink.write("b", [1])
      #expect(server.requests.map { $0.contains("x-amz-date: 20060102T") } == [false, true, true])
      #expect(sink.warnings.contains { $0.contains("clock") })
      let error = await failure { try await sink.write("c", [1]) }
      #expect(error?.isRetryable == true && error?.detail.contains("clock") == true)
    }

    private static func list(classes: [(name: String, storageClass: String, more: String)]) -> Answer {
      let entries = classes.map {
        "<Contents><Key>p/\($0.name)</Key><Size>1</Size><StorageClass>\($0.storageClass)</StorageClass>\($0.more)</Contents>"
      }
      return .status(200, list([], entries.joined()))
    }

    @Test func glacierObjectsAreArchivedUntilTheyAreRestored() async throws {
      func listing(_ restoring: String, _ restored: String) -> Answer {
        Self.list(classes: [
          ("a", "GLACIER", ""), ("b", "DEEP_ARCHIVE", restoring), ("c", "GLACIER", restored), ("d", "GLACIER_IR", ""),
        ])
      }
      func status(_ isInProgress: Bool) -> String {
        "<RestoreStatus><IsRestoreInProgress>\(isInProgress)</IsRestoreInProgress></RestoreStatus>"
      }
      let server = try ScriptedServer([
        listing("", ""), listing(status(true), status(false)), .error(403, "InvalidObjectState"),
      ])
      let sink = try server.sink()
      #expect(try await sink.list("", after: nil, limit: 9).map(\.isArchived) == [true, true, false, false])
      #expect(server.requests.map { $0.contains("RestoreStatus") } == [false, true])
      #expect(sink.warnings.contains { $0.contains("restore-object") })
      let error = await failure { try await sink.read("a", nil) }
      #expect(error?.code == .damaged && error?.detail.contains("restore-object") == true)
    }

    @Test func theTiersOfOldObjectsAreLookedUpOnce() async throws {
      let (old, new) = (
        "<LastModified>2020-01-01T00:00:00.000Z</LastModified>", "<LastModified>2999-01-01T00:00:00Z</LastModified>"
      )
      let tiering = "INTELLIGENT_TIERING"
      let listing = Self.list(classes: [("a", tiering, old), ("b", tiering, old), ("c", tiering, new)])
      let server = try ScriptedServer([
        listing, .status(200, headers: ["x-amz-archive-status: ARCHIVE_ACCESS"]), .status(200), listing,
      ])
      let sink = try server.sink()
      for _ in 0..<2 {
        #expect(try await sink.list("", after: nil, limit: 9).map(\.isArchived) == [true, false, false])
      }
      #expect(server.requests.map { $0.hasPrefix("HEAD ") } == [false, true, true, false])
    }

    @Test func keysAreDecodedOnlyIfTheStoreHasEncodedThem() async throws {
      let pages = [Self.list(["p+%2B%2Fa", "p+%2B/b%01"], "<EncodingType>url</EncodingType>"), Self.list(["p +/a"])]
      let server = try ScriptedServer(pages.map { .status(200, $0) })
      for _ in pages { #expect(try await server.sink { $0.prefix = "p +" }.names() == ["a"]) }
    }

    @Test func shortPagesAreJoined() async throws {
      func more(_ token: String) -> String {
        "<IsTruncated>true</IsTruncated><NextContinuationToken>\(token)</NextContinuationToken>"
      }
      let pages = [Self.list(["p/a"], more("1&amp;=/")), Self.list([], more("2")), Self.list(["p/b"])]
      let server = try ScriptedServer(pages.map { .status(200, $0) })
      #expect(try await server.sink().names() == ["a", "b"])
      #expect(server.requests[1].hasPrefix("GET /b?continuation-token=1%26%3D%2F&encoding-type=url&list-type=2&"))
    }

    @Test(arguments: [
      "", "<html>Welcome</html>", String(list(["p/a"]).dropLast(5)), list(["p/b", "p/a"]), list(["q/a"]),
      list(["p/a"], "<IsTruncated>true</IsTruncated>"), list(["p/a"], "<?instruction?>"),
      // `XMLParser` would crash on this document type.
      "<!DOCTYPE a [<!ATTLIST a b CDATA #IMPLIED>]><ListBucketResult></ListBucketResult>",
    ]) func aStrangeListIsNotTakenForAShortOne(_ body: String) async throws {
      let server = try ScriptedServer([.status(200, body)])
      #expect(await failure { try await server.sink { $0.attempts = 1 }.names() }?.code == .unavailable)
      #expect(server.requests.count == 1)
    }

    @Test(.timeLimit(.minutes(2))) func silenceEndsByTheLimitsOrByCancelling() async throws {
      let server = try ScriptedServer([.silence, .status(204)])
      let sink = try server.sink { ($0.connections, $0.silenceLimit) = (1, .seconds(3600)) }
      let first = Task { await failure { try await sink.read("a", nil) } }
      try await waitUntil { server.requests.count == 1 }
      let waiting = Task { await failure { try await sink.read("a", nil) } }
      for call in [waiting, first] {
        try await Task.sleep(for: .milliseconds(20))
        call.cancel()
        #expect(await call.value?.code == .unavailable)
      }
      for (silence, whole) in [(2, 3600), (3600, 2)] {
        try await waitUntil("a request is sent before its limit") {
          let silent = try ScriptedServer([.silence])
          let limited = try silent.sink {
            ($0.attempts, $0.silenceLimit, $0.requestLimit) = (1, .seconds(silence), .seconds(whole))
          }
          #expect(await failure { try await limited.read("a", nil) }?.code == .unavailable)
          return silent.requests.count == 1
        }
      }
      try await sink.delete("a")
    }
  }

  /// These tests make options and no sink, so nothing is sent to the hosts that they name.
  @Suite struct S3SettingsTests {
    private let home = Scratch()
    private let keys = ["AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "SECRET"]

    private func options(_ address: String = "s3://shop", _ environment: [String: String]) throws
      -> S3BackupSink.Options
    {
      try S3BackupSink.Options(address: address, environment: home.awsEnvironment(environment))
    }

    @Test(
      arguments: [
        ("s3://shop", [:], "https://shop.s3.us-east-1.amazonaws.com "),
        ("s3://shop/a//b/", ["AWS_DEFAULT_REGION": "cn-north-1"], "https://shop.s3.cn-north-1.amazonaws.com.cn a/b/"),
        (
          "s3://a.b/c", ["AWS_REGION": "eu-west-1", "AWS_DEFAULT_REGION": "x"],
          "https://s3.eu-west-1.amazonaws.com/a.b c/"
        ),
        ("s3://shop/", ["AWS_ENDPOINT_URL": "https://s3.test:443/v1/s3/\r"], "https://s3.test/v1/s3/shop "),
        (
          "s3://shop", ["AWS_ENDPOINT_URL": "x", "AWS_ENDPOINT_URL_S3": "http://[::1]:9000"], "http://[::1]:9000/shop "
        ),
        (
          "s3://shop", ["AWS_ENDPOINT_URL": "http://s3.test", "AWS_S3_ADDRESSING_STYLE": "virtual"],
          "http://shop.s3.test "
        ),
        (
          "s3+http://s3.test:9000/shop/a%3Fb?path=%2Fv1", ["AWS_ENDPOINT_URL": "http://other.test"],
          "http://s3.test:9000/v1/shop a?b/"
        ),
        (
          "s3+aws://shop/a?region=eu-west-1", ["AWS_ENDPOINT_URL": "http://other.test", "AWS_REGION": "x"],
          "https://shop.s3.eu-west-1.amazonaws.com a/"
        ),
      ] as [(String, [String: String], String)])
    func addressesLeadToTheStore(_ address: String, _ environment: [String: String], _ expected: String) throws {
      let bucket = try BucketAddress(options(address, keys.merging(environment) { $1 }))
      #expect("\(bucket.url) \(bucket.folder)" == expected)
    }

    @Test(
      arguments: [
        ("/var/backups", [:]), ("s3://", [:]), ("s3:///a", [:]), ("s3://id:SECRET/x@shop", [:]),
        ("s3://SECRET@shop", [:]),
        ("s3://shop/../a", [:]), ("s3://shop", ["AWS_ENDPOINT_URL": "s3.test:9000"]),
        ("s3://shop", ["AWS_REGION": "a/b"]),
        ("s3://shop", ["AWS_ENDPOINT_URL": "https://id:SECRET@s3.test"]),
        ("s3://shop", ["AWS_SESSION_TOKEN": "SECRET\nb"]),
        ("s3://shop", ["AWS_S3_ADDRESSING_STYLE": "other"]), ("s3://shop--use1-az4--x-s3", [:]),
        ("s3+https://id:SECRET@s3.test/shop", [:]), ("s3+https://s3.test", [:]), ("s3+ftp://s3.test/shop", [:]),
        ("s3+aws://shop?key=SECRET", [:]),
      ] as [(String, [String: String])])
    func malformedSettingsAreRefusedWithoutTheSecret(_ address: String, _ environment: [String: String]) async throws {
      let error = try #require(await failure { try BucketAddress(options(address, keys.merging(environment) { $1 })) })
      #expect(error.code == .invalid && !error.description.contains("SECRET"))
    }

    @Test(arguments: ["\n", "\r\n"], ["UTF-8", "UTF-8 with a mark", "UTF-16"])
    func filesAreReadAsPeopleSaveThem(_ lineEnd: String, _ encoding: String) throws {
      func save(_ lines: [String], as name: String) throws {
        let text = (encoding == "UTF-8" ? "" : "\u{FEFF}") + lines.joined(separator: lineEnd)
        let wide = text.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }
        try home.put(encoding == "UTF-16" ? wide : Array(text.utf8), at: ".aws/" + name)
      }
      try save(
        [
          "[default]", "aws_access_key_id=one", "aws_secret_access_key=a#b=", "", "; old", "[ shop ] # ours",
          "  AWS_ACCESS_KEY_ID = two  # new", "\taws_secret_access_key = \"c\"", "aws_session_token = t",
        ], as: "credentials")
      try save(
        [
          "[profile shop]", "s3 =", "  addressing_style = path", "region = eu-west-1", "services = own",
          "[services own]", "s3 =", "  endpoint_url = https://s3.test", "[profile third]", "aws_access_key_id = three",
          "aws_secret_access_key = d", "endpoint_url = https://third.test",
        ], as: "config")
      #expect(try options("s3://b", [:]).credentials == .init(accessKey: "one", secretKey: "a#b="))
      let shop = try options("s3://b", ["AWS_PROFILE": "shop"])
      #expect(shop.credentials == .init(accessKey: "two", secretKey: "c", sessionToken: "t"))
      #expect(shop.region == "eu-west-1" && shop.addressing == .path && shop.endpoint == "https://s3.test")
      let third = try options("s3://b", ["AWS_PROFILE": "third"])
      #expect(third.credentials == .init(accessKey: "three", secretKey: "d") && third.endpoint == "https://third.test")
      #expect(try options("s3://b", keys).credentials == .init(accessKey: "id", secretKey: "SECRET"))
    }

    @Test(
      arguments: [
        ([:], "no S3 credentials"), (["AWS_PROFILE": "typo"], "'typo' was not found in"),
        (["AWS_PROFILE": "role"], "role_arn"),
        (["AWS_SECRET_ACCESS_KEY": "SECRET"], "only one of"),
      ] as [([String: String], String)])
    func missingKeysAreExplained(_ environment: [String: String], _ words: String) async throws {
      try home.put("[profile role]\nrole_arn = x".utf8, at: ".aws/config")
      let error = try #require(await failure { try options("s3://b", environment) })
      #expect(error.code == .denied && error.detail.contains(words))
    }

    @Test(arguments: ["s3://shop", "s3://My_shop/a/", "s3://shop/Söhne & 100%?x=#"], [nil, "http://[::1]:9000/v1/s3"])
    func aSavedLocationKeepsItsStore(_ address: String, _ endpoint: String?) throws {
      var environment = ["AWS_REGION": "eu-test-1", "AWS_S3_ADDRESSING_STYLE": "path"]
      environment["AWS_ENDPOINT_URL"] = endpoint
      let location = try S3Location(address).completed(by: AWSSettings(home.awsEnvironment(environment)))
      let saved = try S3Location(location.text)
      #expect(saved == location && saved.address == address)
      // Release 0.2.0 refuses what has "://" and does not begin with "s3://", and so cannot misread the text.
      #expect(location.text.hasPrefix("s3+") && location.text.contains("://"))
      let other = ["AWS_ENDPOINT_URL": "http://other.test", "AWS_REGION": "eu-test-2"]
      #expect(saved.completed(by: AWSSettings(home.awsEnvironment(other))) == location)
    }

    @Test func onlyAnotherEndpointMovesASavedLocation() throws {
      let saved = try S3Location("s3+https://old.test/shop/a?region=eu-test-1")
      func again(_ address: String, _ environment: [String: String]) throws -> String {
        try S3Location(address).completed(by: AWSSettings(home.awsEnvironment(environment)), saved: saved).text
      }
      #expect(try again("s3://shop/a/", ["AWS_REGION": "eu-test-2"]) == saved.text)
      let moved = try again("s3://shop/a", ["AWS_ENDPOINT_URL": "https://new.test"])
      #expect(moved == "s3+https://new.test/shop/a?region=eu-test-1")
      #expect(try again("s3+aws://shop/a?region=eu-test-2", [:]) == "s3+aws://shop/a?region=eu-test-2")
      #expect(try again("s3://shop/b", [:]) == "s3+aws://shop/b")
    }

    @Test func defaultAddressesAreThoseOfAWS() throws {
      func settings(_ environment: [String: String]) -> AWSSettings {
        AWSSettings(environment.merging(["HOME": home.path]) { $1 })
      }
      #expect(settings([:]).metadataEndpoint == "http://169.254.169.254")
      #expect(settings(["AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE": "IPv6"]).metadataEndpoint == "http://[fd00:ec2::254]")
      #expect(settings(["AWS_EC2_METADATA_DISABLED": "TRUE"]).metadataEndpoint == nil)
      let sts = settings([:]).endpoint(of: "sts", host: "sts", region: "cn-north-1")
      #expect(sts == "https://sts.cn-north-1.amazonaws.com.cn")
      let relative = try settings(["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/x"]).containerURL()
      #expect(relative == "http://169.254.170.2/v2/x")
      for url in ["http://169.254.170.23/v1", "http://[fd00:ec2::23]/v1", "https://agent.test/v1"] {
        #expect(try settings(["AWS_CONTAINER_CREDENTIALS_FULL_URI": url]).containerURL() == url)
      }
      for url in ["http://agent.test/v1", "http://127.0.0.1.test/v1", "file:///v1"] {
        #expect(throws: BackupSinkError.self) {
          try settings(["AWS_CONTAINER_CREDENTIALS_FULL_URI": url]).containerURL()
        }
      }
    }

    @Test func theUserDatabaseHasTheHomeDirectoryOfAService() throws {
      let files = ["AWS_SHARED_CREDENTIALS_FILE": home.path + "/none", "AWS_CONFIG_FILE": home.path + "/none"]
      let expected = getpwuid(geteuid()).flatMap { $0.pointee.pw_dir }.map { String(cString: $0) }
      #expect(AWSSettings(files).home == expected ?? "/")
    }

    @Test func printingShowsNoKey() throws {
      let options = try options("s3://b", keys)
      var text = "\(options) \(String(reflecting: options))"
      dump(options, to: &text)
      #expect(!text.contains("SECRET"))
    }
  }
#endif
