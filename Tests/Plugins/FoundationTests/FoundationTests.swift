import Borealis
import BorealisFoundation
import Foundation
import Testing

@Suite struct FoundationTests {
  private struct Order: Decodable, Equatable {
    enum Status: String, Codable { case open, sent }
    var id: UUID
    var what: String
    var cents: Int32
    var weight: UInt16?
    var status: Status
    var at: Date
    var picture: Data?
  }

  @Test func rowsAreDecodedAndValuesComeBack() async throws {
    let cluster = try await Cluster.inMemory("orders", readers: 0)
    try await cluster.writer.execute(
      "CREATE TABLE orders (id TEXT PRIMARY KEY, what TEXT, cents INT, weight INT, status TEXT, at TEXT, picture BLOB)")
    let order = Order(
      id: UUID(), what: "tea'; DROP TABLE orders; --", cents: 250, weight: nil, status: .sent,
      at: Date(timeIntervalSince1970: 1_766_385_115.25), picture: Data([0, 255]))
    try await cluster.writer.execute(
      literal: """
        INSERT INTO orders (id, what, cents, status, at, picture)
        VALUES (\(order.id), \(order.what), \(order.cents), \("sent"), \(order.at), \(order.picture))
        """)
    #expect(try await cluster.writer.rows(as: Order.self, "SELECT * FROM orders WHERE id = $1", order.id) == [order])
    // SQLite's own functions read it, too.
    let second = try await cluster.writer.rows("SELECT unixepoch(at) FROM orders")
    #expect(try second[0].get(0) == 1_766_385_115)
    let row = try await cluster.writer.rows("SELECT 'lost' AS status, 70000 AS weight")[0]
    #expect(throws: SQLError.self) { try row.decode(Order.self) }
    #expect(throws: (any Error).self) { try row.decode([String].self) }
    await cluster.stop()
  }

  @Test(arguments: [
    ("1970-01-01", 0), ("2000-02-29 12:00", 951_825_600), ("2026-12-22 06:31:55.5+02", 1_797_913_915.5),
    ("2026-12-22T06:31:55-0330", 1_797_933_715), ("0001-01-01 00:00:00", -62_135_596_800),
    ("9999-12-31 23:59:59Z", 253_402_300_799),
  ])
  func datesAreReadAsEnginesWriteThem(text: String, seconds: Double) {
    #expect(Date(sqlValue: .text(text))?.timeIntervalSince1970 == seconds)
  }
  @Test(arguments: ["", "2026", "2026-13-01", "2026-02-29", "2026-01-01 24:00", "2026-01-01 10:00:00 CET", "infinity"])
  func whatIsNoDateIsRefused(text: String) { #expect(Date(sqlValue: .text(text)) == nil) }

  /// These texts are stored in databases.
  ///
  /// Foundation's own calendar gives other days before October 15, 1582.
  @Test(
    arguments: [
      (0, "1970-01-01 00:00:00.000000Z"), (-0.5, "1969-12-31 23:59:59.500000Z"),
      (951_825_600.25, "2000-02-29 12:00:00.250000Z"), (4_107_542_400, "2100-03-01 00:00:00.000000Z"),
      (-12_219_292_801, "1582-10-14 23:59:59.000000Z"), (-62_135_596_800, "0001-01-01 00:00:00.000000Z"),
      (-62_135_596_801, "0000-12-31 23:59:59.000000Z"), (-3e11, "-7537-05-18 18:40:00.000000Z"),
      (253_402_300_799, "9999-12-31 23:59:59.000000Z"), (1e12, "33658-09-27 01:46:40.000000Z"),
    ] as [(Double, String)])
  func datesKeepTheirStoredText(seconds: Double, text: String) {
    #expect(Date(timeIntervalSince1970: seconds).sqlValue == .text(text))
    #expect(Date(sqlValue: .text(text))?.timeIntervalSince1970 == seconds)
  }

  @Test func textsOfDatesCompareAsTheDates() {
    var generator = SystemRandomNumberGenerator()
    let dates = (0..<1000).map { _ in
      Date(timeIntervalSince1970: .random(in: -60_000_000_000...250_000_000_000, using: &generator))
    }
    for (a, b) in zip(dates, dates.dropFirst()) where abs(a.timeIntervalSince(b)) > 1 {
      #expect((a < b) == (a.sqlValue.description < b.sqlValue.description))
      #expect(abs(Date(sqlValue: a.sqlValue)!.timeIntervalSince(a)) < 0.001)
    }
  }
}
