#if MySQL
  import BorealisDatabaseServer
  import Foundation
  import Testing

  @testable import BorealisMySQL

  @Suite("The record of a database")
  struct DatabaseRecordTests {
    /// Returns the fixture of format 1, which must never be edited because existing volumes contain this format.
    private func fixture() throws -> String {
      let url = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Fixtures/database-record-1.txt")
      return try String(contentsOf: url, encoding: .utf8)
    }
    private func refusal(_ text: String) -> ServerError.Code? {
      do throws(ServerError) { _ = try DatabaseRecord(text) } catch { return error.code }
      return nil
    }

    @Test func format1IsReadAndWritten() throws {
      var expected = DatabaseRecord(series: "8.4")
      (expected.serverID, expected.setup) = (4_000_000_001, 1)
      (expected.volume, expected.generation) = (18_000_000_000_000_000_002, 17_000_000_000_000_000_003)
      let text = try fixture()
      #expect(try DatabaseRecord(text) == expected)
      #expect(expected.text == text)
      #expect(try DatabaseRecord(text + "later-field 1\n") == expected)
    }

    @Test func aDamagedOrNewerRecordIsRefused() throws {
      let text = try fixture()
      let lines = text.split(separator: "\n")
      for missing in lines {
        #expect(refusal(lines.filter { $0 != missing }.joined(separator: "\n")) == .unusableData, "\(missing)")
      }
      #expect(refusal("") == .unusableData)
      #expect(refusal(text.replacingOccurrences(of: "borealis-mysql 1", with: "borealis-mysql 2")) == .unusableData)
      #expect(refusal(text.replacingOccurrences(of: "4000000001", with: "5000000001")) == .unusableData)
    }

    @Test func anotherVolumeOrGenerationIsAFork() {
      var record = DatabaseRecord(series: "8.4")
      #expect(record.isForked(volume: 5, generation: nil))
      record.volume = 5
      #expect(!record.isForked(volume: 5, generation: nil))
      #expect(record.isForked(volume: 5, generation: 9))
      record.generation = 9
      #expect(!record.isForked(volume: 5, generation: 9))
      #expect(record.isForked(volume: 5, generation: 10))
      #expect(record.isForked(volume: 6, generation: 9))
      // A volume has no generation after it has copied all inherited pages.
      #expect(!record.isForked(volume: 5, generation: nil))
      #expect(record.isForked(volume: 6, generation: nil))
    }
  }
#endif
