import Borealis
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisMount

@Suite("Mount: serving threads", .serialized)
struct ThreadTests {
  @Test func threadsFollowTheReadsUpToTheLimit() {
    var balance = ThreadBalance(idleMax: 2, activeMax: 5)
    for _ in 0..<2 { _ = balance.activate() }
    var counts: [Int] = []
    for _ in 0..<5 {
      balance.beginRequest()
      balance.beginRead()
      if balance.isAllReading { _ = balance.activate() }
      counts.append(balance.active)
    }
    #expect(balance.isAllBusy)
    for _ in 0..<5 {
      balance.endRead()
      _ = balance.endRequest()
      counts.append(balance.active)
    }
    #expect(counts == [2, 3, 4, 5, 5, 5, 5, 4, 3, 2])
  }

  @Test func readsBeyondTheLimitWaitInOrder() {
    var admission = ThreadAdmission<Int>(forReadsAmong: 64)
    let admitted = (0..<58).filter { number in admission.admit { number } }
    let served = (0..<3).map { _ in admission.next() }
    let later = (0..<2).map { number in admission.admit { number } }
    #expect(admitted == Array(0..<56))
    #expect(served == [56, 57, nil])
    #expect(later == [true, false])
  }

  @Test func moreDirectReadsThanThreadsAreAllServed() throws {
    let mounted = try Mounted {
      $0.bypassesKernelCache = true
      ($0.threads, $0.threadsMax) = (2, 2)
    }
    let file = try mounted.files.open(try mounted.files.create("f", in: .root))
    try mounted.files.write(file, at: 0, [UInt8](repeating: 1, count: 1 << 20))
    let readers = try (0..<8).map { _ in try Started(["cksum", mounted.path("f")]) }
    for reader in readers { #expect(reader.wait() == 0) }
    #expect(mounted.mount.statistics.bytesRead == 8 << 20)
    try mounted.unmount()
  }

  /// The read is served from the cache, so the watcher has no reason to add the thread.
  @Test func aReadNeverTakesTheLastThreadAndSparesEndWithTheMount() throws {
    let mounted = try Mounted {
      $0.bypassesKernelCache = true
      $0.threads = 1
    }
    let file = try mounted.files.open(try mounted.files.create("f", in: .root))
    try mounted.files.write(file, at: 0, Array("text".utf8))
    for _ in 0..<5 { #expect(try Programs.run(["cat", mounted.path("f")]).text == "text") }
    try blockUntil("a second thread has started") { mounted.mount.threads.count >= 2 }
    try mounted.mount.unmount(timeoutMilliseconds: 120_000)
  }
}
