import Borealis
import BorealisSystem
import Foundation
import Testing

@Suite struct ResourceTests {
  private final class Owner {}

  /// Reads the limits of a process in the group `/outer/inner` of a hierarchy that consists of `files`.
  private func group(_ files: [String: String], controllers: String = "") throws -> (Double?, UInt64?, UInt64?) {
    let root = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
    try FileManager.default.createDirectory(atPath: root + "/outer/inner", withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: root) }
    for (name, text) in files { try (text + "\n").write(toFile: "\(root)/\(name)", atomically: true, encoding: .utf8) }
    let kind = controllers.isEmpty ? "cgroup2 cgroup2 rw" : "cgroup cgroup rw,\(controllers)"
    let group = ControlGroup(membership: "0:\(controllers):/outer/inner\n", mounts: "1 2 0:3 / \(root) rw - \(kind)\n")
    return (group.processorLimit, group.memoryLimit, group.pinnedMemoryBytes())
  }

  @Test func theLowestLimitOfTheEnclosingGroupsCounts() throws {
    let unified = try group([
      "outer/cpu.max": "150000 100000", "outer/inner/cpu.max": "max 100000", "outer/memory.max": "4000",
      "outer/inner/memory.max": "max", "outer/inner/memory.high": "3000",
      "outer/inner/memory.stat": "anon 100\nfile 900\nshmem 20",
    ])
    #expect(unified == (1.5, 3000, 120))
    let separate = try group(
      [
        "outer/inner/cpu.cfs_quota_us": "-1", "outer/inner/cpu.cfs_period_us": "100000",
        "outer/inner/memory.limit_in_bytes": "9223372036854771712",
      ], controllers: "cpu,memory")
    #expect(separate == (nil, nil, nil))
  }

  @Test func aReplacementServerHasMemoryOfItsOwn() {
    let resources = InstanceResources(cluster: "shop", instance: "shop-2")
    let (small, large) = (InstanceCapacity(acu: 1), InstanceCapacity(acu: 4))
    resources.begin(small, within: small...small)
    resources.addServer()
    #expect(resources.memoryLimit == small.memory.value)
    resources.addServer()
    #expect(resources.memoryLimit == 2 * small.memory.value)
    resources.resize(to: large, within: large...large)
    #expect(resources.memoryLimit == 2 * large.memory.value)
    // A restart can begin before the former servers have exited.
    resources.begin(small, within: small...small)
    #expect(resources.memoryLimit == 2 * small.memory.value)
    for _ in 0..<2 {
      resources.removeServer()
      #expect(resources.memoryLimit == small.memory.value)
    }
  }

  @Test(arguments: [1, 3]) func cachesInFreeMemoryLeaveAThirdAndGiveWay(count: Int) {
    let memory: UInt64 = 12 << 30
    var sizes = [UInt64](repeating: 0, count: count)
    func step(others: UInt64) -> UInt64 {
      let available = memory - others - sizes.reduce(0, +)
      sizes = sizes.map { CacheBudget(memoryBytes: memory).sizeInFreeMemory(used: $0, available: available) }
      return sizes.reduce(0, +)
    }
    let totals = (0..<30).map { _ in step(others: 1 << 30) }
    #expect(totals == totals.sorted() && (6 << 30...7 << 30).contains(totals[29]) && sizes[0] <= memory / 2)
    #expect(step(others: 4 << 30) <= 4 << 30)
  }

  @Test(arguments: [1, 2, 8, 64] as [UInt64]) func allCachesFitInTheBudget(gibibytes: UInt64) {
    var budget = CacheBudget(memoryBytes: gibibytes << 30)
    let owners = (0..<4).map { _ in Owner() }
    let buffers = owners.map { budget.reserveBuffers(32 << 30, for: ObjectIdentifier($0)) }.reduce(0, +)
    func pages() -> UInt64 { owners.map { budget.sharePages(96 << 30, for: ObjectIdentifier($0)) }.reduce(0, +) }
    _ = pages()
    let usual = pages()
    #expect(buffers + usual <= budget.bytes && buffers + usual > budget.bytes / 10 * 9)
    let isShort = budget.observe(pinnedBytes: gibibytes << 30)
    #expect(isShort && pages() < usual)
    for _ in 0..<100 { _ = budget.observe(pinnedBytes: 0) }
    #expect(pages() == usual)
  }

  @Test func theReserveFollowsTheMemoryOfASmallMachine() {
    let mebibytes: [UInt64] = [256, 512, 768, 1024, 1536, 4096]
    #expect(mebibytes.map { CacheBudget(memoryBytes: $0 << 20).bytes >> 20 } == [0, 0, 192, 384, 576, 2496])
  }

  @Test func onlyMemoryBeyondTheShareOfACacheIsReclaimable() {
    var budget = CacheBudget(memoryBytes: 8 << 30)
    let (grown, small) = (Owner(), Owner())
    budget.note(used: 900, share: 200, for: ObjectIdentifier(grown))
    budget.note(used: 100, share: 200, for: ObjectIdentifier(small))
    #expect(budget.reclaimableBytes == 700)
    budget.release(ObjectIdentifier(grown))
    #expect(budget.reclaimableBytes == 0)
  }
}
