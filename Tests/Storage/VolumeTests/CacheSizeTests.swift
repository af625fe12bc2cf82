import BorealisCore
import Testing

@testable import BorealisVolume

@Suite("A cache that changes its size, and the working set")
struct CacheSizeTests {
  /// Changes pages, sizes and the VDL at random; gives the pages that were lost above VDL, or came to have other bytes.
  private func losses(seed: UInt64, plantedBug: PlantedBug? = nil) -> Int {
    var random = DeterministicGenerator(seed: seed)
    var cache = PageCache(pageSize: 512, bytes: 16 * 512)
    var (lsns, vdl, next, losses) = ([PageID: LSN](), LSN.zero, UInt64(1), 0)
    for _ in 0..<3000 {
      let id = page(1, random.below(120))
      switch random.index(20) {
      case 0: vdl = LSN(max(vdl.value, next - min(next, random.below(30))))
      case 1: cache.resize(bytes: random.index(100) * 512)
      case 2, 3: _ = cache.trim(vdl: vdl, plantedBug: plantedBug)
      case 4:
        cache.remove(id)
        lsns[id] = nil
      default:
        next += 1
        guard let frame = cache.find(id) ?? cache.insert(id, lsn: LSN(next), vdl: vdl, plantedBug: nil) else { break }
        cache.noteChanged(frame, at: LSN(next))
        cache.bytes(frame).initializeMemory(as: UInt8.self, repeating: UInt8(truncatingIfNeeded: next))
        lsns[id] = LSN(next)
      }
      for (id, lsn) in lsns where !cache.contains(id) {
        if lsn > vdl { losses += 1 }
        lsns[id] = nil
      }
      #expect(cache.checkInvariants(lastIssued: LSN(next)) == [])
      guard random.chance(1, in: 20) else { continue }
      for (id, lsn) in lsns {
        let isSame = cache.find(id).map { cache.lsn($0) == lsn && cache.bytes($0)[511] == UInt8(lsn.value & 255) }
        if isSame != true { losses += 1 }
      }
    }
    return losses
  }

  @Test("No page above VDL leaves, and none changes, however it is resized", arguments: 1...20 as ClosedRange<UInt64>)
  func resized(seed: UInt64) { #expect(losses(seed: seed) == 0) }
  @Test func aTrimThatDropsPagesAboveVDLIsSeen() { #expect(losses(seed: 1, plantedBug: .evictDirtyPage) > 0) }

  @Test("Slabs are given back, although a page in the last one is never durable")
  func slabs() {
    var cache = PageCache(pageSize: 512, bytes: 16 * 512)
    cache.resize(bytes: 64 * 512)
    for index in 0..<64 as Range<UInt64> {
      _ = cache.insert(page(1, index), lsn: LSN(index), vdl: .max, plantedBug: nil)
    }
    cache.resize(bytes: 16 * 512)
    var released = 0
    for _ in 0..<10 { if case .released = cache.trim(vdl: LSN(62), plantedBug: nil) { released += 1 } }
    let (count, hasLast) = (cache.count, cache.contains(page(1, 63)))
    #expect(released == 3 && count == 16 && hasLast)
  }

  @Test(
    "Distinct pages are counted to a tenth, and forgotten after six minutes", arguments: [0, 10, 2000, 3000, 500_000])
  func workingSet(pages: Int) {
    var set = WorkingSet()
    for minute in 0..<3 as Range<UInt64> {
      _ = set.pages(at: Instant.zero.advanced(byMilliseconds: minute * 60_000))
      for index in 0..<pages { set.note(page(1 + UInt64(index % 3), UInt64(index))) }
    }
    #expect(abs(set.pages(at: Instant.zero.advanced(byMilliseconds: 7 * 60_000)) - pages) <= pages / 10)
    #expect(set.pages(at: Instant.zero.advanced(byMilliseconds: 8 * 60_000)) == 0)
  }
}
