import BorealisClusterModel
import BorealisCore
import Testing

@testable import BorealisPostgreSQL

/// The decisions about page images and data checksums, without any server.
@Suite struct PageSafetyTests {
  @Test func onlyAWALSenderCanAnnounceABaseBackup() {
    let message: String = "LOG:  received replication command: BASE_BACKUP ( LABEL 'pg_basebackup base backup')"
    #expect(PageImages.isBaseBackup("2027-01-10 08:15:10.337 UTC [19333] walsender " + message))
    #expect(!PageImages.isBaseBackup("2027-01-10 08:15:10.337 UTC [1] client backend ERROR:  ] walsender " + message))
    #expect(!PageImages.isBaseBackup("\t[19333] walsender " + message))
  }

  @Test(arguments: [([:], "on"), (["full_page_writes": "off"], "off")] as [([String: String], String)])
  func pageImagesReplaceOnlyTheDefault(user: [String: String], expected: String) throws {
    let settings: ServerSettings = ServerSettings(version: 15, capacity: InstanceClass.localSmall.capacity)
    let file: SettingsFile = SettingsFile(
      parameters: try ServerParameter.table(settings, user: user), logsPageImages: true)
    #expect(file.all.filter { $0.name == "full_page_writes" }.map(\.value) == [expected])
  }

  @Test(arguments: [288, 292]) func aReadersControlFileLosesItsChecksumsAndStaysValid(length: Int) throws {
    func control(checksums: UInt8) -> [UInt8] {
      let fields: [UInt8] = (0..<length).map { $0 == 252 ? checksums : (253..<256).contains($0) ? 0 : UInt8($0 % 251) }
      return fields + withUnsafeBytes(of: CRC32C.checksum(fields)) { Array($0) }
    }
    let padding: [UInt8] = Array(repeating: 0, count: ControlFile.bytesMax - length - 4)
    #expect(ControlFile.withoutChecksums(control(checksums: 1) + padding) == control(checksums: 0))
    #expect(ControlFile.withoutChecksums(control(checksums: 0) + padding) == nil)
    #expect(ControlFile.withoutChecksums([7] + control(checksums: 1).dropFirst() + padding) == nil)
  }
}
