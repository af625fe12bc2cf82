import BorealisCore
import Testing

@Suite struct ClockCacheTests {
  @Test("a full cache gives up a value that was not used, and spares one that was")
  func sparesWhatWasUsed() {
    var cache = ClockCache<Int, String>(capacity: 2)
    cache.insert("one", for: 1, isReferenced: false)
    cache.insert("two", for: 2, isReferenced: false)
    #expect(cache.find(1) == "one")
    cache.insert("three", for: 3, isReferenced: false)
    #expect([cache.find(1), cache.find(2), cache.find(3)] == ["one", nil, "three"])
    cache.insert("four", for: 4, isReferenced: false)
    #expect(cache.count == 2 && cache.find(4) == "four", "where all were used, one leaves all the same")
  }

  @Test("a value that comes in as used is spared, and a key has one value")
  func insertsAsUsed() {
    var cache = ClockCache<Int, String>(capacity: 2)
    cache.insert("old", for: 1, isReferenced: false)
    cache.insert("new", for: 1, isReferenced: true)
    #expect(cache.count == 1)
    cache.insert("two", for: 2, isReferenced: false)
    cache.insert("three", for: 3, isReferenced: false)
    #expect([cache.find(1), cache.find(2)] == ["new", nil])
  }
}
