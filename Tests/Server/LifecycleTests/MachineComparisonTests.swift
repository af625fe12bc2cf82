import Borealis
import BorealisClusterDirectory
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisLifecycle

/// The decisions about machines that differ, for the cases that the simulated service does not reach.
@Suite struct MachineComparisonTests {
  /// Returns the reports of the machines a, b, c and so on, which all reach each other.
  private func reports(_ facts: MachineFacts?...) -> [MachineReport] {
    let names: [String] = Array(["a", "b", "c", "d", "e"].prefix(facts.count))
    return zip(names, facts).map { name, facts in
      var report = MachineReport(machine: .init(name: name, address: name, zone: name, isFounder: true), disk: "")
      (report.facts, report.peers) = (facts, names)
      return report
    }
  }
  private func messages(_ reports: [MachineReport], marks: [String: String] = [:]) -> [String] {
    MachineComparison(reports).differences(marks: marks, now: 0).map { String($0.message.prefix { $0 != ";" }) }
  }
  private func seeing(_ marks: String...) -> MachineFacts {
    MachineFacts(destinations: [.init(location: "/share", marks: marks)])
  }

  @Test func aMachineOfAnEarlierReleaseCountsAsAble() {
    let engine = MachineFacts.Engine(name: "postgresql", series: "17", version: "17.10")
    let all: [MachineReport] = reports(MachineFacts(options: ["--key": "1"], engines: [engine]), nil, nil)
    #expect(messages(all) == [])
    #expect(all[1].access().isUsable && !all[1].hasWrongClock)
    #expect(MachineClocks.agreedTime(machines: [9, nil, nil], own: 9) == 9)
  }

  @Test func aLeaderWithoutTheDestinationYieldsOnlyToAMachineThatIsKnownToSeeIt() {
    let lost = MachineFacts(destinations: [.init(location: "/share", lacksMark: true, isSteady: true)])
    let steady = MachineFacts(destinations: [.init(location: "/share", isSteady: true)])
    let resigns: [Bool] = [steady, seeing("1"), MachineFacts(), nil, lost].map { (other: MachineFacts?) in
      let all: [MachineReport] = reports(lost, other, lost)
      return LeaderChoice(on: all[0].machine, among: all).shouldResign
    }
    #expect(resigns == [true, false, false, false, false])
  }

  @Test func theReasonOfAFailedStartIncludesTheLogOfTheServer() {
    let failure = EngineError(.cannotStart, "shop-1", "exited with code 127:\n  no libicu\n  at all")
    let log: String = "12:00:00 warning: \(failure)\n12:00:01 info: another event\n  with details\n"
    #expect(ServerFailures.lastReason(in: log) == "exited with code 127: no libicu at all")
    #expect(ServerFailures.lastReason(in: "12:00:01 info: another event\n") == nil)
  }

  @Test func onlyAMarkThatTwoMachinesSeeIsRecordedAndItIsNeverReplaced() {
    var catalog = Catalog()
    let apart: [MachineReport] = reports(seeing("1"), seeing("2"), nil)
    catalog.recordMarks(seenIn: apart)
    #expect(catalog.destinationMarks == nil)
    #expect(messages(apart).count { $0.contains("shares the backup destination /share with no other machine") } == 2)
    catalog.recordMarks(seenIn: reports(seeing("1"), seeing("2", "3"), seeing("3")))
    catalog.recordMarks(seenIn: reports(seeing("4"), seeing("4"), seeing("4")))
    #expect(catalog.destinationMarks == ["/share": "3"])
  }

  @Test(arguments: [
    ("/mnt/b/shop", "/mnt/b"), ("s3://bucket/shop?endpoint=http://h/x", "s3://bucket?endpoint=http://h/x"),
  ])
  func aBackupIsAFolderOfItsDestination(location: String, destination: String) {
    #expect(Catalog.destination(ofBackupAt: location) == destination)
  }

  @Test func aBackupIsRefusedWhileTheMarkOfItsDestinationIsMissing() throws {
    try withTemporaryDirectory { directory in
      try Files.makeDirectory(directory + "/share/service/marks", mode: 0o700)
      try #require(symlink("share", directory + "/link") == 0)
      let mark = DestinationMark(destination: directory + "/link", name: "1")
      func refused() -> [String] {
        ["/link/shop", "/share/shop", "/other/shop"].filter {
          DestinationMark.problem(ofBackupIn: directory + $0, among: [mark]) != nil
        }
      }
      #expect(refused() == ["/link/shop", "/share/shop"])
      try Files.write("", to: mark.path, mode: 0o600)
      #expect(refused() == [])
    }
  }

  @Test func theFileOfTheDestinationsKeepsEveryValue() throws {
    let folder: String = try #require(Bundle.module.resourcePath) + "/Fixtures/destinations-1"
    let found = SharedDestinations(onMachine: folder)
    #expect(StoredJSON.encode(found) + "\n" == Files.text(of: "\(folder)/destinations.json"))
    #expect(found.marks.map(\.path) == ["/mnt/backups/service/marks/5f0c2a9be417"])
  }

  @Test func theMachineWithTheOlderOrMissingServerIsNamed() {
    func having(_ versions: String...) -> MachineFacts {
      MachineFacts(engines: versions.map { .init(name: "postgresql", series: String($0.prefix(2)), version: $0) })
    }
    let all: [MachineReport] = reports(having("17.9", "15.18"), having("17.10", "15.18"), having("15.18"))
    #expect(
      messages(all) == [
        "Machine c lacks PostgreSQL 17, which machine b has, so it cannot run such a cluster",
        "Machine a has version 17.9 of PostgreSQL 17, but machine b has 17.10",
      ])
    let cluster = ClusterRecord(
      id: "c", region: "eu-west-1", identifier: "c", created: 0, engine: "postgresql", engineVersion: "17.10",
      network: "127.1.1", port: 5432, backupLocation: "/backup", masterUsername: "master")
    #expect(all.map { $0.hasEngine(of: cluster) } == [true, true, false])
  }

  @Test func aMachineWithoutAPeerIsNamedAndLeadsLast() {
    var options = LifecycleService.Options()
    let plain = MachineFacts(options: options.fingerprints)
    options.peers = ["eu-north-1": ["10.1.0.1"]]
    let peered = MachineFacts(options: options.fingerprints)
    let all: [MachineReport] = reports(plain, peered, peered)
    #expect(messages(all) == ["Machine a lacks the option --peer eu-north-1, which machine b has"])
    #expect(all.map { LeaderChoice(on: $0.machine, among: all).rank } == [2, 0, 1])
    #expect(!StoredJSON.encode(peered).contains("10.1.0.1"))
  }

  @Test func aClockIsContradictedOnlyByAMajority() {
    func contradicted(_ seconds: Int...) -> [String] {
      let names: [String] = ["a", "b", "c", "d", "e"]
      let times: [String: UInt64] = Dictionary(
        uniqueKeysWithValues: zip(names, seconds.map { UInt64($0) * 1_000_000_000 }))
      let all: [MachineReport] = reports(nil, nil, nil, nil, nil).prefix(seconds.count).map { blank in
        var (report, clocks) = (blank, MachineClocks())
        report.facts = MachineFacts(
          clocksAhead: clocks.update(others: times, own: times[blank.machine.name] ?? 0, now: .now))
        return report
      }
      return all.filter { MachineClocks.isContradicted($0, among: all) }.map(\.machine.name)
    }
    #expect(contradicted(20, 0, 1) == ["a"] && contradicted(20, 0, 20) == ["b"])
    #expect(contradicted(0, 20) == [] && contradicted(0, 20, 40) == [] && contradicted(0, 1, 2) == [])
    #expect(contradicted(0, 0, 20, 20) == [] && contradicted(0, 0, 20, 20, 20) == ["a", "b"])
  }

  @Test func retentionEndsOnlyAtATimeThatMostClocksHaveReached() {
    #expect(MachineClocks.agreedTime(machines: [900, 10, 11], own: 900) == 11)
    #expect(MachineClocks.agreedTime(machines: [900, 10], own: 900) == 10)
    #expect(MachineClocks.agreedTime(machines: [10, 900, 900], own: 10) == 10)
    #expect(MachineClocks.agreedTime(machines: [900], own: 900) == nil)
  }
}
