import Borealis
import BorealisTestSupport
import Testing

@testable import BorealisFileSystem
@testable import BorealisMount

@Suite("Mount: prefetching")
struct PrefetchTests {
  private static let memory = 10 * RegionMisses.regionBytes
  private var misses = RegionMisses(memoryBytes: Self.memory)

  /// Counts misses in a region, and returns the number of the region that is read afterward.
  private mutating func miss(_ count: Int, in region: UInt64, available: UInt64 = memory, second: UInt64 = 0) -> UInt64?
  {
    let now = Instant.zero.advanced(byMilliseconds: second * 1000)
    for _ in 0..<count { _ = misses.note(InodeNumber(2), at: region * RegionMisses.regionBytes + 8192, now: now) }
    guard let next = misses.next(availableBytes: available) else { return nil }
    misses.finish(next)
    return next.number
  }

  @Test mutating func aRegionIsReadAfterAFewMissesAndAgainOnlyAfterMany() {
    let read = [7, 1, 127, 1].map { miss($0, in: 3) }
    #expect(read == [nil, 3, nil, 3])
  }
  @Test func randomReadsFillTheKernelsCacheWithTheirRegion() throws {
    let mounted = try Mounted {
      $0.wholeBlocks = WholeBlocks(size: 8192, in: [["base"]]) { _ in true }
      $0.prefetches = { true }
    }
    let (file, copy) = (mounted.path("base/table"), mounted.directory.path + "/copy")
    let fill = "head -c 17M /dev/urandom >\(copy) && dd if=\(copy) of=\(file) bs=1M conv=fsync"
    try #require(try Mounted.shell("mkdir \(mounted.path("base")) && " + fill))
    try mounted.unmount()
    try mounted.mountAgain()
    let reads = "for i in $(seq 10); do dd if=\(file) of=/dev/null bs=8k skip=$((1024 + i * 97)) count=1; done"
    let wait = "until [ $(fincore --bytes --noheadings --output RES \(file)) -ge 8388608 ]; do sleep 0.1; done"
    #expect(try Programs.run(["timeout", "100", "sh", "-c", reads + "; " + wait]).status == 0)
    let inode = try mounted.files.attributes(at: "/base/table").inode
    (mounted.mount as? any PrefetchingMount)?.prefetch(FileRegion(inode: inode, path: ["base", "table"], number: 0))
    #expect(try Mounted.shell("[ $(fincore --bytes --noheadings --output RES \(file)) -gt 12000000 ]"))
    #expect(try Mounted.shell("cmp \(file) \(copy)"))
    try mounted.unmount()
  }
  @Test mutating func occasionalMissesDoNotAddUp() {
    let read = (0..<100).compactMap { miss(1, in: 0, second: $0 * 30) }
    #expect(read.isEmpty)
  }
  @Test mutating func nothingIsReadWhileTheRegionsInUseExceedTheMemory() {
    let read = (0..<4).map { miss(8, in: $0, available: 2 * RegionMisses.regionBytes) }
    let later = miss(8, in: 3, available: 2 * RegionMisses.regionBytes, second: 400)
    #expect(read == [0, 1, nil, nil] && later == 3)
  }
  @Test mutating func aLackOfMemoryIsCheckedOnlyOnceASecond() {
    var checks: Int = 0
    for step in UInt64(0)..<30_000 {
      let now = Instant.zero.advanced(byMilliseconds: step / 10)
      guard misses.note(InodeNumber(2), at: step % 40 * RegionMisses.regionBytes, now: now) else { continue }
      checks += 1
      let region = misses.next(availableBytes: Self.memory)
      #expect(region == nil)
    }
    #expect(checks == 3)
  }
}
