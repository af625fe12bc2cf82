import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import Testing

@testable import BorealisPostgreSQL

/// The decisions about minor versions, without any server.
@Suite struct MinorVersionTests {
  private let files: VolumeFileSystem

  /// Creates a database of version 15 whose `pg_attribute` has been rewritten into another file.
  init() throws {
    files = try VolumeFileSystem.format(on: InMemoryPageSpace())
    var folder: InodeNumber = .root
    for name: FileName in ["pgdata", "base", "5"] { folder = try files.makeDirectory(name, in: folder) }
    try put("PG_VERSION", Array("15\n".utf8))
    let map: [UInt32] = [5_842_711, 2, 1259, 1259, 1249, 16400]
    try put("base/5/pg_filenode.map", map.withUnsafeBytes { Array($0) })
  }
  private func put(_ path: String, at offset: UInt64 = 0, _ bytes: [UInt8]) throws {
    _ = try files.write(files.file(at: "/pgdata/" + path, .openExisting), at: offset, bytes)
  }
  private func required() throws -> String? { try VersionRecord.required(on: files)?.description }

  @Test func onlyABoundaryKeepsAnOlderVersionFromWriting() throws {
    let cases: [(written: String, next: String, isRefused: Bool)] = [
      ("15.20 (Debian 15.20-0+deb12u1)", "15.18", true), ("15.22", "15.19", true), ("15.22", "15.20", false),
      ("15.19", "15.1", false), ("14.25", "14.23", true), ("16.16", "16.14", true), ("17.12", "17.9", true),
      ("18.7", "18beta1", true), ("18.6", "18.0", false), ("13.23", "13.1", false),
    ]
    for (written, next, isRefused) in cases {
      let obstacle: String? = try #require(MinorVersion(next)).obstacle(required: #require(MinorVersion(written)).floor)
      #expect((obstacle != nil) == isRefused, "\(next) after \(written)")
    }
  }

  @Test func theFirstFormatOfTheRecordIsReadAndNeverLowered() throws {
    try VersionRecord.raise(to: MinorVersion(15, 19), on: files)
    #expect(try required() == "15.0")
    try files.replaceRootFile("minor-version", with: "1 15.20\n", through: "next")
    try VersionRecord.raise(to: MinorVersion(15, 18), on: files)
    #expect(try required() == "15.20")
    try put("PG_VERSION", Array("17\n".utf8))
    #expect(try required() == "17.0")
    try VersionRecord.raise(to: MinorVersion(17, 14), on: files)
    #expect(try required() == "17.12")
    try files.replaceRootFile("minor-version", with: "2 17.12\n", through: "next")
    #expect(throws: ServerError.self) { try required() }
  }

  @Test func theCatalogIsSearchedUnlessTheLastWriterHasKeptTheRecord() throws {
    try put("base/5/16400", at: 8192, Array("n_distinct=7".utf8))
    #expect(try required() == "15.0")
    try put("base/5/16400", at: 1 << 20, Array("pg_attver=18386920".utf8))
    #expect(try required() == "15.20")
    try put("postmaster.opts", Array(#"postgres "-c" "borealis.version_is_recorded=on""#.utf8))
    #expect(try required() == "15.0")
  }

  /// Hosts are updated, fail and return in a random order, and any of them tries to start the writer.
  @Test func aWriterCanAlwaysStartAndLeavesASecondZoneIfItCan() {
    for seed: UInt64 in 0..<300 {
      var random: DeterministicGenerator = DeterministicGenerator(seed: seed)
      var hosts: [(zone: String, version: MinorVersion)] = (0..<Int.random(in: 1...5, using: &random)).map { _ in
        (["a", "b", "c"][Int.random(in: 0..<3, using: &random)], MinorVersion(15, 18))
      }
      var required: MinorVersion = MinorVersion(15, 0)
      for _ in 0..<12 {
        hosts[Int.random(in: hosts.indices, using: &random)].version = MinorVersion(
          15, .random(in: 17...21, using: &random))
        let reachable: [Int] = hosts.indices.filter { _ in Int.random(in: 0..<5, using: &random) > 0 }
        let able: [Int] = reachable.filter { hosts[$0].version.obstacle(required: required) == nil }
        let willing: [Int] = able.filter { own in
          var known: KnownVersions = KnownVersions(ownZone: hosts[own].zone)
          known.otherHosts = reachable.filter { $0 != own }.map {
            WriterSite(zone: hosts[$0].zone, versions: ["17.12", "\(hosts[$0].version)"])
          }
          return known.reasonToYield(hosts[own].version, required: required) == nil
        }
        #expect(able.isEmpty == willing.isEmpty, "seed \(seed)")
        let newer: [Int] = able.filter { hosts[$0].version.minor >= 20 }
        let mustWait: Bool = newer != able && Set(newer.map { hosts[$0].zone }).count < 2
        #expect(willing == able.filter { !mustWait || !newer.contains($0) }, "seed \(seed)")
        if let writer = willing.randomElement(using: &random) { required = max(required, hosts[writer].version.floor) }
      }
    }
  }

  @Test func aHostOfAnEarlierReleaseMayHaveTheOlderVersion() {
    let (own, sites): (MinorVersion, [WriterSite]) = (MinorVersion(15, 20), [WriterSite(zone: "b", versions: nil)])
    #expect(own.isHeldBack(required: own.firstOfMajor, among: sites))
    #expect(!own.isHeldBack(required: own, among: sites))
    #expect(!MinorVersion(15, 19).isHeldBack(required: own.firstOfMajor, among: sites))
  }
}
