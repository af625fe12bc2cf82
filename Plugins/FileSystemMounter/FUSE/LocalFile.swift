import BorealisFileSystem
import BorealisSystem

/// A temporary file of a mount, whose contents are stored on the local disk instead of the volume.
///
/// All such files share one backing file, the `ScratchSpace`. They allocate space in that file in pieces (`Extent`),
/// which are unrelated to the extents of a volume.
final class LocalFile: Sendable {
  private struct State: Sendable {
    var attributes: FileAttributes
    /// The offset of each extent in the scratch space, by extent number.
    ///
    /// Missing extents read as zeros.
    var extents: [UInt64: UInt64] = [:]
    var opens = 0
    /// Whether the kernel has dropped its references to the inode, with FUSE's FORGET request.
    var isForgotten = false
    /// Whether the file is unreachable and can be deleted.
    var isUnreferenced: Bool { attributes.links == 0 && opens == 0 && isForgotten }
  }
  /// A contiguous part of a file.
  ///
  /// The first extent has 4 KiB, and each later one is as large as all earlier ones together, up to 1 MiB.
  struct Extent: Equatable {
    let number: UInt64
    let begin: UInt64
    let size: UInt64
    var end: UInt64 { begin + size }
    /// The number of the last extent that is smaller than the maximum size.
    private static let lastDoubling = UInt64(
      ScratchSpace.extentMax.trailingZeroBitCount - ScratchSpace.extentMin.trailingZeroBitCount)

    init(_ number: UInt64) {
      self.number = number
      if number == 0 {
        (begin, size) = (0, ScratchSpace.extentMin)
      } else if number <= Self.lastDoubling {
        size = ScratchSpace.extentMin << (number - 1)
        begin = size
      } else {
        size = ScratchSpace.extentMax
        begin = (number - Self.lastDoubling) * size
      }
    }
    /// Creates the extent that contains `offset`.
    init(at offset: UInt64) {
      if offset < ScratchSpace.extentMin {
        self.init(0)
      } else if offset < ScratchSpace.extentMax {
        self.init(UInt64(ScratchSpace.extentMin.leadingZeroBitCount - offset.leadingZeroBitCount) + 1)
      } else {
        self.init(Self.lastDoubling + offset / ScratchSpace.extentMax)
      }
    }
  }
  let inode: InodeNumber
  private let space: ScratchSpace
  /// The file's state, whose lock is also held during I/O, so that no extent is freed while it is in use.
  private let state: Guarded<State>

  init(_ attributes: FileAttributes, on space: ScratchSpace) {
    inode = attributes.inode
    self.space = space
    state = Guarded(State(attributes: attributes))
  }
  deinit {
    state.withLock { state in
      for (number, begin) in state.extents { space.free(begin, Extent(number).size) }
    }
  }

  var attributes: FileAttributes { state.withLock { $0.attributes } }
  /// Changes attributes other than the size.
  func change(_ body: (inout FileAttributes) -> Void) {
    state.withLock { state in
      body(&state.attributes)
      state.attributes.changed = Self.now
    }
  }
  private static var now: Int64 { Int64(clamping: SystemClock.wallClock) }

  // MARK: References

  func opened() { state.withLock { $0.opens += 1 } }
  /// Records a close, and returns whether the file can be deleted.
  func closed() -> Bool {
    state.withLock { state in
      state.opens -= 1
      return state.isUnreferenced
    }
  }
  /// Records that the kernel has forgotten the inode, and returns whether the file can be deleted.
  func forgotten() -> Bool {
    state.withLock { state in
      state.isForgotten = true
      return state.isUnreferenced
    }
  }
  /// Records that a reply is about to give the kernel a new reference to the inode.
  func markReferenced() { state.withLock { $0.isForgotten = false } }

  // MARK: Data

  /// Reads from `offset`, and returns the byte count, which is short at the end of the file.
  func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(FileSystemError) -> Int {
    try state.withLock { state throws(FileSystemError) in
      guard offset < state.attributes.size else { return 0 }
      let count = Int(min(UInt64(buffer.count), state.attributes.size - offset))
      var done = 0
      while done < count {
        let at = offset + UInt64(done)
        let extent = Extent(at: at)
        let part = Int(min(UInt64(count - done), extent.end - at))
        let target = UnsafeMutableRawBufferPointer(rebasing: buffer[done..<(done + part)])
        if let begin = state.extents[extent.number] {
          try space.read(target, at: begin + at - extent.begin)
        } else {
          target.initializeMemory(as: UInt8.self, repeating: 0)
        }
        done += part
      }
      return count
    }
  }
  /// Writes at `offset`, and returns the byte count, which is short if space ran out.
  ///
  /// - Throws: `.noSpace` if nothing could be written, or `.tooLarge` beyond the maximum file size.
  func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(FileSystemError) -> Int {
    guard offset <= VolumeFileSystem.fileSizeMax - UInt64(bytes.count) else {
      throw FileSystemError(.tooLarge, operation: "write", inode: inode)
    }
    return try state.withLock { state throws(FileSystemError) in
      var done = 0
      while done < bytes.count {
        let at = offset + UInt64(done)
        let extent = Extent(at: at)
        let part = Int(min(UInt64(bytes.count - done), extent.end - at))
        do throws(FileSystemError) {
          try write(UnsafeRawBufferPointer(rebasing: bytes[done..<(done + part)]), at: at, extent, &state)
        } catch {
          guard done > 0, error.code == .noSpace else { throw error }
          return done
        }
        done += part
        state.attributes.size = max(state.attributes.size, at + UInt64(part))
        state.attributes.modified = Self.now
        state.attributes.changed = state.attributes.modified
      }
      return done
    }
  }
  /// Writes within one extent.
  ///
  /// After a failure, it zeroes the bytes that it may have written beyond the end of the file, because they would
  /// become visible if the file grew later.
  private func write(
    _ bytes: UnsafeRawBufferPointer, at offset: UInt64, _ extent: Extent, _ state: inout State
  ) throws(FileSystemError) {
    let known = state.extents[extent.number]
    let begin = if let known { known } else { try space.allocate(extent.size) }
    do throws(FileSystemError) { try space.write(bytes, at: begin + offset - extent.begin) } catch {
      let (unused, end) = (max(offset, state.attributes.size), offset + UInt64(bytes.count))
      if known == nil {
        space.free(begin, extent.size)
      } else if unused < end {
        // The caller gets the error of the write. If zeroing fails too, only bytes of that failed write can remain.
        try? space.clear(begin + unused - extent.begin, end - unused)
      }
      throw error
    }
    state.extents[extent.number] = begin
  }
  /// Truncates or extends the file.
  func resize(to size: UInt64, onlyGrowing: Bool = false) throws(FileSystemError) {
    guard size <= VolumeFileSystem.fileSizeMax else {
      throw FileSystemError(.tooLarge, operation: "truncate", inode: inode)
    }
    try state.withLock { state throws(FileSystemError) in
      let old = state.attributes.size
      guard size > old || !onlyGrowing else { return }
      if size < old { try clear(from: size, to: .max, &state) }
      state.attributes.size = size
      state.attributes.modified = Self.now
      state.attributes.changed = state.attributes.modified
    }
  }
  /// Makes a range read as zeros.
  func punchHole(at offset: UInt64, count: UInt64) throws(FileSystemError) {
    try state.withLock { state throws(FileSystemError) in
      try clear(from: offset, to: offset &+ count, &state)
      state.attributes.modified = Self.now
      state.attributes.changed = state.attributes.modified
    }
  }
  private func clear(from begin: UInt64, to end: UInt64, _ state: inout State) throws(FileSystemError) {
    let size = state.attributes.size
    guard begin < min(end, size) else { return }
    let numbers = Extent(at: begin).number...Extent(at: min(end, size) - 1).number
    // Iterate over the range's extent numbers or over the allocated extents, whichever are fewer, because a long range
    // may have few allocated extents.
    let known =
      numbers.count > state.extents.count
      ? state.extents.keys.filter(numbers.contains) : numbers.filter { state.extents[$0] != nil }
    for number in known {
      guard let there = state.extents[number] else { continue }
      let extent = Extent(number)
      let (first, last) = (max(begin, extent.begin), min(end, extent.end))
      // An extent is freed if the range covers all of it, or all of it that lies before the end of the file.
      if first == extent.begin, last == extent.end || last >= size {
        state.extents[number] = nil
        space.free(there, extent.size)
      } else {
        try space.clear(there + first - extent.begin, last - first)
      }
    }
  }
}
