import BorealisCore
import Testing

@testable import BorealisVolume

@Suite struct ReadAheadTests {
  /// Reads pages in order, and returns how far beyond the last one storage was asked at most.
  private func lead(pages: UInt64, latency: UInt64, capacity: Int = 8192) -> UInt64 {
    var (ahead, most) = (ReadAhead(window: 128, capacity: capacity), UInt64(0))
    ahead.fit(latency: latency)
    for index in 0..<pages {
      ahead.note(PageID(object: ObjectID(1), index: index))
      while let run = ahead.next() { most = max(most, run.upperBound.index - index - 1) }
    }
    return most
  }

  @Test func theWindowOfALongScanGrowsWithTheLatency() {
    #expect([20_000, 700_000, 2_000_000, 80_000_000].map { lead(pages: 5000, latency: $0) } == [128, 256, 512, 512])
  }
  @Test(arguments: [(ReadAhead.Overwrite.similar, true), (.unlike, false)])
  func overwritesAreReadAheadWhileThatShortensThem(overwrite: ReadAhead.Overwrite, continues: Bool) {
    var (ahead, asked) = (ReadAhead(window: 128, capacity: 8192), 0..<UInt64(0))
    for index in UInt64(0)..<2000 {
      ahead.noteOverwrite(PageID(object: ObjectID(1), index: index), asked.contains(index) ? overwrite : .uncached)
      while let run = ahead.next() {
        asked = (asked.isEmpty ? run.lowerBound.index : asked.lowerBound)..<run.upperBound.index
      }
    }
    #expect(!asked.isEmpty && (asked.upperBound > 2000) == continues && (asked.upperBound < 400) != continues)
  }
  @Test func aScanAmongRandomReadsIsReadAhead() {
    var (ahead, random) = (ReadAhead(window: 128, capacity: 8192), DeterministicGenerator(seed: 1))
    var (askedUpTo, misses) = (UInt64(0), 0)
    for index in UInt64(0)..<500 {
      if index >= askedUpTo { misses += 1 }
      ahead.note(PageID(object: ObjectID(1), index: index))
      while let run = ahead.next() { askedUpTo = max(askedUpTo, run.upperBound.index) }
      for _ in 0..<16 { ahead.note(PageID(object: ObjectID(2), index: random.below(1 << 30))) }
    }
    #expect(misses < 30)
  }
  @Test func aShortScanAndASmallCacheKeepItSmall() {
    #expect(lead(pages: 100, latency: 2_000_000) == 128)
    #expect(lead(pages: 5000, latency: 2_000_000, capacity: 1600) == 200)
  }
}
