import BorealisTestSupport
import BorealisCore
import BorealisStorageBackend
import BorealisSystem
import CBorealisSystem
import Testing

@testable import BorealisFileStorageBackend

/// What reaches the device, on disks of our own.
@Suite(.enabled(if: LoopDisk.isPossible, "needs root and loop devices"))
struct DeviceTests {
  /// What was acknowledged and is only in the device's cache is lost with the power.
  private func expectFlushes(of disk: LoopDisk, in directory: String) async throws {
    let backend = try FileStorageBackend(directory: directory)
    defer { backend.close() }
    try #require(backend.queuesLogJobs, "this system allows no io_uring")
    try backend.reserve(.log, upTo: .mebibytes(1))
    let lane = CountingLane()
    let commits = 100
    var before = 0
    for round in 0...commits {
      // The first one has the reserved space behind it.
      if round == 1 { before = try disk.flushes() }
      #expect(backend.begin(flush(round, at: round * 4096, [UInt8](repeating: 1, count: 4096)), for: lane))
      try await lane.wait(for: round + 1)
    }
    #expect(try disk.flushes() - before >= commits)
  }

  /// Without a journal no flush of an older kernel reaches the device: see `FaultModel.md`.
  private static let formats = borealis_is_linux(6, 5) == 1 ? ["", "-O ^has_journal"] : [""]

  /// `lazytime` leaves the journal nothing to commit: ext4 then flushes the device for a regular file, not a directory.
  @Test(
    "each commit is followed by a flush of the device, with a journal of the file system and without",
    arguments: zip(formats, ["lazytime", "defaults"]))
  func flushesTheDevice(format: String, mount: String) async throws {
    let disk = try LoopDisk(format: format, mount: mount)
    defer { disk.unmount() }
    try await expectFlushes(of: disk, in: disk.path + "/node")
  }
  /// Without a change of the file its flush asks nothing of the journal; with today's number it does, once.
  @Test("the file through which a device is flushed is renewed every hour, and gets the journal's number of then")
  func renewsTheDeviceFile() throws {
    let disk = try LoopDisk(mount: "commit=3600")
    defer { disk.unmount() }
    let backend = try FileStorageBackend(directory: disk.path + "/node")
    defer { backend.close() }
    let lock = try Descriptor.open(disk.path + "/node/lock", flags: O_RDONLY)
    defer { lock.close() }
    try lock.flushData()
    var now = SystemClock.now
    // The kernel counts a commit only after it has woken the flushing thread, so a count can be outdated.
    try blockUntil("only the renewal causes a commit") {
      let before = try disk.commits()
      try #require(!backend.renewDeviceFile(now: now))
      try lock.flushData()
      let unchanged = try disk.commits()
      now = now.advanced(byNanoseconds: DeviceFileRenewal.interval)
      try #require(backend.renewDeviceFile(now: now))
      try lock.flushData()
      return try unchanged == before && becomesTrue(seconds: 1) { try disk.commits() == before + 1 }
    }
    #expect(!backend.renewDeviceFile(now: now.advanced(byNanoseconds: 1)))
  }
  @Test("a log that is a link to another disk has that one flushed")
  func linkedLog() async throws {
    let disk = try LoopDisk()
    defer { disk.unmount() }
    let directory = disk.holder.path + "/node"
    try #require(mkdir(directory, 0o700) == 0 && symlink(disk.path + "/log", directory + "/log") == 0)
    try await expectFlushes(of: disk, in: directory)
  }

  @Test(
    "where ext4 passes direct writes through the page cache, each flushes its file",
    arguments: zip(["defaults", "data=journal"], [borealis_is_linux(6, 1) == 1, false]))
  func journaledData(mount: String, isAround: Bool) throws {
    let disk = try LoopDisk(mount: mount)
    defer { disk.unmount() }
    let path = disk.path + "/log"
    let log = try Descriptor.open(path, flags: O_RDWR | O_CREAT, mode: 0o600)
    defer { log.close() }
    let direct = DirectWrites(path, device: try Descriptor.open(path, flags: O_RDONLY))
    defer { direct?.close() }
    #expect(direct != nil && (direct?.unflushed != nil) == isAround)
  }

  @Test("a scrub reads the device, although the page cache still has the intact data", arguments: [true, false])
  func readsBelowPageCache(isDirect: Bool) throws {
    let disk = try LoopDisk()
    defer { disk.unmount() }
    let backend = try FileStorageBackend(directory: disk.path + "/node")
    defer { backend.close() }
    let marker: [UInt8] = Array("the intact contents".utf8)
    try backend.put(.journalA, at: 5000, marker)
    try backend.sync(.journalA)
    let image = try Descriptor.open(disk.holder.path + "/image", flags: O_RDWR)
    defer { image.close() }
    let contents = UnsafeMutableRawBufferPointer.allocate(byteCount: Int(try image.size()), alignment: 16)
    defer { contents.deallocate() }
    try image.read(at: 0, into: contents)
    let blocks = stride(from: 5000 % 1024, to: contents.count, by: 1024)
    let place: Int = try #require(blocks.first { contents[$0...].starts(with: marker) })
    try Array("THE".utf8).withUnsafeBytes { try image.write(at: UInt64(place), $0) }
    #expect(try backend.bytes(.journalA, at: 5000, count: marker.count) == marker, "the page cache has kept it")
    var found: [UInt8] = [UInt8](repeating: 1, count: marker.count + 2)
    let file = try Descriptor.open(disk.path + "/node/journal-a", flags: O_RDONLY)
    defer { file.close() }
    try found.withUnsafeMutableBytes {
      if isDirect { return try backend.uncached.read(.journalA, at: 5000, into: $0) }
      try DirectReads(nil, cached: file).read(at: 5000, into: $0)
    }
    #expect(found == Array("THE intact contents".utf8) + [0, 0])
  }

  @Test("what could not be written is not read when opened again, whether a flush has failed or the process was killed")
  func lostWrites() throws {
    for hasFlushed in [true, false] {
      let disk = try LoopDisk(format: "-O ^has_journal")
      defer { disk.unmount() }
      let directory = disk.path + "/node"
      let backend = try FileStorageBackend(directory: directory)
      try backend.reserve(.pages, upTo: .mebibytes(1))
      try backend.put(.pages, at: 0, [1])
      try backend.sync(.pages)
      disk.fillUp()
      try backend.put(.pages, at: 1 << 16, [2])
      if hasFlushed {
        #expect(code { () throws(StorageBackendError) in try backend.sync(.pages) } == .inputOutput)
      } else {
        disk.writeBack()
      }
      #expect(try backend.bytes(.pages, at: 1 << 16, count: 1) == [2], "the page cache has kept it")
      backend.close()
      let again = try FileStorageBackend(directory: directory)
      defer { again.close() }
      do {
        let (lost, kept) = (try again.bytes(.pages, at: 1 << 16, count: 1), try again.bytes(.pages, at: 0, count: 1))
        #expect(lost == [0] && kept == [1])
      } catch let error as StorageBackendError {
        // Some kernels refuse to read the block of a failed write, which hides the lost byte as well.
        #expect(error.code == .inputOutput)
      }
    }
  }
}
