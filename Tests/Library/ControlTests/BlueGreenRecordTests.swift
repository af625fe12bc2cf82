import BorealisClusterDirectory
import BorealisService
import BorealisTestSupport
import Foundation
import Testing

@Suite struct BlueGreenRecordTests {
  @Test func theFirstFormatIsRead() throws {
    let path = repositoryURL("Tests/EndToEnd/Machines/Fixtures/blue-green-1.json")
    let text = try String(contentsOf: path, encoding: .utf8)
    let record: BlueGreen.Record = try StoredJSON.decode(text, at: path.path)
    #expect(record.production == "/srv/shop" && StoredJSON.encode(record) + "\n" == text)
  }
}
