import BorealisClusterModel
import BorealisFileSystem
import Testing

@testable import BorealisPostgreSQL

extension StandbyTests {
  /// What a standby cluster adopts from its source, and what it lists.
  @Suite struct Differences {
    private typealias Parameter = SourceSettings.Parameter
    private static let preloads: Parameter = Parameter(
      name: "shared_preload_libraries", value: "", standard: "", context: "postmaster")

    private func entries(_ parameters: [Parameter], user: [String: String] = [:])
      -> [ParameterDifferences.Entry]
    {
      let source: SourceSettings = SourceSettings(parameters: parameters)
      let adopted: [String: String] = AdoptedParameters(source).values
      let presets: [String: String] = ["autovacuum_naptime": "15s", "wal_level": "replica"]
      return ParameterDifferences(source, presets: presets, adopted: adopted, user: user).entries
    }

    // MARK: The record

    @Test func theFirstFormatIsRead() throws {
      let text: String = """
        1
        database\t5
        stale
        parameter\twork_mem\t8MB\t4096\tkB\tuser\tinteger
        machine\tshared_buffers
        slot\tother
        order\tC.UTF-8\tUTF8\tab12\t

        """
      let expected: SourceSettings = SourceSettings(
        parameters: [Parameter(name: "work_mem", value: "8MB", standard: "4096", unit: "kB", type: "integer")],
        machineNames: ["shared_buffers"], slots: ["other"], database: "5",
        orders: [SortOrder(locale: "C.UTF-8", encoding: "UTF8", digest: "ab12")], isStale: true)
      let files: VolumeFileSystem = try VolumeFileSystem.format(on: InMemoryPageSpace())
      #expect(try SourceSettings.read(from: files) == nil)
      try files.replaceRootFile("source-settings", with: text, through: "next")
      #expect(try SourceSettings.read(from: files) == expected)
      #expect(expected.text == text)
      #expect(throws: (any Error).self) { try SourceSettings(text: "2\n") }
    }
    @Test func onlyServerWideValuesAndNoSecretsAreRecorded() throws {
      let file: String = "configuration file"
      let settings: SourceSettings = SourceSettings(
        described: [
          ["work_mem", "9216", "4096", "kB", "user", "integer", "user"],
          ["search_path", "pg_catalog", "public", "", "user", "string", "session"],
          ["archive_command", "upload hunter2", "", "", "sighup", "string", file],
          ["app.jwt_secret", "hunter2", "", "", "", "string", file],
          ["of_role.level", "3", "0", "", "user", "integer", "user"],
        ], serverWide: ["work_mem": "4MB", "search_path": "app,\n\tpublic", "archive_command": "upload hunter2"])
      #expect(settings.parameters.map(\.name) == ["app.jwt_secret", "search_path", "work_mem"])
      #expect(AdoptedParameters(settings).values == ["search_path": "app,  public"])
      #expect(settings.machineNames == ["archive_command"])
      #expect(!settings.text.contains("hunter2"))
      #expect(try SourceSettings(text: settings.text) == settings)
    }

    // MARK: Adoption

    @Test(arguments: [
      ("datestyle", true), ("search_path", true), ("work_mem", true), ("statement_timeout", true),
      ("lc_monetary", true), ("of_a_later_version", true), ("synchronous_commit", false), ("commit_siblings", false),
      ("default_transaction_read_only", false), ("password_encryption", false), ("local_preload_libraries", false),
      ("default_tablespace", false), ("temp_tablespaces", false), ("effective_cache_size", false),
      ("application_name", false), ("tcp_keepalives_idle", false), ("extension.program", false),
    ])
    func whatAnOrdinaryUserMaySetIsAdopted(name: String, isAdopted: Bool) {
      for context in ["user", "superuser", "sighup", "postmaster"] {
        let parameter: Parameter = Parameter(name: name, value: "7", standard: "2", context: context)
        let values: [String: String] = AdoptedParameters(SourceSettings(parameters: [parameter])).values
        #expect(values == (isAdopted && context == "user" ? [name: "7"] : [:]))
      }
    }
    @Test func aDefaultOfTheSourceIsAdoptedOnlyIfItChangesResults() {
      let source: SourceSettings = SourceSettings(parameters: [
        Parameter(name: "default_text_search_config", value: "pg_catalog.simple", standard: "pg_catalog.simple"),
        Parameter(name: "maintenance_work_mem", value: "64MB", standard: "65536", unit: "kB"),
        Parameter(name: "temp_buffers", value: "8MB", standard: "1024", unit: "8kB"),
      ])
      #expect(AdoptedParameters(source).values == ["default_text_search_config": "pg_catalog.simple"])
    }
    @Test func theUsersValuesWinOverAdoptedOnes() throws {
      var settings: ServerSettings = ServerSettings(version: 15, capacity: InstanceClass.localSmall.capacity)
      settings.adoptedLimits = ["max_prepared_transactions": 5, "max_connections": 900, "max_wal_senders": 10]
      let file: SettingsFile = SettingsFile(
        parameters: try ServerParameter.table(settings, user: ["work_mem": "1MB", "max_connections": "50"]),
        adopted: ["work_mem": "8MB", "timezone": "Europe/Berlin"])
      let names: [String] = ["work_mem", "timezone", "max_prepared_transactions", "max_connections", "max_wal_senders"]
      let values: [[String]] = names.map { name in file.all.filter { $0.name == name }.map(\.value) }
      #expect(values == [["1MB"], ["Europe/Berlin"], ["5"], ["50"], ["32"]])
    }
    @Test(arguments: PostgreSQLInstallation.versions)
    func aServerHasRoomForAllReplicationOrigins(version: Int) {
      var needs: DataRequirements = DataRequirements()
      needs.origins = 40
      let own: [ServerParameter] = ServerParameter.table(
        ServerSettings(version: version, capacity: InstanceClass.localSmall.capacity))
      let raised: [ServerParameter] = needs.raise(own).filter { !own.contains($0) }
      let name: String = version >= 18 ? "max_active_replication_origins" : "max_replication_slots"
      #expect(raised.map { [$0.name, $0.value] } == [[name, "40"]])
      let source: SourceSettings = SourceSettings(parameters: [Parameter(name: name, value: "5000", standard: "10")])
      #expect(AdoptedParameters(source).originsForReplay(version: version) == (name, 5000))
    }

    // MARK: The list

    @Test func whatIsNotAdoptedIsListedUntilTheUserSetsIt() {
      let parameters: [Parameter] = [
        Parameter(name: "autovacuum_naptime", value: "1min", standard: "60", unit: "s", context: "sighup"),
        Parameter(name: "datestyle", value: "ISO, DMY", standard: "ISO, MDY"),
        Parameter(name: "log_min_duration_statement", value: "2s", standard: "-1", unit: "ms", context: "superuser"),
        Parameter(name: "max_connections", value: "300", standard: "100", context: "postmaster"),
        Parameter(name: "shared_preload_libraries", value: "a, b", standard: "", context: "postmaster"),
        Parameter(name: "track_commit_timestamp", value: "on", standard: "off", context: "postmaster"),
      ]
      let listed: [String] = ["log_min_duration_statement", "shared_preload_libraries", "track_commit_timestamp"]
      #expect(entries(parameters).map(\.name) == listed)
      let user: [String: String] = Dictionary(uniqueKeysWithValues: zip(listed, ["2000", "a,b", "true"]))
      #expect(entries(parameters, user: user).isEmpty)
      let lower: [String: String] = user.merging(["datestyle": "German", "max_connections": "50"]) { $1 }
      #expect(entries(parameters, user: lower).map(\.ours) == ["German", "50"])
    }
    @Test func theCommandSetsOnlyWhatCanBeAdopted() {
      let source: SourceSettings = SourceSettings(parameters: [
        Parameter(name: "app.key", value: Parameter.withheld, standard: "", context: ""),
        Parameter(name: "app.name", value: "it's", standard: "", context: ""),
        Parameter(name: "default_transaction_read_only", value: "on", standard: "off"),
        Parameter(name: "lc_time", value: "xx_XX", standard: "C"), Self.preloads,
        Parameter(name: "wal_level", value: "logical", standard: "replica", context: "postmaster"),
      ])
      let notes: [String] = ParameterDifferences(source, presets: [:], adopted: [:], user: [:]).notes(directory: "d")
      #expect(notes.count == 6)
      #expect(notes.last?.hasSuffix(#"borealis parameters d set 'app.name=it'\''s' wal_level=logical"#) == true)
    }
    @Test func whatCouldNotBeComparedIsListed() {
      func notes(_ source: SourceSettings) -> String {
        ParameterDifferences(source, presets: [:], adopted: [:], user: [:]).notes(directory: "d").joined()
      }
      let loaded: Parameter = Parameter(name: "cron.use_background_workers", value: "off", standard: "off")
      #expect(notes(SourceSettings(parameters: [loaded, Self.preloads])).isEmpty)
      #expect(notes(SourceSettings(parameters: [loaded])).contains("pg_read_all_settings"))
      #expect(notes(SourceSettings(parameters: [loaded])).contains("cron.*"))
      #expect(notes(SourceSettings(parameters: [Self.preloads], isStale: true)).contains("may have changed"))
    }

    // MARK: Files and passwords

    @Test func theFilesOfDictionariesAndRolesAreFound() {
      let options: String = "dictfile = 'de', afffile = 'de', stopwords = 'german', language = 'german'"
      #expect(CatalogNeeds.files(ofTemplate: "ispell", options: options) == ["de.dict", "de.affix", "german.stop"])
      #expect(CatalogNeeds.files(ofTemplate: "thesaurus", options: "dictfile = 'own'") == ["own.ths"])
      let list: String = #"guard, "$libdir/other""#
      #expect(CatalogNeeds.libraries(in: list, of: "session_preload_libraries") == ["guard", "$libdir/other"])
      #expect(CatalogNeeds.libraries(in: list, of: "local_preload_libraries") == ["plugins/guard", "$libdir/other"])
      #expect(CatalogNeeds.libraries(in: #""""#, of: "session_preload_libraries").isEmpty)
    }
    @Test func noPromotionSurprisesAClient() {
      func refusal(_ password: PromotionReview.Password, _ differences: [String] = [], accepts: Bool) -> String? {
        PromotionReview(superuser: "postgres", password: password, differences: differences)
          .refusal(acceptsDifferences: accepts)
      }
      #expect(refusal(.unset, accepts: false) == nil)
      #expect(refusal(.same, accepts: false) == nil)
      #expect(refusal(.missing, accepts: true)?.contains("--password-file") == true)
      #expect(refusal(.different, accepts: false)?.contains("does not match") == true)
      #expect(refusal(.same, ["One."], accepts: false)?.contains("--accept-differences:\n  - One.") == true)
      #expect(refusal(.different, ["One."], accepts: true) == nil)
    }
  }
}
