import BorealisConformance
import BorealisCore
import BorealisEncryption
import BorealisStorageBackend
import BorealisTestSupport
import Testing

private final class EncryptedPlace: StorageBackendPlace {
  private let base: any StorageBackendPlace
  private let directory: TemporaryDirectory
  private let key: FileKey
  var abilities: [StorageBackendConformance.Ability] { base.abilities }
  let sizeUnit: UInt64 = 16

  init(_ base: any StorageBackendPlace) throws {
    (self.base, directory) = (base, try TemporaryDirectory())
    key = try FileKey.create(at: directory.path + "/key")
  }
  func open() throws(StorageBackendError) -> any StorageBackend { try EncryptedStorageBackend(base.open(), key: key) }
  func losePower(seed: UInt64) throws -> any StorageBackend {
    try EncryptedStorageBackend(base.losePower(seed: seed), key: key)
  }
  func setFull(_ isFull: Bool) throws { try base.setFull(isFull) }
  func setSyncsFail(_ fail: Bool, of file: StorageFile) throws { try base.setSyncsFail(fail, of: file) }
  func destroy() { base.destroy() }
}

@Suite struct EncryptedStorageBackendTests {
  @Test(arguments: StorageBackendConformance.checks)
  func conformsUnderFaults(check: StorageBackendConformance.Check) throws {
    #expect(try check.run { try EncryptedPlace(faultyMemoryPlace()) } == .passed)
  }

  /// Files add the fast path.
  @Test(arguments: StorageBackendConformance.checks.filter(\.needs.isEmpty))
  func conformsOnFiles(check: StorageBackendConformance.Check) throws {
    #expect(try check.run { try EncryptedPlace(FilePlace(onOwnFileSystem: false)) } == .passed)
  }

  @Test(arguments: [StorageFile.journalA, .journalB])
  func oneCopyOfTheDataKeyIsEnough(damaged: StorageFile) throws {
    let memory = MemoryPlace()
    let place = try EncryptedPlace(memory)
    var backend = try place.open()
    try backend.perform(.write(.pages, at: 64, [UInt8](repeating: 7, count: 64)))
    // The second round works only if the first one has repaired its copy.
    for file in [damaged, damaged == .journalA ? .journalB : .journalA] {
      try memory.backend.perform(.write(file, at: 20, [1, 2, 3]))
      backend.close()
      backend = try place.open()
      var bytes = [UInt8](repeating: 0, count: 64)
      try bytes.withUnsafeMutableBytes { try backend.read(.pages, at: 64, into: $0) }
      #expect(bytes.allSatisfy { $0 == 7 })
    }
  }

  @Test func aScrubRewritesBothCopiesOfTheDataKey() throws {
    let memory = MemoryPlace()
    let place = try EncryptedPlace(memory)
    let backend = try #require(try place.open() as? EncryptedStorageBackend)
    try backend.perform(.write(.journalA, at: 64, [UInt8](repeating: 7, count: 64)))
    #expect(try backend.repairOwnData() == 0)
    for file in [StorageFile.journalA, .journalB] { try memory.backend.perform(.write(file, at: 20, [1, 2, 3])) }
    #expect(try backend.repairOwnData() == 2)
    backend.close()
    #expect(try place.open().uncached.bytes(.journalA, at: 64, count: 64) == [UInt8](repeating: 7, count: 64))
  }

  @Test func storageWithOtherDataIsNotTakenForEmpty() throws {
    let memory = MemoryPlace()
    let plain = try memory.open()
    try plain.perform(.write(.journalA, at: 0, [1, 2, 3]))
    plain.close()
    #expect(#expect(throws: StorageBackendError.self) { try EncryptedPlace(memory).open() }?.code == .cannotOpen)
    #expect(try memory.open().size(of: .journalA).value == 3)
  }
}
