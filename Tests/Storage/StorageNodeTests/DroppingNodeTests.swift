import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite struct DroppingNodeTests {
  @Test("the pages of a segment that was dropped go, also those whose removal failed at first")
  func pagesOfADroppedSegmentGo() throws {
    let c = try TestCluster(2) { $0.chunkSize = 16 << 10 }
    c.create()
    var log = TestLog()
    for page in UInt64(0)..<200 { log.append(page, .image, [1]) }
    for _ in 0..<60 { log.write(500, at: 0, [UInt8](repeating: 2, count: 400)) }
    for k in 0..<2 {
      c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch()), c.header(), to: k)
      c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: k)
    }
    c.pass(milliseconds: 300)
    let held = c.nodes[0].machine.store.pages.pageCount(of: pg0)
    #expect(held >= 150)
    c.nodes[0].backend.inject(.failWrite("removal", file: .journalA, nth: 3))
    c.give(.configure(c.group(epoch: 2, members: [c.members[1]])), c.header(), to: 0)
    c.pass(milliseconds: 1000)
    #expect(c.nodes[0].backend.firings(of: "removal") == 1)
    let left = c.nodes[0].machine.store.pages.pageCount(of: pg0)
    #expect(left == 0)
  }
}
