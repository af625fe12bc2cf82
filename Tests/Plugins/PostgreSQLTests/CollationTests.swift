import Borealis
import BorealisMount
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  @Suite(.serialized) struct CollationTests {
    private static let sorting = "SELECT string_agg(x, '' ORDER BY x) FROM unnest('{a,B,É,Z}'::text[]) x"
    private let directory = "/tmp/bpg-collation-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"

    /// Returns the engine of a machine that claims to have a version of glibc.
    private func machine(_ version: String?, _ parameters: [String: String] = [:]) throws -> PostgreSQLEngine {
      var options = PostgreSQLOptions()
      (options.sortsAsAurora, options.parameters, options.encryption) = (true, parameters, .none)
      options.collationVersion = { version }
      return try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
    }
    private func refusal(of engine: PostgreSQLEngine, _ disks: TestDisks) async -> String {
      do { try await TestWriter(engine, disks).stop() } catch { return "\(error)" }
      return ""
    }

    @Test func aReaderNeverRebuildsOrFollowsARebuildForAnotherVersion() {
      for (recorded, requested) in [("2.36", nil), ("2.36", "2.41"), ("2.41", "2.42"), (Collation.incomplete, "2.41")] {
        let decision = Collation.decide(recorded: recorded, installed: "2.41", requested: requested, isWriter: false)
        #expect(decision != .serve && decision != .rebuild("2.41"))
      }
      #expect(Collation.decide(recorded: "2.41", installed: "2.41", requested: "2.41", isWriter: false) == .serve)
      #expect(Collation.decide(recorded: "2.41", installed: "2.41", requested: "2.42", isWriter: true) == .serve)
    }

    @Test func theRecordKeepsItsFormat() throws {
      let files = try VolumeFileSystem.format(on: InMemoryPageSpace())
      try Collation.record("2.36", on: files)
      #expect(
        try files.read(files.file(at: "/collation"), at: 0, count: 99) == Array("1 en_US.UTF-8 glibc 2.36\n".utf8))
      #expect(try Collation.recordedVersion(on: files) == "2.36")
      _ = try files.write(files.file(at: "/collation"), at: 0, Array("2".utf8))
      #expect(throws: PostgreSQLError.self) { try Collation.recordedVersion(on: files) }
      try Collation.record(nil, on: files)
      #expect(try Collation.recordedVersion(on: files) == nil)
    }

    @Test func aDatabaseThatSortsByCodePointRunsAnywhere() async throws {
      let disks = TestDisks()
      #expect(await refusal(of: try machine(nil), disks).contains("locale-gen"))
      #expect(await refusal(of: try machine(nil, [Collation.localeParameter: "C.UTF-8"]), disks) == "")
      let writer = try await TestWriter(machine("2.41"), disks)
      #expect(try await writer.value(Self.sorting) == .text("BZaÉ"))
      await writer.stop()
      await removeWhenUnmounted(directory)
    }

    @Test func anotherVersionServesOnlyAfterACompleteRebuild() async throws {
      try #require(try await blocking { try Collation.installedVersion() } != nil, "\(Collation.missingLocale)")
      let disks = TestDisks()
      var writer = try await TestWriter(machine("2.36"), disks)
      #expect(try await writer.value(Self.sorting) == .text("aBÉZ"))
      try await writer.execute("CREATE DATABASE closed LOCALE 'en_US.UTF-8' ALLOW_CONNECTIONS false")
      // The parameter `test.key` stands for the C library. It changes the keys of the index, and 0 makes them equal.
      try await writer.execute(
        """
        CREATE FUNCTION key(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
          AS $$ BEGIN RETURN n * coalesce(current_setting('test.key', true)::int, 1); END $$;
        CREATE TABLE t (n int, name text COLLATE "en_US" UNIQUE); CREATE UNIQUE INDEX ON t (key(n));
        INSERT INTO t SELECT n, n FROM generate_series(1, 100) n;
        UPDATE pg_collation SET collversion = '1.0' WHERE collname = 'en_US'
        """)
      await writer.stop()

      #expect(await refusal(of: try machine(nil), disks).contains("locale-gen"))
      let other = try machine("2.41", [Collation.versionParameter: "2.40"])
      #expect(await refusal(of: other, disks).contains("sorted by glibc 2.36"))
      #expect(other.writerObstacle(of: "orders") != nil && other.collationVersion(of: "orders") == "2.36")
      let failing = try machine("2.41", [Collation.versionParameter: "2.41", "test.key": "0"])
      #expect(await refusal(of: failing, disks).contains("could not be rebuilt"))
      #expect(await refusal(of: try machine("2.36"), disks).contains("has not finished"))

      writer = try await TestWriter(machine("2.41", [Collation.versionParameter: "2.41", "test.key": "-1"]), disks)
      #expect(try await writer.damages() == [])
      #expect(try await writer.rows("SELECT 1 FROM pg_collation WHERE collversion = '1.0'").isEmpty)
      #expect(try await writer.rows("SELECT 1 FROM pg_database WHERE datname = 'closed' AND datallowconn").isEmpty)
      #expect(try await writer.value("SHOW autovacuum") == .text("on"))
      await writer.stop()
      #expect(await refusal(of: try machine("2.36"), disks).contains("sorted by glibc 2.41"))
      await removeWhenUnmounted(directory)
    }
  }
}
