import Borealis
import BorealisService
import BorealisSystem
import Foundation

/// Measures how quickly a full page cache shrinks, and the effect on concurrent commits.
enum CacheReturnBenchmark {
  static func run(in directory: String, _ effort: Effort) throws -> [Measurement] {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let fleet = try StorageFleet.files(at: directory)
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions())
    defer { volume.close() }
    let (size, rest) = (ByteCount.mebibytes(UInt64(effort(1024, least: 64))), ByteCount.mebibytes(64))
    let pages = (size.value + rest.value) / UInt64(volume.pageSize)
    func page(_ index: UInt64) -> PageID { PageID(object: ObjectID(1), index: index) }
    // A small write is enough to create a page, which occupies a whole cache frame.
    for index in 0..<pages {
      let lsn = try volume.write { $0.write(page(index), at: 0, [1, 2, 3]) }
      if index % 1024 == 1023 { try volume.waitUntilDurable(lsn) }
    }
    var (took, given, beside, alone) = ([UInt64](), UInt64.max, [UInt64](), [UInt64]())
    var buffer = [UInt8](repeating: 0, count: volume.pageSize)
    for _ in 0..<effort(5) {
      volume.resizeCache(to: ByteCount(size.value + rest.value))
      for index in 0..<pages { try buffer.withUnsafeMutableBytes { _ = try volume.read(page(index), into: $0) } }
      if !effort.isTrial { Settling.wait() }
      let (before, begin) = (residentBytes(), SystemClock.now)
      volume.resizeCache(to: rest)
      let during = try commits(volume) {
        volume.statistics.cachedPages * volume.pageSize > rest.value
          && SystemClock.now < begin.advanced(byMilliseconds: 60_000)
      }
      took.append(SystemClock.now.nanoseconds(since: begin))
      // The cache frees memory in blocks of many pages, and frees the last block shortly after the last eviction.
      Thread.sleep(forTimeInterval: 0.05)
      given = min(given, before - min(before, residentBytes()))
      var left = during.count
      beside += during
      alone += try commits(volume) {
        left -= 1
        return left > 0
      }
    }
    let (p99, peer) = (Latencies(beside).microseconds(0.99), Latencies(alone).microseconds(0.99))
    return [
      Measurement(
        name: "cache-return", value: Double(took.max() ?? 0) / 1e9, unit: "s", target: "under 1",
        note: "slowest of \(took.count) releases of \(size); the process shrank by at least \(ByteCount(given))"),
      Measurement(
        name: "beside-cache-return", value: p99, unit: "us", peer: peer, ratio: p99 / peer, target: "ratio <= 1.2",
        note: note(
          "p99 of %d commits during the release; peer: as many commits afterwards; p50 %.0f and %.0f us", beside.count,
          Latencies(beside).microseconds(0.5), Latencies(alone).microseconds(0.5))),
    ]
  }

  private static func commits(_ volume: Volume, while goesOn: () -> Bool) throws -> [UInt64] {
    var took: [UInt64] = []
    repeat {
      let begin = SystemClock.now
      let bytes = [UInt8](repeating: UInt8(truncatingIfNeeded: volume.vdl.value), count: 200)
      try volume.waitUntilDurable(try volume.write { $0.write(PageID(object: ObjectID(2), index: 0), at: 0, bytes) })
      took.append(SystemClock.now.nanoseconds(since: begin))
    } while goesOn()
    return took
  }
}
