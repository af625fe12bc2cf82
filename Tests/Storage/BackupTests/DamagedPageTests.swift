import Borealis
import BorealisArchive
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisBackup

/// A page that is damaged on the only copy of a volume.
@Suite struct DamagedPageTests {
  private static func page(_ index: UInt64) -> PageID { PageID(object: ObjectID(1), index: index) }

  /// Writes page 0, and then enough other pages to evict it from the cache and to seal its chunk of the log.
  private static func write(_ image: [UInt8], to volume: Volume) async throws {
    try await onThread(throwing: { () throws in
      for index in UInt64(0)..<200 {
        let bytes = index == 0 ? image : randomPage()
        try volume.waitUntilDurable(try volume.write { $0.write(page(index), at: 0, bytes) })
      }
    })
  }
  private static func randomPage() -> [UInt8] {
    (0..<1024).flatMap { _ in withUnsafeBytes(of: UInt64.random(in: 0 ... .max)) { Array($0) } }
  }
  /// Overwrites a part of every copy of `image` on a disk.
  private static func damage(_ image: [UInt8], on disk: InMemoryStorageBackend) throws {
    let marker = image[4000..<4008].withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }
    for file in [StorageFile.log, .pages] {
      var bytes = [UInt8](repeating: 0, count: Int(try disk.size(of: file).value))
      try bytes.withUnsafeMutableBytes { raw in
        guard raw.count > 8 else { return }
        try disk.read(file, at: 0, into: raw)
        for at in 0..<raw.count - 8 where raw.loadUnaligned(fromByteOffset: at, as: UInt64.self) == marker {
          try disk.perform(.write(file, at: UInt64(at), [~raw[at]]))
        }
      }
    }
  }
  private static func damageCoalesced(_ image: [UInt8], on disk: InMemoryStorageBackend, of fleet: StorageFleet)
    async throws
  {
    try await eventually("the page is coalesced", seconds: 120) {
      fleet.host(fleet.topology[0].node)?.statistics.uncoalescedBytes ?? .max <= 512 << 10
    }
    try await onThread(throwing: { () throws in try Self.damage(image, on: disk) })
  }
  private static func create(on disk: InMemoryStorageBackend) async throws -> (StorageFleet, Volume) {
    try await onThread(throwing: { () throws -> (StorageFleet, Volume) in
      var options = VolumeOptions()
      (options.policy, options.cacheBytes) = (SingleCopyPolicy(), .kibibytes(256))
      let fleet = try StorageFleet(
        volume: VolumeID(1), topology: StorageFleet.topology(for: options.policy, spares: 0),
        metadataStore: InMemoryMetadataStore(), configuration: StorageNodeConfiguration(chunkSize: 512 << 10)
      ) { _ in disk }
      return (fleet, try Volume.create(on: fleet, options: options))
    })
  }
  private static func reopen(_ fleet: StorageFleet, backup place: BackupDestination) async throws -> Volume {
    try await onThread(throwing: { () throws -> Volume in
      var (access, options) = (fleet.access, VolumeOptions())
      options.policy = SingleCopyPolicy()
      access.findOrigins(in: KnownPlaces([place]), own: place)
      return try Volume.open(on: access, options: options)
    })
  }
  /// Runs an archiver until everything is restorable, and returns its messages.
  @discardableResult private static func backUp(_ volume: Volume, to place: BackupDestination) async throws -> [String]
  {
    let settings = ArchiverSettings(
      place: place, places: KnownPlaces([place]), cluster: "pages", engine: "none", window: .days(1),
      interval: .milliseconds(10))
    let messages = Guarded<[String]>([])
    let archiver = LogArchiverHost(
      volume, settings, onEvent: { _ in }, onNotice: { notice in messages.withLock { $0.append(notice.message) } })
    await archiver.start()
    _ = try await archiver.flush()
    await archiver.stop(isOrderly: true)
    volume.holdLog(after: nil)
    return messages.withLock { $0 }
  }

  @Test("the page comes from the backup only if that has its current version", arguments: [true, false])
  func restoring(isCurrent: Bool) async throws {
    let disk = InMemoryStorageBackend()
    let (fleet, volume) = try await Self.create(on: disk)
    let (place, notices) = (BackupDestination("memory", sink: InMemoryBackupSink()), Guarded<[String]>([]))
    let settings = ArchiverSettings(
      place: place, places: KnownPlaces([place]), cluster: "pages", engine: "none", window: .days(1),
      interval: .milliseconds(10))
    func startArchiver() async -> LogArchiverHost {
      let archiver = LogArchiverHost(
        volume, settings, onEvent: { _ in },
        onNotice: { notice in notices.withLock { $0.append(notice.type.rawValue) } })
      await archiver.start()
      return archiver
    }
    var archiver = await startArchiver()
    try await Self.write(Self.randomPage(), to: volume)
    _ = try await archiver.flush()
    if !isCurrent {
      await archiver.stop(isOrderly: true)
      volume.holdLog(after: nil)
    }
    let image = Self.randomPage()
    try await Self.write(image, to: volume)
    try await Self.damageCoalesced(image, on: disk, of: fleet)

    if isCurrent {
      try await eventually("the page is readable", seconds: 120) { (try? await volume.read(Self.page(0))) != nil }
      #expect(try await volume.read(Self.page(0)).bytes == image)
    } else {
      archiver = await startArchiver()
      let error = await #expect(throws: VolumeError.self) { try await volume.read(Self.page(0)) }
      #expect(error?.code == .damaged)
    }
    try await eventually("the outcome is reported", seconds: 120) {
      notices.withLock { $0.contains(isCurrent ? "pageRestored" : "pageNotRestored") }
    }
    await archiver.stop(isOrderly: false)
    volume.close()
    await onThread { fleet.stop() }
  }

  @Test(arguments: [true, false]) func theOpeningRestoresOnlyACurrentInheritanceHeader(isCurrent: Bool) async throws {
    let (disk, place, image) = (InMemoryStorageBackend(), BackupDestination.inMemory(), Self.randomPage())
    let (fleet, first) = try await Self.create(on: disk)
    if !isCurrent { try await Self.backUp(first, to: place) }
    try await onThread(throwing: { () throws in try first.writeOwn(image, to: Inheritance.headerPage) })
    if isCurrent { try await Self.backUp(first, to: place) }
    try await Self.write(Self.randomPage(), to: first)
    try await Self.damageCoalesced(image, on: disk, of: fleet)
    first.close()
    if isCurrent {
      try await eventually("the volume opens with its header", seconds: 120) {
        guard let second = try? await Self.reopen(fleet, backup: place) else { return false }
        defer { second.close() }
        return (try? await second.read(Inheritance.headerPage))?.bytes == image
      }
    } else {
      let error = await #expect(throws: VolumeError.self) { try await Self.reopen(fleet, backup: place) }
      #expect(error?.code == .damaged && error?.hint.contains("borealis restore") == true)
    }
    await onThread { fleet.stop() }
  }

  @Test func aLostLineageBeginsANewBackup() async throws {
    let (disk, place, image) = (InMemoryStorageBackend(), BackupDestination.inMemory(), Self.randomPage())
    let (fleet, first) = try await Self.create(on: disk)
    try await onThread(throwing: { () throws in try first.writeOwn(image, to: VolumeLineage.page) })
    try await Self.write(Self.randomPage(), to: first)
    try await Self.damageCoalesced(image, on: disk, of: fleet)
    first.close()
    for isLost in [true, false] {
      let volume = try await Self.reopen(fleet, backup: place)
      let messages = try await Self.backUp(volume, to: place)
      #expect(messages.contains { $0.contains("a new backup begins") } == isLost)
      volume.close()
    }
    await onThread { fleet.stop() }
  }
}
