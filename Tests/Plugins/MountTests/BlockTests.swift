import Testing

@testable import BorealisFileSystem
@testable import BorealisMount

/// Writes in whole blocks, as the kernel cuts them.
@Suite("Mount: blocks")
struct BlockTests {
  /// What is written when each of `parts`, sizes of writes one after the other from an offset on, has come.
  private func written(_ assembler: BlockAssembler, from offset: UInt64, _ parts: [Int]) throws -> [[Range<UInt64>]] {
    var at = offset
    return try parts.map { count in
      var done: [Range<UInt64>] = []
      let bytes = (0..<count).map { UInt8(truncatingIfNeeded: at + UInt64($0)) }
      try bytes.withUnsafeBytes { raw in
        try assembler.write(at: at, raw) { (start, bytes) throws(FileSystemError) in
          done.append(start..<(start + UInt64(bytes.count)))
          for (i, byte) in bytes.enumerated() { #expect(byte == UInt8(truncatingIfNeeded: start + UInt64(i))) }
        }
      }
      at += UInt64(count)
      return done
    }
  }
  @Test func partsAreWrittenWhenTheBlockIsWhole() throws {
    let one = BlockAssembler(blockSize: 8192)
    #expect(try written(one, from: 8192, [8192]) == [[8192..<16384]])
    #expect(try written(one, from: 8192, [1920, 6272]) == [[], [8192..<16384]])
    #expect(try written(one, from: 0, [1, 4095, 4096]) == [[], [], [0..<8192]])
    // Several blocks in one write: what is whole goes at once.
    #expect(try written(one, from: 8192, [10_000, 14_576]) == [[8192..<16384], [16384..<32768]])
  }
  @Test func whatIsNotGoneOnWithIsForgotten() throws {
    let one = BlockAssembler(blockSize: 8192)
    #expect(try written(one, from: 0, [1920]) == [[]])
    #expect(try written(one, from: 16384, [8192]) == [[16384..<24576]])
    #expect(try written(one, from: 0, [1920]) == [[]])
    // Tried again after an error, from the beginning.
    #expect(try written(one, from: 0, [1920, 6272]) == [[], [0..<8192]])
    // Not the way in which such files are written: taken as it comes.
    #expect(try written(one, from: 100, [50]) == [[100..<150]])
  }
  /// Who reads between the two parts of a write sees the first, as the kernel does: it keeps what it is told.
  @Test func whatHasBegunIsRead() throws {
    let one = BlockAssembler(blockSize: 8192)
    #expect(one.begun == nil)
    #expect(try written(one, from: 8192, [5000]) == [[]])
    let begun = try #require(one.begun)
    func read(_ offset: UInt64, _ size: Int, count: Int) -> [UInt8] {
      var buffer = [UInt8](repeating: 255, count: size)
      let now = buffer.withUnsafeMutableBytes { begun.lay(over: $0, from: offset, count: count) }
      return Array(buffer[..<now])
    }
    func expected(_ at: Int) -> UInt8 { UInt8(truncatingIfNeeded: at) }
    #expect(read(8192, 8192, count: 8192) == (8192..<13192).map(expected) + [UInt8](repeating: 255, count: 3192))
    #expect(read(12288, 4096, count: 4096) == (12288..<13192).map(expected) + [UInt8](repeating: 255, count: 3192))
    #expect(read(0, 8192, count: 8192) == [UInt8](repeating: 255, count: 8192))
    #expect(read(16384, 100, count: 100) == [UInt8](repeating: 255, count: 100))
    // The file ends before it.
    #expect(
      read(4096, 8192, count: 10) == [UInt8](repeating: 255, count: 10) + [UInt8](repeating: 0, count: 4086)
        + (8192..<12288).map(expected))
    #expect(try written(one, from: 13192, [3192]) == [[8192..<16384]])
    #expect(one.begun == nil)
  }
  /// Which files, by the names that the kernel has seen.
  @Test func filesAreKnownByTheirPlaces() {
    let files = BlockFiles(WholeBlocks(size: 8192, in: [["*", "base", "*"], ["*", "global"]]) { $0 == "1259" })
    func found(_ name: FileName, _ directory: UInt64, _ inode: UInt64, _ type: FileType) -> Bool {
      files.found(name, in: InodeNumber(directory), InodeNumber(inode), type)
      return files.assembler(for: InodeNumber(inode)) != nil
    }
    #expect(!found("pgdata", 1, 2, .directory))
    #expect(!found("1259", 2, 3, .file))
    #expect(!found("base", 2, 4, .directory))
    #expect(!found("1259", 4, 5, .file))
    #expect(!found("5", 4, 6, .directory))
    #expect(found("1259", 6, 7, .file))
    #expect(!found("1260", 6, 8, .file))
    #expect(!found("deeper", 6, 9, .directory))
    #expect(!found("1259", 9, 10, .file))
    #expect(!found("global", 2, 11, .directory))
    #expect(found("1259", 11, 12, .file))
    #expect(!found("pg_twophase", 2, 13, .directory))
    #expect(!found("1259", 13, 14, .file))
    files.removed(InodeNumber(7))
    #expect(files.assembler(for: InodeNumber(7)) == nil)
  }
}
