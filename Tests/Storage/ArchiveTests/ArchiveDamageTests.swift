import BorealisArchive
import BorealisCore
import BorealisWire
import Testing

@Suite struct ArchiveDamageTests {
  private let part = "pages/00000000000000ab-000000000000000a-0000000000000001"
  private let page = PageID(object: ObjectID(1), index: 0)
  private func map(_ names: [String]) -> ArchiveMap { ArchiveMap(Dictionary(names.map { ($0, 1) }) { $1 }) }

  /// These names are stored formats, and never change.
  @Test func recordsHaveFixedNames() throws {
    let (verified, progress) = ("verified/00000000000000f0", "scrubs/0000000000000100/" + part)
    let base = ArchiveBase(begin: LSN(10), end: LSN(10), run: 0xAB, time: 1)
    let listed = map([base.name, base.partName(0), base.partName(1), "damaged/" + part, verified, progress])
    #expect(listed.recordedDamage == [part] && ArchiveName.repairs == "repairs/")
    #expect(ArchiveScrub.completion(at: 0xF0) == verified)
    #expect(listed.verifiedAt(now: 0xF0) == 0xF0)
    #expect(listed.verifiedAt(now: 0xEF) == nil)

    #expect(ArchiveScrub(of: listed, since: 0xF0, now: 0x200) == nil)
    let resumed = try #require(ArchiveScrub(of: listed, since: 0xF1, now: 0x200))
    #expect(resumed.remaining == [part] && resumed.progress(before: part) == progress)
    #expect(resumed.replaced == [progress, verified])
    #expect(ArchiveScrub(of: listed, since: 0x101, now: 0x200)?.remaining.count == 3)
  }

  @Test("a part that an interrupted repair has deleted counts if its replacement is stored")
  func interruptedRepair() {
    let base = ArchiveBase(begin: LSN(10), end: LSN(10), run: 0xAB, time: 1)
    var list = BaseList()
    list.parts = [BaseList.Part(last: page, size: 1), BaseList.Part(last: page, size: 1)]
    for (replacement, isComplete) in [([], false), ([ArchiveName.repairs + part], true)] {
      var listed = map([base.name, base.partName(0)] + replacement)
      listed.lists[base.name] = list
      #expect(listed.withoutIncompleteBases.allBases.isEmpty)
      #expect(listed.withFinishedRepairs.withoutIncompleteBases.allBases.isEmpty != isComplete)
    }
  }

  @Test("a window without its damaged times has exactly the other times")
  func windowWithoutDamagedTimes() {
    let ranges = (0...5 as ClosedRange<UInt64>).flatMap { first in (first...5).map { first...$0 } }
    for window in ranges {
      for damaged in ranges.flatMap({ first in ranges.map { [first, $0] } }) {
        let expected = window.filter { time in !damaged.contains { $0.contains(time) } }
        #expect(Array(window.subtracting(all: damaged).joined()) == expected)
      }
    }
  }

  @Test("a page that ends with its own checksum is taken from the volume only if it predates the base backup")
  func selfChecksummedPage() throws {
    func version(_ value: UInt8) -> [UInt8] {
      var bytes = [UInt8](repeating: value, count: 60)
      bytes.appendInteger(CRC32C.checksum(bytes))
      return bytes
    }
    var (writer, list) = (LayerWriter(pageSize: 64), BaseList())
    writer.add(page, image: version(1))
    let (original, base) = (writer.finish(commits: []), ArchiveBase(begin: LSN(10), end: LSN(20), run: 1, time: 1))
    list.parts = [BaseList.Part(last: page, size: original.count)]
    var (listed, damaged) = (map([base.name]), original)
    listed.lists[base.name] = list
    damaged[20] ^= 1
    let repair = try #require(PartRepair(base.partName(0), in: listed, runs: [1]))
    let unchanged = repair.patched(damaged) { _ in (version(1), LSN(10)) }
    let changed = repair.patched(damaged) { _ in (version(2), LSN(11)) }
    #expect(unchanged == original && changed == nil)
    #expect(PartRepair(base.partName(0), in: listed, runs: [2]) == nil)
  }

  @Test func theChangedPagesOfAJoinedLogFileRespectBothBounds() throws {
    var writer = LayerWriter(pageSize: 64)
    let pages = PageSpan(first: page, count: 3).pages
    for page in pages {
      writer.add(page, lsn: LSN(page.index + 1), kind: .discard, payload: UnsafeRawBufferPointer(start: nil, count: 0))
    }
    let logged = LoggedPages([try WholeLayer(writer.finish(commits: [])).index(after: LSN(1), upTo: LSN(2))])
    let found = pages.map { logged.contains($0) }
    #expect(found == [false, true, false])
    #expect(logged.overlaps(pages[0]...pages[1]) && !logged.overlaps(pages[0]...pages[0]))
  }
}
