import Borealis
import BorealisClusterDirectory
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisService

@Suite struct AccessTests {
  @Test func networksContainTheirAddresses() throws {
    let network = try #require(NetworkRange("10.0.1.77/24"))
    #expect("\(network)" == "10.0.1.0/24")
    for (text, isInside) in [
      ("10.0.1.255", true), ("::ffff:10.0.1.5", true), ("10.0.2.0", false), ("10.0.0.0/8", false), ("::1", false),
    ] {
      #expect(network.contains(try #require(NetworkRange(text))) == isInside, "\(text)")
    }
    for text in ["", "10.0.0.0/33", "10.0.0.0/", "10.0.0/8", "all", "10.0.0.0/8 trust", "::/129"] {
      #expect(NetworkRange(text) == nil, "\(text)")
    }
  }

  @Test func tokensNameOnlyTheEndpointsOfTheirCluster() {
    var endpoints = TokenEndpoints()
    (endpoints.groups, endpoints.prefixes) = ([.init(hosts: ["DB1", "*.shop.example"], ports: [5432])], ["10.88.1"])
    for host in ["db1", "a.shop.example", "10.88.1.2"] { #expect(endpoints.contains(host: host, port: 5432)) }
    for host in ["db2", "shop.example", "a.b.shop.example", "10.88.10.2", "10.88.1.example"] {
      #expect(!endpoints.contains(host: host, port: 5432), "\(host)")
    }
    #expect(!endpoints.contains(host: "db1", port: 5433))
  }

  @Test func malformedRequestsAndTokensAreRefused() throws {
    let message: [UInt8] = [2, 1, 7, 0x60, 0x81, 10, 2, 1, 3, 4, 1, 97, 0x80, 2, 98, 99]
    let request = try #require(BindRequest(message[...]))
    #expect((request.name, request.password) == ("a", "bc"))
    #expect(request.response(refusal: nil) == [0x30, 12, 2, 1, 7, 0x61, 7, 0x0A, 1, 0, 4, 0, 4, 0])
    for end in message.indices { #expect(BindRequest(message[..<end]) == nil) }
    #expect(BindRequest([2, 0x84, 255, 255, 255, 255]) == nil)
    for text in ["", "?", "db/?a=b", "db:99999/?a=b", "db:1/x?a=b", "db:1/?a=%zz", "db:1/?a=b&a=c"] {
      #expect(throws: LoginToken.Refusal.self, "\(text)") { try LoginToken(text) }
    }
    #expect(throws: LoginToken.Refusal.self) {
      try LoginToken("db:1/?&=&X-Amz-Credential=/").verify(for: "a", keys: [:], now: 0)
    }
  }

  private static let profile = "[reports]\naws_access_key_id = KEY\naws_secret_access_key = a=b:c\n"

  @Test(arguments: [
    "database_users = ann@corp.com, b#1", "database_users: ann@corp.com,b#1", "  DATABASE_USERS\t=ann@corp.com, b#1 \r",
    "; A comment.\nregion = eu-west-1\ndatabase_users = ann@corp.com, b#1\n[empty] # A comment.",
  ])
  func aCredentialsFileLimitsItsKey(lines: String) throws {
    let keys = try AccessKeys.keys(in: "\u{FEFF}" + Self.profile + lines)
    #expect(keys == ["KEY": AccessKeys.Key(secret: "a=b:c", databaseUsers: ["ann@corp.com", "b#1"])])
  }

  @Test(arguments: [
    "database-users = a", "database_user = a", "database_users a", "database users = a", "database_users = \"a\"",
    "database_users = a, 'b'", "database_users = a # b", "database_users = a\n  b", "[more] database_users = a",
    "[more]\ndatabase_users = a", "database_users = a\ndatabase_users = b", "[more\naws_access_key_id = OTHER",
    "database_users = a\n[again]\naws_access_key_id = KEY\naws_secret_access_key = a=b:c",
  ])
  func aSlipInACredentialsFileInvalidatesAllKeys(lines: String) throws {
    let directory = try TemporaryDirectory()
    let keys = AccessKeys(path: directory.path + "/credentials")
    try Files.write(Self.profile, to: keys.path, mode: 0o600)
    #expect(keys.all.count == 1 && keys.problem == nil)
    try Files.write(Self.profile + lines, to: keys.path, mode: 0o600)
    let problem = try #require(keys.problem)
    #expect(keys.all.isEmpty && problem.contains("is invalid in line") && !problem.contains("a=b:c"))
  }
}

@Suite struct AuditTrailTests {
  private let directory: TemporaryDirectory
  private let trail: AuditTrail

  init() throws {
    directory = try TemporaryDirectory()
    trail = try AuditTrail(ClusterFile(identifier: "shop", readers: 0, size: "local.small"), in: directory.path)
  }
  private func add(_ text: String, daysAgo: Int = 0) async throws {
    var record = AuditRecord("request", caller: "test", text)
    record.time -= Duration.days(daysAgo).nanoseconds
    trail.add(record)
    try await trail.ship()
  }
  private func texts() async throws -> [String] {
    #expect(try await trail.verify { _ in }.problems == [])
    return try await trail.records(since: 0) { Issue.record("\($0)") }.map(\.text)
  }

  @Test(arguments: [false, true])
  func aCrashDuringShippingStoresEachRecordOnce(wasHeadSaved: Bool) async throws {
    try await add("first")
    trail.add(AuditRecord("request", caller: "test", "second"))
    let (folder, pending) = (directory.path + "/audit", Files.bytes(of: directory.path + "/audit/pending"))
    let head = Files.bytes(of: folder + "/head")
    try await trail.ship()
    try Files.write(pending, to: folder + "/sending", mode: 0o600)
    if !wasHeadSaved { try Files.write(head, to: folder + "/head", mode: 0o600) }
    try await add("third")
    #expect(try await texts() == ["first", "second", "third"])
    #expect(try await trail.verify { _ in }.otherChains == 0)
  }

  @Test func aDetachmentIsRecordedAgainAfterARefusal() async throws {
    let audit = ManagementAudit(recordingIn: trail)
    let subject = ManagementAudit.Subject.operation(CloneDetachment.operation)
    await audit.begin(subject, "test")?(ManagementError(.refused, "there is no writer"))
    for _ in 0..<3 { await audit.begin(subject, "test")?(nil) }
    try await trail.ship()
    #expect(try await texts().count == 4)
  }

  @Test func lossesAreRecorded() async throws {
    try await add("first")
    try Files.write("{\"time\":1,\"ki", to: directory.path + "/audit/pending", mode: 0o600)
    for _ in 0..<2 { trail.noteLoss("the disk is full") }
    try await add("second")
    #expect(Set(try await texts()) == ["first", "1 record was lost", "2 records were lost", "second"])
    #expect(trail.problem?.contains("the disk is full") == true)
  }

  @Test(arguments: [true, false]) func aJumpOfTheClockExpiresNothing(hasJumped: Bool) async throws {
    try await add("old", daysAgo: 100)
    let lastRun = SystemClock.wallClock - Duration.days(hasJumped ? 100 : 0).nanoseconds
    var time = ExpiryTime(in: trail.folder, wallClock: lastRun)
    _ = time.read(wallClock: lastRun, elapsed: .zero)
    let shipping = Task { [trail] in await trail.keepShipping() }
    // A cancelled task still runs one round.
    shipping.cancel()
    await shipping.value
    #expect(try await texts().contains("old") == hasJumped)
  }

  @Test func expiredRecordsAreDeletedWithoutBreakingTheChain() async throws {
    for days in [100, 91, 89] { try await add("\(days)", daysAgo: days) }
    try await trail.removeExpired()
    #expect(try await texts() == ["89", "the records that are older than 90 days are deleted"])
  }
}
