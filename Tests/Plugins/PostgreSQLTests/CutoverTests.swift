import Testing

@testable import BorealisPostgreSQL

@Suite struct CutoverTests {
  private typealias Parameter = DatabaseParameters.Parameter

  private func names(_ source: DatabaseParameters, _ target: DatabaseParameters) -> [String] {
    source.differences(from: target).map(\.difference.name)
  }
  private func parameters(_ values: [String: Parameter], stored: [String: String] = [:]) -> DatabaseParameters {
    DatabaseParameters(effective: values, stored: stored)
  }

  @Test func parametersThatMeanTheSameDoNotDiffer() {
    let source: DatabaseParameters = parameters([
      "timezone": Parameter(value: "Etc/UTC"), "lc_time": Parameter(value: "en_US.UTF-8"),
      "search_path": Parameter(value: "\"app\",public"), "changed": Parameter(value: "1", origin: "default"),
      "removed": Parameter(value: "on", origin: "default"), "rds.force_ssl": Parameter(value: "on"),
      "shared_preload_libraries": Parameter(value: "rdsutils,$libdir/pg_cron.so", isLibraryList: true),
    ])
    let target: DatabaseParameters = parameters([
      "timezone": Parameter(value: "UTC"), "lc_time": Parameter(value: "en_US.utf8"),
      "search_path": Parameter(value: "app, public"), "changed": Parameter(value: "2", origin: "default"),
      "added": Parameter(value: "on"),
      "shared_preload_libraries": Parameter(value: "pgaudit, pg_cron", isLibraryList: true),
    ])
    #expect(names(source, target).isEmpty)
  }
  @Test func eitherServerCanMakeAParameterDiffer() {
    let plain: DatabaseParameters = parameters(["datestyle": Parameter(value: "ISO, MDY", origin: "default")])
    let german: DatabaseParameters = parameters(["datestyle": Parameter(value: "German, DMY")])
    #expect(names(german, plain) == ["the parameter datestyle"])
    #expect(names(plain, german) == ["the parameter datestyle"])
    #expect(names(german, parameters([:])) == ["the parameter datestyle"])
    #expect(names(parameters([:]), parameters([:], stored: ["app.key": "1"])) == ["the parameter app.key"])
  }
  @Test func theUsersOwnValueProvesNothingAboutOtherRoles() {
    let own: [String: Parameter] = ["datestyle": Parameter(value: "ISO, MDY", origin: "user")]
    #expect(names(parameters(own), parameters(own)) == ["the parameter datestyle"])
    let both: DatabaseParameters = parameters(own, stored: ["datestyle": "German"])
    #expect(names(both, both).isEmpty)
  }
  @Test func aLibraryThatIsLoadedLaterChangesNoParameter() {
    let earlier: DatabaseParameters = parameters(["timezone": Parameter(value: "UTC")])
    var later: DatabaseParameters = earlier
    later.effective["hnsw.ef_search"] = Parameter(value: "40")
    #expect(later.changes(since: earlier).isEmpty)
    later.effective["timezone"] = Parameter(value: "Asia/Tokyo")
    later.stored["app.key"] = "1"
    #expect(later.changes(since: earlier) == ["the parameter timezone", "the parameter app.key"])
  }

  @Test func aDifferenceShowsOnlyWhatDiffers() {
    func text(_ own: String, _ other: String, _ form: Inventory.Form = .shown) -> String {
      ObjectDifference(name: "it", kind: .values(own, other, form)).description(source: "old", target: "new")
    }
    #expect(text("on", "") == "it differs (old: on; new: none)")
    #expect(text("a\nb", "a") == "it differs (only old: b)")
    #expect(text("a\nb", "b\na") == "it differs (old: a, b; new: b, a)")
    #expect(text("secret", "other", .hidden) == "it differs")
  }
  @Test func acceptingAnObjectAcceptsNoneOfItsProperties() {
    func inventory(_ owner: String) -> Inventory {
      Inventory(objects: ["the type t": ["owner": Inventory.Value(text: owner, form: .shown)]])
    }
    let found: [(name: String, text: String)] = inventory("a").differences(from: inventory("b")).map { ($0.name, "x") }
    let refusal: [String] = AcceptedDifferences(names: ["the type t"]).refusal(of: found, remedy: "accept each")
    #expect(refusal == ["x", "accept each by its name, as in --accept 'the owner of the type t'"])
    #expect(AcceptedDifferences(names: ["the owner of the type t"]).refusal(of: found, remedy: "").isEmpty)
  }

  @Test func aDumpIsDividedWithoutRegardToNames() {
    var contents: DumpContents = DumpContents([
      ";     dbname: shop", "5; 2615 16400 SCHEMA - sales app", "6; 2615 16401 SCHEMA - old app",
      "7; 0 0 ACL - SCHEMA \"old\" app", ";\tdepends on: 6", "8; 0 0 COMMENT - SCHEMA \"old\" app", ";\tdepends on: 6",
      "9; 0 0 COMMENT - SCHEMA \"public\" postgres", ";\tdepends on: 4",
      "10; 1259 16402 TABLE old ACL - SCHEMA x app", ";\tdepends on: 6",
      "11; 0 0 COMMENT - EVENT TRIGGER \"audit\" postgres",
      ";\tdepends on: 12", "12; 3466 16404 EVENT TRIGGER - audit postgres", ";\tdepends on: 5 13",
      "13; 1255 16403 FUNCTION sales audit() postgres",
    ])
    contents.omit([DumpContents.Address(catalog: 1255, object: 16403)])
    contents.keepExisting(schemas: [16401], hasPublic: true)
    #expect(contents.list(ofSchemas: true) == "5;\n7;\n")
    #expect(contents.list(ofSchemas: false) == "10;\n")
  }
}
