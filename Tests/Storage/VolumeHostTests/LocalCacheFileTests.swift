import Borealis
import BorealisCore
import BorealisTestSupport
import BorealisVolume
import Foundation
import Testing

@testable import BorealisVolumeHost

@Suite("The file of the local cache")
struct LocalCacheFileTests {
  private static let pages: UInt64 = 384

  private func contents(_ index: UInt64, version: UInt8) -> [UInt8] {
    var random = DeterministicGenerator(seed: index)
    var bytes = [UInt8](repeating: version, count: 8)
    while bytes.count < 8192 { bytes.appendInteger(random.next()) }
    return bytes
  }
  private func write(_ volume: Volume, version: UInt8) throws -> LSN {
    for index in 0..<Self.pages {
      try volume.waitUntilDurable(try volume.write { $0.write(page(index), at: 0, contents(index, version: version)) })
    }
    return volume.vdl
  }

  @Test func aDamagedFileNeverGivesAWrongPage() throws {
    let (disk, fleet) = (try TemporaryDirectory(), try StorageFleet.inMemory())
    defer { fleet.stop() }
    var options = VolumeOptions(policy: .aurora)
    options.cacheBytes = ByteCount(16 << 13)
    let volume = try Volume.create(on: fleet, options: options)
    defer { volume.close() }
    let reader = try VolumeReaderHost(of: volume, cacheBytes: options.cacheBytes)
    defer { reader.close() }
    try volume.useLocalCache(LocalCacheSettings(directory: disk.path))
    try reader.useLocalCache(LocalCacheSettings(directory: disk.path))
    #expect(try FileManager.default.contentsOfDirectory(atPath: disk.path) == [])
    let files = try [volume.driver.local.file, reader.local.file].map { try #require($0) }
    func readUntil(_ what: String, version: UInt8, _ isDone: (LocalCacheUse) -> Bool) throws {
      try blockUntil(what) {
        for index in 0..<Self.pages {
          let expected = contents(index, version: version)
          #expect((try? volume.bytes(page(index))) == expected)
          #expect((try? reader.prefix(page(index), 8192, pageSize: 8192)) == expected)
        }
        return isDone(volume.cacheUse.local) && isDone(reader.cacheUse.local)
      }
    }

    #expect(reader.waitUntilApplied(try write(volume, version: 1), timeoutMilliseconds: 60_000))
    try readUntil("the caches are filled", version: 1) { $0.cachedBytes == Self.pages << 13 && $0.hits > 0 }
    #expect(volume.cacheUse.local.errors == 0 && reader.cacheUse.local.errors == 0)
    let paths = files.map { "/proc/self/fd/\($0.readOnlyDescriptor)" }
    let old = try paths.map { try Data(contentsOf: URL(fileURLWithPath: $0)) }
    #expect(reader.waitUntilApplied(try write(volume, version: 2), timeoutMilliseconds: 60_000))
    try readUntil("the caches are filled again", version: 2) { $0.cachedBytes == Self.pages << 13 }
    for (file, (path, data)) in zip(files, zip(paths, old)) {
      #expect(fchmod(file.readOnlyDescriptor, 0o600) == 0)
      let handle = try #require(FileHandle(forWritingAtPath: path))
      try handle.write(contentsOf: data)
      try handle.truncate(atOffset: UInt64(data.count / 2))
    }
    try readUntil("the damage is found", version: 2) { $0.errors > 0 }

    reader.close()
    volume.close()
    try blockUntil("the files are empty") { files.allSatisfy { lseek($0.readOnlyDescriptor, 0, SEEK_END) == 0 } }
  }

  @Test func theCachesLeaveAFifthOfTheDiskAndHalfOfTheRest() {
    func size(used: UInt64, free: UInt64, promised: UInt64 = 0, configured: UInt64? = nil) -> UInt64 {
      LocalCacheBudget.size(
        used: used, free: free, total: 1000, promised: promised, configured: configured, defaultMax: 300)
    }
    #expect(size(used: 0, free: 1000) == 300)
    #expect(size(used: 0, free: 600) == 200 && size(used: 200, free: 400) == 200)
    #expect(size(used: 200, free: 200) == 100 && size(used: 50, free: 100) == 0)
    #expect(size(used: 0, free: 600, promised: 300) == 50)
    #expect(size(used: 0, free: 600, configured: 350) == 350 && size(used: 350, free: 100, configured: 350) == 250)
  }
  @Test func aNewCacheGetsItsShareFromALargeOne() {
    var used: [UInt64] = [3000 << 20, 0, 0]
    for _ in 0..<20 {
      let limits = LocalCacheBudget.divide(3000 << 20, among: used)
      #expect(limits.reduce(0, +) <= 3000 << 20)
      used = [limits[0], limits[1], 0]
    }
    #expect(used == [1484 << 20, 1484 << 20, 0])
  }
}
