import Borealis
import BorealisConformance
import BorealisEncryption
import Testing

@Suite(.serialized) struct EncryptedSinkTests {
  private let base = InMemoryBackupSink(capacity: 1 << 30)
  private let bytes = (0..<40_000).map { UInt8(truncatingIfNeeded: $0 / 7) }

  @Test(arguments: BackupSinkConformance.checks)
  func conforms(check: BackupSinkConformance.Check) async throws {
    let key = try TestKey()
    try await check.run { [base] in EncryptedBackupSink(base, key: key) }
  }

  private func code(reading name: String, _ range: Range<Int>? = nil, with key: TestKey) async -> BackupSinkError.Code?
  {
    await #expect(throws: BackupSinkError.self) { try await EncryptedBackupSink(base, key: key).read(name, range) }?
      .code
  }

  @Test func changedObjectsAreDamagedAndOtherKeysAreDenied() async throws {
    let (key, segment) = (try TestKey(), 16_384 + 17)
    try await EncryptedBackupSink(base, key: key).write("object", bytes)
    #expect(await code(reading: "object", with: try TestKey()) == .denied)
    let stored = try await base.read("object", nil)
    try await base.write("renamed", stored)
    #expect(await code(reading: "renamed", with: key) == .damaged)
    var flipped = stored
    flipped[100] ^= 1
    let swapped = Array(stored[segment..<2 * segment] + stored[..<segment] + stored[(2 * segment)...])
    for changed in [flipped, swapped, Array(stored[..<segment]), Array(stored[..<100])] {
      try await base.delete("object")
      try await base.write("object", changed)
      #expect(await code(reading: "object", with: key) == .damaged)
      #expect(await code(reading: "object", 0..<10, with: key) == .damaged)
    }
  }

  @Test func aDeletedDataKeyIsStoredAgainAndARotationNeedsOnlyTheNewKey() async throws {
    let (old, new) = (try TestKey(), try TestKey())
    let keyring = Keyring(key: old)
    let sink = keyring.wrap(base)
    try await sink.write("object", bytes)
    for object in try await base.listAll(EncryptedFormat.keyFolder) { try await base.delete(object.name) }
    #expect(try await !Keyring(key: old).wrap(base).maintainKey())
    #expect(try await sink.maintainKey())
    try keyring.rotate(to: new)
    try await sink.rewrapKeys()
    #expect(
      try await EncryptedBackupSink(base, key: new).read("object", 16_000..<33_000) == Array(bytes[16_000..<33_000]))
    #expect(await code(reading: "object", with: old) == .denied)
  }
}
