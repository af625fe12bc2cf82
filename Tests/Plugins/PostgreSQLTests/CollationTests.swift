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

    private func decide(_ recorded: String, requested: String?, isWriter: Bool, isPostponed: Bool = false)
      -> Collation.Decision
    {
      let record = CollationRecord(version: recorded, isPostponed: isPostponed)
      return Collation.decide(record, installed: "2.41", requested: requested, isWriter: isWriter)
    }
    private func problems(of writer: TestWriter) -> IndexProblems? {
      writer.instance.attachment()?.database.server.indexProblems.withLock { $0 }
    }

    @Test func aReaderNeverRebuildsOrFollowsARebuildForAnotherVersion() {
      for (recorded, requested) in [("2.36", nil), ("2.36", "2.41"), ("2.41", "2.42"), (Collation.incomplete, "2.41")] {
        let decision = decide(recorded, requested: requested, isWriter: false)
        #expect(decision != .serve && decision != .rebuild("2.41"))
      }
      #expect(decide("2.41", requested: "2.41", isWriter: false) == .serve)
      #expect(decide("2.41", requested: "2.42", isWriter: true) == .serve)
    }

    @Test func aPostponedRebuildIsDueWithoutTheParameter() {
      #expect(decide("2.41", requested: nil, isWriter: true, isPostponed: true) == .rebuild("2.41"))
      #expect(decide("2.41", requested: nil, isWriter: false, isPostponed: true) == .serve)
      #expect(decide("2.36", requested: nil, isWriter: true, isPostponed: true) != .serve)
    }

    @Test func theRecordKeepsItsFormats() throws {
      let files = try VolumeFileSystem.format(on: InMemoryPageSpace())
      let fixtures = [
        "1 en_US.UTF-8 glibc 2.36\n": CollationRecord(version: "2.36"),
        "2 en_US.UTF-8 glibc 2.41\npostponed true\ninvalid 5 16384\nrestricted 5\ncrashes\n":
          CollationRecord(version: "2.41", isPostponed: true, invalid: [5, 16384], restricted: [5]),
        "2 en_US.UTF-8 glibc incomplete\npostponed false\ninvalid\nrestricted\ncrashes 5/16400\n":
          CollationRecord(version: Collation.incomplete, crashes: ["5/16400"]),
      ]
      for (text, record) in fixtures {
        try CollationRecord.write(record, to: files)
        #expect(try files.read(files.file(at: "/collation"), at: 0, count: 999) == Array(text.utf8))
        #expect(try CollationRecord.read(from: files) == record)
        #expect(CollationRecord(text: String(text.dropLast())) == nil && CollationRecord(text: text + "more\n") == nil)
      }
      #expect(CollationRecord(text: "1 en_US.UTF-8 glibc incomplete\n") == CollationRecord(version: "incomplete"))
      _ = try files.write(files.file(at: "/collation"), at: 0, Array("3".utf8))
      #expect(throws: ServerError.self) { try CollationRecord.read(from: files) }
      try CollationRecord.write(nil, to: files)
      #expect(try CollationRecord.read(from: files) == nil)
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

      // A cluster without a master user admits its superuser, and the rebuild leaves the other index valid.
      writer = try await TestWriter(machine("2.40", [Collation.versionParameter: "2.40", "test.key": "0"]), disks)
      let invalid = "SELECT string_agg(indexrelid::regclass::text, ',') FROM pg_index WHERE NOT indisvalid"
      #expect(try await writer.value(invalid) == .text("t_key_idx"))
      try await eventually("the status names the index") { [writer] in
        problems(of: writer)?.restrictions.first?.contains("public.t_key_idx") == true
      }
      await writer.terminate()
      #expect(await refusal(of: try machine("2.36"), disks).contains("sorted by glibc 2.40"))

      writer = try await TestWriter(machine("2.41", [Collation.versionParameter: "2.41", "test.key": "-1"]), disks)
      #expect(try await writer.value(invalid) == .null && problems(of: writer) == IndexProblems())
      #expect(try await writer.damages() == [])
      #expect(try await writer.rows("SELECT 1 FROM pg_collation WHERE collversion = '1.0'").isEmpty)
      #expect(try await writer.rows("SELECT 1 FROM pg_database WHERE datname = 'closed' AND datallowconn").isEmpty)
      #expect(try await writer.value("SHOW autovacuum") == .text("on"))
      await writer.stop()
      #expect(await refusal(of: try machine("2.36"), disks).contains("sorted by glibc 2.41"))
      await removeWhenUnmounted(directory)
    }

    @Test func aRebuildUsesTheSearchPathWithoutTheCodeOfOtherRoles() async throws {
      let disks = TestDisks()
      var writer = try await TestWriter(machine("2.36"), disks)
      // Neither this setting nor the lack of PL/pgSQL may keep the rebuild from running.
      try await writer.execute("ALTER SYSTEM SET max_worker_processes = 12")
      try await writer.execute(
        """
        CREATE ROLE other; CREATE SCHEMA theirs AUTHORIZATION other; CREATE SCHEMA "Own, ""quoted\"\"";
        ALTER DATABASE postgres SET search_path = theirs, "Own, ""quoted\"\"", public;
        ALTER DATABASE postgres SET TimeZone = 'Asia/Tokyo'; SET TimeZone = 'Asia/Tokyo';
        SET search_path = "Own, ""quoted\"\"";
        CREATE FUNCTION helper(text) RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT $1 || current_setting('TimeZone') $$;
        CREATE FUNCTION public.fold(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT helper($1)';
        CREATE TABLE public.t (name text); CREATE INDEX folded ON public.t (public.fold(name));
        DO $$ BEGIN IF current_setting('server_version_num')::int >= 170000 THEN
          ALTER FUNCTION public.fold SET search_path FROM CURRENT; END IF; END $$;
        INSERT INTO public.t VALUES ('a');
        CREATE FUNCTION theirs.helper(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT (1 / 0)::text';
        ALTER FUNCTION theirs.helper OWNER TO other; DROP EXTENSION plpgsql
        """)
      await writer.stop()

      writer = try await TestWriter(machine("2.41", [Collation.versionParameter: "2.41"]), disks)
      #expect(try await writer.rows("SELECT 1 FROM pg_index WHERE NOT indisvalid").isEmpty)
      try await writer.execute("DROP FUNCTION theirs.helper; CREATE EXTENSION amcheck SCHEMA public")
      // Recent versions of amcheck ignore the session's search path.
      try await writer.execute("ALTER FUNCTION public.fold SET search_path FROM CURRENT")
      try await writer.execute("SELECT public.bt_index_check('public.folded', true)")
      await writer.stop()
      await removeWhenUnmounted(directory)
    }
  }
}
