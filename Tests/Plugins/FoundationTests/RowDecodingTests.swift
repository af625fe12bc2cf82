import Borealis
import BorealisFoundation
import Foundation
import Testing

@Suite struct RowDecodingTests {
  private struct Item: Decodable, Equatable {
    var deletedAt: String?
    var total: UInt16
    var mean: Double
    var price: Decimal
    var link: URL?
    var tags: [String]?
  }

  @Test func theRowsOfAllEnginesDecodeAlike() throws {
    let columns = ["deletedAt", "total", "mean", "price", "link", "tags"]
    let sqlite = SQLRow(columns: columns, values: ["now", 3, 1.5, 19.99, "file:///a", #"["b"]"#])
    let server = SQLRow(
      columns: columns.map { $0.lowercased() }, values: ["now", "3", "1.5000", "19.99", "file:///a", #"["b"]"#])
    let price = try #require(Decimal(string: "19.99"))
    let item = Item(deletedAt: "now", total: 3, mean: 1.5, price: price, link: URL(string: "file:///a"), tags: ["b"])
    for row in [sqlite, server] { #expect(try row.decode(Item.self) == item) }
    #expect(try SQLRow(columns: ["a"], values: [price.sqlValue]).decode(Decimal.self) == price)
    #expect(SQLRow(columns: ["a", "A"], values: [1, 2])["A"] == .integer(2))
  }
  @Test func valuesThatDoNotFitAreRefused() {
    for text in ["", "-", ".", "1.5", "007", "1e3", "9223372036854775808"] {
      #expect(Int(sqlValue: .text(text)) == nil)
    }
    let values: [SQLValue] = ["1 apple", 1e308, .real(.nan), .text(String(repeating: "9", count: 400))]
    for value in values { #expect(Decimal(sqlValue: value) == nil) }
  }
  @Test func distantDatesCanBeRead() {
    for date in [Date.distantPast, Date(timeIntervalSince1970: 1e12), Date(timeIntervalSince1970: -6.3e10)] {
      #expect(Date(sqlValue: date.sqlValue) == date)
    }
    #expect(Date(sqlValue: "0001-12-30 00:53:28+00:53:28 BC") == Date(sqlValue: "0000-12-30"))
  }
  @Test func interpolationsAreBoundEverywhere() async throws {
    let cluster = try await Cluster.inMemory("orders", readers: 0)
    let (text, connection) = ("'; --", try await cluster.writer.connect())
    let results = [
      try await cluster.writer.rows(as: String.self, literal: "SELECT \(text)"),
      try await connection.rows(as: String.self, literal: "SELECT \(text)"),
      try await connection.transaction { try $0.rows(as: String.self, literal: "SELECT \(text)") },
    ]
    for result in results { #expect(result == [text]) }
    connection.close()
    await cluster.stop()
  }
}
