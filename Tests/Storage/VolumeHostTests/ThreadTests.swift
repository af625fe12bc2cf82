#if os(Linux)
  import BorealisSystem
  import Foundation
  import Testing

  @Suite(.serialized) struct ThreadTests {
    /// Parts of this process's address space.
    private func mappings() throws -> Int {
      try String(contentsOfFile: "/proc/self/maps", encoding: .utf8).utf8.count { $0 == UInt8(ascii: "\n") }
    }
    @Test("threads that have ended leave nothing behind, whether somebody waited for them or not")
    func ended() async throws {
      let before = try mappings()
      for i in 0..<3000 {
        #expect(await onThread { i } == i)
        if i % 3 == 0 { WorkerThread {}.join() }
      }
      // Each took two: its stack, and the guard below. Tests beside this one have threads, too.
      #expect(try mappings() < before + 1500)
    }
    @Test("a thread may end at the moment when it is released, which a crash reveals only by chance")
    func endingWhileReleased() async {
      let ended = Guarded(0)
      await withTaskGroup { group in
        for _ in 0..<8 {
          group.addTask { for _ in 0..<2000 { await onThread { ended.withLock { $0 += 1 } } } }
        }
      }
      #expect(ended.withLock { $0 } == 16_000)
    }
  }
#endif
