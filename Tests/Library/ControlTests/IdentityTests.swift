import BorealisClusterDirectory
import BorealisService
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@Suite struct IdentityTests {
  private typealias Use = IdentityFacts.Use
  private static let writing: [Use] = [.start, .unattendedStart, .volume]

  private static func mark(_ kind: Succession.Kind) -> Succession { Succession(kind, by: "/srv/new", at: 7) }
  private func refused(_ describe: (inout IdentityFacts) -> Void) -> [Use] {
    var facts: IdentityFacts = IdentityFacts()
    facts.sharesBackup = true
    describe(&facts)
    return Use.allCases.filter { facts.refusal(of: $0) != nil }
  }

  @Test func nothingIsRefusedWithoutEvidence() { #expect(refused { _ in } == []) }

  @Test func aCopyChangesOnlyItsPrivateBackup() {
    #expect(refused { $0.original = "/srv/a" } == Self.writing + [.backup, .succession])
    #expect(refused { ($0.original, $0.sharesBackup) = ("/srv/a", false) } == Self.writing + [.succession])
  }

  @Test(arguments: Succession.Kind.allCases)
  func aSucceededClusterAcceptsNoWrites(kind: Succession.Kind) {
    let others: [Use] = kind == .claimed ? [.backup, .succession] : kind == .outdated ? [.backup] : []
    #expect(refused { $0.succession = Self.mark(kind) } == Self.writing + others + [.running])
    let running: [Use] = kind == .salvaged ? [] : [.running]
    #expect(refused { $0.successionInBackup = Self.mark(kind) } == Self.writing + others + running)
    #expect(refused { ($0.successionInBackup, $0.revoked) = (Self.mark(kind), [7]) } == [])
    #expect(refused { ($0.successionInBackup, $0.revoked) = (Self.mark(kind), [6]) }.contains(.start))
  }

  @Test func onlyASalvageIsVoidedByLaterCommits() {
    #expect(refused { ($0.successionInBackup, $0.hasOutlivedSalvage) = (Self.mark(.salvaged), true) } == [])
    #expect(refused { ($0.successionInBackup, $0.hasOutlivedSalvage) = (Self.mark(.replaced), true) } != [])
  }

  @Test func onlyAServiceStartsItsDirectories() {
    #expect(refused { $0.servicePart = .root } == [.start])
    #expect(refused { $0.servicePart = .managed } == [.start])
    #expect(refused { $0.servicePart = .standIn } == Self.writing + [.backup])
    #expect(refused { ($0.servicePart, $0.isRunning) = (.standIn, true) } == Self.writing)
  }

  @Test func aRefusedStartNamesItsOverride() {
    for refusal in [.copy(of: "/srv/a")]
      + Succession.Kind.allCases.map({ IdentityFacts.Refusal.succeeded(Self.mark($0)) })
    {
      #expect(refusal.explanation(for: "/srv/b", .start).contains("`borealis claim /srv/b --as original`"))
    }
  }

  @Test func onlyAnOriginalThatExistsMakesACopy() async throws {
    try await withTemporaryPath { path in
      let (files, root): (FileManager, String) = (FileManager.default, DirectoryIdentity.resolved(path))
      let (a, b, c): (String, String, String) = (root + "/a", root + "/b", root + "/c")
      for folder in [a, root + "/disk"] { try files.createDirectory(atPath: folder, withIntermediateDirectories: true) }
      try files.createSymbolicLink(atPath: a + "/zone-a", withDestinationPath: root + "/disk")
      DirectoryIdentity.settle(in: a)
      try files.copyItem(atPath: a, toPath: b)
      #expect(DirectoryIdentity.originals(of: a) == [] && DirectoryIdentity.originals(of: b) == [a])
      // After a move, only the linked zone knows where the original is.
      try files.moveItem(atPath: a, toPath: c)
      #expect(DirectoryIdentity.originals(of: c) == [])
      DirectoryIdentity.settle(in: c)
      #expect(DirectoryIdentity.originals(of: b) == [c])
      // Another cluster at the former path is not the original.
      try files.removeItem(atPath: c)
      try files.createDirectory(atPath: a, withIntermediateDirectories: true)
      DirectoryIdentity.settle(in: a)
      #expect(DirectoryIdentity.originals(of: b) == [])
    }
  }

  @Test func anOutageOfTheDestinationNeitherBeginsNorEndsARefusal() {
    var decision = RollbackDecision()
    let answers: [(end: UInt64, hasLater: Bool?)] = [(5, nil), (5, true), (5, nil), (9, nil), (5, false), (5, nil)]
    let refusals = answers.map { decision.isOutdated((1, $0.end), hasLaterCommits: $0.hasLater) }
    #expect(refusals == [false, true, true, false, false, false])
  }

  @Test func theFirstFormatIsRead() throws {
    let succession: String =
      #"{"format":1,"kind":"salvaged","lsn":9,"successor":"/srv/new","successorID":"B","time":1799568000000000001}"#
    let text: String = #"{"format":1,"id":"A","path":"/srv/a","revoked":[5],"succession":\#(succession)}"#
    let identity: DirectoryIdentity = try StoredJSON.decode(text, at: "identity.json")
    #expect(identity.id == "A" && identity.path == "/srv/a" && identity.revoked == [5])
    let found: Succession = try StoredJSON.decode(succession, at: "successors")
    #expect(found == identity.succession && found.kind == .salvaged && found.lsn == 9 && found.successorID == "B")
    #expect(found.successor == "/srv/new" && found.time == 1_799_568_000_000_000_001)
  }
}
