import Borealis
import BorealisPostgreSQL
import BorealisSystem
import BorealisTestSupport
import Testing

@Suite struct CacheWarmerTests {
  @Test("each region is loaded once, and the end does not wait for a blocked read", arguments: [false, true])
  func warming(isInterrupted: Bool) async throws {
    let files = try VolumeFileSystem.format(on: InMemoryPageSpace())
    try files.truncate(try files.file(at: "/table", .exclusive), to: 128 << 20)
    let (warmer, loaded, gate) = (CacheWarmer(), Guarded<[UInt64]>([]), ThreadSignal())
    warmer.start {
      try WarmingPlan(files, budget: .max) { _ in true }
    } load: { region in
      loaded.withLock { $0.append(region.number) }
      if region.number == 0 { gate.wait() }
    }
    defer { gate.raise() }
    try await waitUntil("all regions are requested") { loaded.withLock { $0.sorted() } == Array(0..<16) }
    #expect(warmer.bytes != nil)
    if isInterrupted {
      warmer.end()
      #expect(warmer.bytes == nil)
    } else {
      gate.raise()
      try await waitUntil("warming has ended") { warmer.bytes == nil }
    }
  }
}
