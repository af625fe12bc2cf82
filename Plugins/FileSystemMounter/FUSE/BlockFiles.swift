import BorealisFileSystem
import Synchronization

/// Knows the files that are written in whole blocks, by the names under which the kernel has found them.
final class BlockFiles: Sendable {
  /// What is known of inodes.
  private struct State: Sendable {
    var places: NamedPlaces
    /// One for all who have a file open: what of a block has come is part of what everybody reads.
    var files: [InodeNumber: (assembler: BlockAssembler, directory: InodeNumber, name: FileName)] = [:]
  }
  private let rule: WholeBlocks
  private let state: Mutex<State>

  init(_ rule: WholeBlocks) {
    self.rule = rule
    state = Mutex(State(places: NamedPlaces(rule.directories)))
  }

  /// A name has been found, made or moved there.
  func found(_ name: FileName, in directory: InodeNumber, _ inode: InodeNumber, _ type: FileType) {
    state.withLock { state in
      if type == .directory {
        state.places.found(name, in: directory, inode)
      } else if type == .file, !state.places.patterns(of: directory).isEmpty, rule.isIncluded(name),
        state.files[inode] == nil
      {
        state.files[inode] = (BlockAssembler(blockSize: rule.size), directory, name)
      }
    }
  }
  /// The last name is gone.
  func removed(_ inode: InodeNumber) {
    state.withLock { state in
      state.places.removed(inode)
      state.files[inode] = nil
    }
  }
  /// Puts the writes of a file together; nil for one that is none of these.
  func assembler(for inode: InodeNumber) -> BlockAssembler? { state.withLock { $0.files[inode]?.assembler } }
  /// The names that led to a file when it was first found.
  func path(of inode: InodeNumber) -> [FileName]? {
    state.withLock { state in
      guard let file = state.files[inode] else { return nil }
      return state.places.path(of: file.directory).map { $0 + [file.name] }
    }
  }
}

/// Puts writes to a file together again that the kernel has cut.
///
/// It sends the parts one after the other, each when the one before is answered, and has the inode locked meanwhile: no
/// other write, cut or sync of the file comes between them. A read may: the kernel gives the page in which the parts
/// meet free between them.
final class BlockAssembler: Sendable {
  /// The beginning of a block.
  struct Part: Sendable {
    var offset: UInt64
    var bytes: [UInt8]
  }
  private let blockSize: Int
  private let held = Mutex<Part?>(nil)

  init(blockSize: Int) { self.blockSize = blockSize }

  /// The beginning of a block that is being written, which no file has yet.
  var begun: Part? { held.withLock { $0 } }

  /// Has `body` write all blocks that are whole now, in one call, and keeps the rest back.
  ///
  /// What was kept back and is not gone on with is forgotten: whoever wrote it was killed, or was told of an error.
  func write(
    at offset: UInt64, _ bytes: UnsafeRawBufferPointer,
    _ body: (UInt64, UnsafeRawBufferPointer) throws(FileSystemError) -> Void
  ) throws(FileSystemError) {
    let size = UInt64(blockSize)
    let before = held.withLock { held in
      defer { held = nil }
      return held
    }
    if before == nil, offset % size == 0, bytes.count % blockSize == 0 { return try body(offset, bytes) }
    var all = Part(offset: offset, bytes: [])
    if let before, before.offset + UInt64(before.bytes.count) == offset { all = before }
    // Within a block, and not the rest of one that has begun: nothing to wait for.
    guard all.offset % size == 0 else { return try body(offset, bytes) }
    all.bytes.append(contentsOf: bytes)
    let whole = all.bytes.count / blockSize * blockSize
    if whole > 0 {
      let result = all.bytes.withUnsafeBytes { raw in
        Result { () throws(FileSystemError) in
          try body(all.offset, UnsafeRawBufferPointer(rebasing: raw[..<whole]))
        }
      }
      try result.get()
    }
    guard whole < all.bytes.count else { return }
    held.withLock { $0 = Part(offset: all.offset + UInt64(whole), bytes: Array(all.bytes[whole...])) }
  }
}

extension BlockAssembler.Part {
  /// Puts these bytes over what was read of the file from `offset` on, `count` bytes of `buffer`; how many there are
  /// now.
  func lay(over buffer: UnsafeMutableRawBufferPointer, from offset: UInt64, count: Int) -> Int {
    let (begin, end) = (max(self.offset, offset), min(self.offset + UInt64(bytes.count), offset + UInt64(buffer.count)))
    guard begin < end else { return count }
    let (first, last) = (Int(begin - offset), Int(end - offset))
    // The file has not grown to there yet.
    if first > count {
      UnsafeMutableRawBufferPointer(rebasing: buffer[count..<first]).initializeMemory(as: UInt8.self, repeating: 0)
    }
    buffer[first..<last].copyBytes(from: bytes[Int(begin - self.offset)..<Int(end - self.offset)])
    return max(count, last)
  }
}
