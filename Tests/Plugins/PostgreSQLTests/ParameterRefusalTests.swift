import BorealisPostgreSQL
import Testing

@Suite struct ParameterRefusalTests {
  @Test func oneErrorNamesAllRefusedParameters() {
    let given = ["data_directory": "/srv", "fsync": "off", "port": "1", "work_mem": "1MB"]
    let error = #expect(throws: ServerError.self) {
      try ServerError.checkEach(given, PostgreSQLInstallation.check(parameter:_:))
    }
    #expect(given.keys.filter { error?.description.contains($0 + ": ") != true } == ["work_mem"])
  }
}
