import BorealisFileSystem
import BorealisSystem

/// Tracks the files of a mount whose blocks must never be torn, such as PostgreSQL's relation files.
///
/// `WholeBlocks` selects them by path, but FUSE reads and writes carry no path. Each file is therefore classified when
/// the kernel looks up its name.
final class BlockFiles: Sendable {
  private struct State: Sendable {
    var places: DirectoryMatcher
    /// One assembler per inode, because a partial block must be visible through every handle.
    var files: [InodeNumber: (assembler: BlockAssembler, directory: InodeNumber, name: FileName)] = [:]
  }
  private let rule: WholeBlocks
  private let state: Guarded<State>

  init(_ rule: WholeBlocks) {
    self.rule = rule
    state = Guarded(State(places: DirectoryMatcher(rule.directories)))
  }

  /// Classifies a file or directory by its name, after a lookup, creation or rename.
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
  /// Forgets an inode whose last link was removed.
  func removed(_ inode: InodeNumber) {
    state.withLock { state in
      state.places.removed(inode)
      state.files[inode] = nil
    }
  }
  /// Returns the file's assembler, or nil if the file is not written in whole blocks.
  func assembler(for inode: InodeNumber) -> BlockAssembler? { state.withLock { $0.files[inode]?.assembler } }
  /// Returns the path components under which a file was first looked up.
  func path(of inode: InodeNumber) -> [FileName]? {
    state.withLock { state in
      guard let file = state.files[inode] else { return nil }
      return state.places.path(of: file.directory).map { $0 + [file.name] }
    }
  }
}

/// Reassembles block writes that the kernel has split into several requests.
///
/// The beginning of a block is buffered until the rest arrives, so that a crash cannot leave only a part of the block
/// on the volume.
///
/// The kernel sends the parts serially under the inode lock, so no other write, truncation or sync comes between them.
/// A read can come between them, because it takes only page locks, which the kernel releases after each part. Reads
/// must therefore see the buffered part.
final class BlockAssembler: Sendable {
  /// The beginning of a block.
  struct Part: Sendable {
    var offset: UInt64
    var bytes: [UInt8]
  }
  private let blockSize: Int
  private let held = Guarded<Part?>(nil)

  init(blockSize: Int) { self.blockSize = blockSize }

  /// The buffered beginning of a block, which is not in the file yet.
  var begun: Part? { held.withLock { $0 } }

  /// Passes all complete blocks to `body` in one call, and buffers the remainder.
  ///
  /// A remainder that the next write does not continue is discarded, because the process that was writing the block
  /// must have been killed or have received an error.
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
    // An unaligned write that does not continue a buffered block is passed through.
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
  /// Overlays this part on the `count` bytes that were read from `offset`, and returns the new count.
  func lay(over buffer: UnsafeMutableRawBufferPointer, from offset: UInt64, count: Int) -> Int {
    let (begin, end) = (max(self.offset, offset), min(self.offset + UInt64(bytes.count), offset + UInt64(buffer.count)))
    guard begin < end else { return count }
    let (first, last) = (Int(begin - offset), Int(end - offset))
    // The gap between the end of the file and this part reads as zeros.
    if first > count {
      UnsafeMutableRawBufferPointer(rebasing: buffer[count..<first]).initializeMemory(as: UInt8.self, repeating: 0)
    }
    buffer[first..<last].copyBytes(from: bytes[Int(begin - self.offset)..<Int(end - self.offset)])
    return max(count, last)
  }
}
