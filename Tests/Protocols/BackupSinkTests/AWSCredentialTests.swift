#if S3
  import BorealisBackupSink
  import BorealisS3
  import BorealisSystem
  import BorealisTestSupport
  import Foundation
  import Testing

  /// Every service in these tests is a scripted server on the loopback.
  @Suite struct AWSCredentialTests {
    typealias Answer = ScriptedServer.Answer
    private static let never = "2999-01-01T00:00:00Z"
    private let home = Scratch()

    private static func keys(_ name: String) -> S3BackupSink.Credentials {
      .init(accessKey: name, secretKey: "SECRET", sessionToken: "TOKEN")
    }
    private static func json(_ name: String, expiry: String = never) -> String {
      #"{"Version": 1, "AccessKeyId": "\#(name)", "SecretAccessKey": "SECRET", "Token": "TOKEN", "#
        + #""SessionToken": "TOKEN", "Expiration": "\#(expiry)"}"#
    }
    private static func sts(_ name: String) -> Answer {
      .status(
        200,
        "<Result><Credentials><AccessKeyId>\(name)</AccessKeyId><SecretAccessKey>SECRET</SecretAccessKey>"
          + "<SessionToken>\n TOKEN\n</SessionToken><Expiration>\(never)</Expiration></Credentials></Result>")
    }
    private static func section(_ name: String) -> String {
      "aws_access_key_id = \(name)\naws_secret_access_key = SECRET\naws_session_token = TOKEN\n"
    }
    private static func instance(_ name: String) -> [Answer] {
      [.status(200, "SESSION"), .status(200, "role\n"), .status(200, json(name))]
    }

    private func environment(_ server: ScriptedServer, _ variables: [String: String]) -> [String: String] {
      let loopback = [
        "AWS_REGION": "eu-test-1", "AWS_ENDPOINT_URL": server.endpoint, "AWS_METADATA_SERVICE_TIMEOUT": "120",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": server.endpoint + "/",
      ]
      return home.awsEnvironment(loopback.merging(variables) { $1 })
    }
    private func options(_ server: ScriptedServer, _ variables: [String: String] = [:]) async throws
      -> S3BackupSink.Options
    {
      let environment = environment(server, variables)
      var options = try await onThread(throwing: {
        try S3BackupSink.Options(address: "s3://b", environment: environment)
      })
      options.firstPause = .milliseconds(1)
      return options
    }
    private func configure(_ text: String) throws { try home.put(text.utf8, at: ".aws/config") }

    @Test func theSourcesHaveTheOrderOfTheAWSTools() async throws {
      let server = try ScriptedServer(
        [Self.sts("role"), Self.sts("web"), .status(200, Self.json("container"))] + Self.instance("instance"))
      try home.put("identity".utf8, at: "token")
      try home.put(Self.json("process").utf8, at: "process.json")
      try home.put("[default]\n\(Self.section("file"))[base]\n\(Self.section("base"))".utf8, at: ".aws/credentials")
      var lines = [
        "role_arn = arn:role\nsource_profile = base\n", "credential_process = cat \(home.path)/process.json\n",
        Self.section("config"),
      ]
      var variables = [
        "AWS_ACCESS_KEY_ID": "variables", "AWS_SECRET_ACCESS_KEY": "SECRET", "AWS_SESSION_TOKEN": "TOKEN",
        "AWS_WEB_IDENTITY_TOKEN_FILE": home.path + "/token", "AWS_ROLE_ARN": "arn:web",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": server.endpoint + "/container", "AWS_EC2_METADATA_DISABLED": "false",
      ]
      for name in ["variables", "role", "web", "file", "process", "config", "container", "instance"] {
        try configure("[default]\n" + lines.joined())
        #expect(try await options(server, variables).credentials == Self.keys(name), "\(name)")
        switch name {
        case "variables": (variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]) = (nil, nil)
        case "web": variables["AWS_WEB_IDENTITY_TOKEN_FILE"] = nil
        case "file": try home.put([], at: ".aws/credentials")
        case "container": variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = nil
        case "instance": variables["AWS_EC2_METADATA_DISABLED"] = "true"
        default: lines.removeFirst()
        }
      }
      let error = await failure { try await options(server, variables) }
      #expect(error?.detail.hasPrefix("no S3 credentials were found") == true)
      let requests = server.requests
      try #require(requests.count == 6)
      #expect(requests[1].contains("WebIdentityToken=identity") && !requests[1].contains("authorization"))
      #expect(requests[3].hasPrefix("PUT /latest/api/token ") && requests[3].contains("token-ttl-seconds"))
      #expect(requests[5].hasPrefix("GET /latest/meta-data/iam/security-credentials/role "))
      #expect(requests[5].contains("x-aws-ec2-metadata-token: SESSION"))
    }

    @Test func rolesAreChainedAndSurviveAWrongClock() async throws {
      let skewed = Answer.error(403, "SignatureDoesNotMatch", headers: ["Date: Mon, 02 Jan 2006 15:04:05 GMT"])
      let metadata = try ScriptedServer(Self.instance("instance"))
      let sts = try ScriptedServer([Self.sts("first"), skewed, Self.sts("second")])
      try configure(
        """
        [default]
        role_arn = arn:second
        source_profile = first
        external_id = a&b
        duration_seconds = 900
        role_session_name = shop
        [profile first]
        role_arn = arn:first
        credential_source = Ec2InstanceMetadata
        """)
      let variables = ["AWS_EC2_METADATA_DISABLED": "false", "AWS_ENDPOINT_URL_STS": sts.endpoint]
      #expect(try await options(metadata, variables).credentials == Self.keys("second"))
      let requests = sts.requests
      try #require(requests.count == 3)
      #expect(requests[0].contains("Credential=instance/") && requests[0].contains("RoleArn=arn%3Afirst"))
      #expect(requests[2].contains("Credential=first/20060102/eu-test-1/sts/aws4_request"))
      let form = "Action=AssumeRole&DurationSeconds=900&ExternalId=a%26b&RoleArn=arn%3Asecond&RoleSessionName=shop&"
      #expect(requests[2].contains(form))
    }

    @Test func anExpiredSSOTokenIsRefreshedAndSaved() async throws {
      let role = Answer.status(
        200,
        #"{"roleCredentials": {"accessKeyId": "sso", "secretAccessKey": "SECRET", "sessionToken": "TOKEN", "#
          + #""expiration": 32472144000000}}"#)
      let server = try ScriptedServer([
        .status(200, #"{"accessToken": "NEW", "expiresIn": 28800, "refreshToken": "NEXT"}"#), role, role,
      ])
      try configure(
        """
        [default]
        sso_session = admin
        sso_account_id = 1
        sso_role_name = Backup
        [sso-session admin]
        sso_start_url = https://sso.test/start
        sso_region = eu-test-1
        """)
      #expect(await failure { try await options(server) }?.detail.contains("aws sso login") == true)
      // The file's name is the SHA-1 digest of "admin".
      let cache = ".aws/sso/cache/d033e22ae348aeb5660fc2140aec35850c4da997.json"
      let expired = #"{"accessToken": "OLD", "expiresAt": "2020-01-01T00:00:00UTC""#
      try home.put((expired + "}").utf8, at: cache)
      #expect(await failure { try await options(server) }?.detail.contains("has expired") == true)
      try home.put((expired + #", "clientId": "i", "clientSecret": "s", "refreshToken": "FIRST"}"#).utf8, at: cache)
      for _ in 0..<2 { #expect(try await options(server).credentials == Self.keys("sso")) }
      let requests = server.requests
      try #require(requests.count == 3)
      #expect(requests[0].hasPrefix("POST /token ") && requests[0].contains(#""refreshToken":"FIRST""#))
      #expect(requests[2].hasPrefix("GET /federation/credentials?account_id=1&role_name=Backup "))
      #expect(requests[2].contains("x-amz-sso_bearer_token: NEW"))
      #expect(Files.text(of: "\(home.path)/\(cache)")?.contains("NEXT") == true)
    }

    @Test func aColonSeparatesANameFromItsValue() async throws {
      try configure("[default]\n" + Self.section("a=b").replacing(" = ", with: ": "))
      #expect(try await options(try ScriptedServer([])).credentials == Self.keys("a=b"))
    }

    @Test func aProcessGetsItsArgumentsUnchanged() async throws {
      try home.put(Self.json("process", expiry: "2999-01-01T01:00:00.5+01:00").utf8, at: "$a #b;")
      try home.put("echo noise >&2; cat \"$HOME/$1\"".utf8, at: "my script")
      try configure("[default]\ncredential_process = \"sh\" \(home.path)/my\\ script '$a #b;'")
      #expect(try await options(try ScriptedServer([])).credentials == Self.keys("process"))
    }

    @Test(arguments: [
      ("credential_process = sh -c 'echo SECRET; echo locked >&2; exit 3'", "exited with code 3: locked"),
      ("credential_process = echo SECRET", "did not print a JSON object"),
      ("credential_process = echo '{\"Version\": 1}'", "no valid access key"),
      ("credential_process = echo 'a", "unclosed quote"),
      ("login_session = x", "login_session, which is not supported"),
      ("role_arn = x\nsource_profile = default", "form a loop"),
      ("role_arn = x\nsource_profile = y", "'y' was not found"),
      ("role_arn = x\nsource_profile = y\nmfa_serial = z", "mfa_serial, which is not supported"),
      ("role_arn = x\ncredential_source = EcsContainer", "has no credentials"),
      ("role_arn = x\nsource_profile = default\n" + section("base"), "AccessDenied: not (secret); check that the role"),
      ("role_arn = x\nweb_identity_token_file = ~/none", "cannot be read"), ("sso_role_name = x", "aws configure sso"),
      ("aws_access_key_id = x", "needs both"),
    ]) func aBrokenSourceIsExplainedAndNotSkipped(_ profile: String, _ words: String) async throws {
      let server = try ScriptedServer([.error(403, "AccessDenied", "not TOKEN")])
      try configure("[default]\n" + profile)
      let error = try #require(await failure { try await options(server, ["AWS_EC2_METADATA_DISABLED": "false"]) })
      #expect(error.code == .denied && error.detail.contains(words) && !error.detail.contains("SECRET"), "\(error)")
      #expect(!server.requests.contains { $0.contains("/latest/") })
    }

    /// Writes until the store receives a request with the access key `name`.
    private func write(to sink: some BackupSink, _ store: ScriptedServer, until name: String) async throws {
      try await waitUntil("a request with the key \(name)") {
        try await sink.write("a", [])
        try await Task.sleep(for: .milliseconds(50))
        return store.requests.last?.contains("Credential=\(name)/") == true
      }
    }

    @Test func credentialsAreRenewedWithoutARejection() async throws {
      let soon = ISO8601DateFormatter().string(from: Date(timeIntervalSinceNow: 3))
      let agent = try ScriptedServer([.status(200, Self.json("old", expiry: soon)), .status(200, Self.json("new"))])
      let store = try ScriptedServer(Array(repeating: .status(200), count: 10_000))
      try home.put("one\n".utf8, at: "token")
      let variables = [
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": agent.endpoint, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "~/token",
      ]
      let sink = try S3BackupSink(try await options(store, variables))
      try home.put("two".utf8, at: "token")
      try await write(to: sink, store, until: "new")
      #expect(agent.requests.map { $0.contains("authorization: two\r\n") } == [false, true])
      try home.put("[default]\n\(Self.section("file"))".utf8, at: ".aws/credentials")
      try await write(to: sink, store, until: "file")
    }

    @Test func anExpiredTokenIsRenewedAndStaysRetryable() async throws {
      let agent = try ScriptedServer([.status(200, Self.json("old")), .status(500), .status(200, Self.json("new"))])
      let expired = Answer.error(400, "ExpiredToken")
      let store = try ScriptedServer(
        [expired, expired, .status(200)] + Array(repeating: expired, count: 20))
      let sink = try S3BackupSink(try await options(store, ["AWS_CONTAINER_CREDENTIALS_FULL_URI": agent.endpoint]))
      try await sink.write("a", [])
      #expect(store.requests.first?.contains("Credential=old/") == true && agent.requests.count == 3)
      let error = await failure { try await sink.write("a", []) }
      #expect(error?.isRetryable == true && error?.detail.contains("could not renew") == true)
      #expect(store.requests.last?.contains("Credential=new/") == true)
    }

    @Test func missingCredentialsAreLookedForAgain() async throws {
      let store = try ScriptedServer([.status(200)])
      let sink = DeferredS3Sink(address: "s3://b", environment: environment(store, [:]))
      #expect(await failure { try await sink.write("a", []) }?.description.hasPrefix("no S3 credentials") == true)
      try configure("[default]\n" + Self.section("late"))
      try await sink.write("a", [])
      #expect(store.requests.count == 1)
    }

    @Test(.timeLimit(.minutes(2))) func aCancelledCallDoesNotWaitForTheSource() async throws {
      let agent = try ScriptedServer([.silence])
      let variables = ["AWS_CONTAINER_CREDENTIALS_FULL_URI": agent.endpoint]
      let sink = DeferredS3Sink(address: "s3://b", environment: environment(agent, variables))
      let call = Task { await failure { try await sink.write("a", []) } }
      try await waitUntil { agent.requests.count == 1 }
      call.cancel()
      #expect(await call.value?.detail == "the call was cancelled")
    }
  }
#endif
