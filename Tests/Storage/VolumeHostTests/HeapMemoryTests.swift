import BorealisSystem
import Synchronization
import Testing

@Suite("Memory that was freed")
struct HeapMemoryTests {
  /// How many of these blocks have memory of the machine.
  private static func resident(_ blocks: [UInt]) -> Int {
    let pageSize = UInt(sysconf(Int32(_SC_PAGESIZE)))
    return blocks.filter { block in
      var byte: UInt8 = 0
      let page = UnsafeMutableRawPointer(bitPattern: (block + 4095) & ~(pageSize - 1))
      return mincore(page, 1, &byte) == 0 && byte & 1 != 0
    }.count
  }

  /// Of 4,000 blocks that a thread has freed: how many had memory before it was given back, and after.
  private static func giveBack() -> (before: Int, after: Int) {
    let counts = Mutex((before: 0, after: 0))
    // On a thread that has a heap of its own, as threads of storage nodes do.
    WorkerThread {
      let zeros = open("/dev/zero", O_RDONLY | O_CLOEXEC)
      let blocks = (0..<4000).compactMap { _ in
        // By the system: a compiler may leave out memory that nobody reads.
        malloc(8192).map { read(zeros, $0, 8192) == 8192 ? UInt(bitPattern: $0) : 0 }
      }
      // It keeps what is free from the end of the heap.
      let last = malloc(8192)
      if let last { _ = read(zeros, last, 1) }
      close(zeros)
      for block in blocks { free(UnsafeMutableRawPointer(bitPattern: block)) }
      let before = resident(blocks)
      HeapMemory.giveBack()
      counts.withLock { $0 = (before, resident(blocks)) }
      free(last)
    }.join()
    return counts.withLock { $0 }
  }

  @Test("is given back to the system, from the middle of a heap too")
  func middle() {
    // Other threads may get such a heap, too, and take what is free in it.
    let isGivenBack = (0..<50).contains { _ in
      let (before, after) = Self.giveBack()
      return before > 3600 && after < 400
    }
    #expect(isGivenBack)
  }

  @Test("does not stay at the end of a thread's arena after large blocks")
  func largeBlocks() async {
    // The setting affects the whole process.
    await #expect(processExitsWith: .success) {
      HeapMemory.limitFreeMemory()
      // By default, the first block would raise the thresholds, and the arena would then keep the second.
      let kept = await onThread { [24 << 20, 16 << 20].map(HeapMemoryTests.mebibytesKept(afterFreeing:)) }
      exit(kept.allSatisfy { $0 < 8 } ? 0 : 1)
    }
  }
  /// Fills and frees a block, and returns how much of it is still resident.
  static func mebibytesKept(afterFreeing size: Int) -> Int {
    let zeros = open("/dev/zero", O_RDONLY | O_CLOEXEC)
    defer { close(zeros) }
    guard let block = malloc(size), read(zeros, block, size) == size else { return .max }
    let samples = stride(from: 0, to: size, by: 1 << 20).map { UInt(bitPattern: block + $0) }
    free(block)
    HeapMemory.giveBack()
    return resident(samples)
  }
}
