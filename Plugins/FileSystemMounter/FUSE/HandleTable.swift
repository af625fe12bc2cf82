import BorealisFileSystem

/// An open file of a mount.
struct FileHandle: Sendable {
  let file: OpenFile
  /// Reassembles the write of a database block that the kernel has split, so that a crash cannot tear the block.
  ///
  /// It is nil unless `MountOptions.wholeBlocks` selects the file.
  let blocks: BlockAssembler?
  /// Detects sequential reads; it is nil unless `MountOptions.sharedFiles` selects the file.
  let scan: SequentialScan?
}

/// The open files of a mount, by the number that the kernel has for each.
///
/// The kernel is given positions in this table instead of pointers, so that the mount has a list of the files that are
/// still open when its FUSE connection ends.
struct HandleTable: Sendable {
  private var files: [FileHandle?] = []
  private var free: [Int] = []

  mutating func add(_ file: FileHandle) -> UInt64 {
    if let index = free.popLast() {
      files[index] = file
      return UInt64(index + 1)
    }
    files.append(file)
    return UInt64(files.count)
  }
  func file(_ number: UInt64) -> FileHandle? {
    guard number > 0, number <= UInt64(files.count) else { return nil }
    return files[Int(number) - 1]
  }
  mutating func remove(_ number: UInt64) -> FileHandle? {
    guard let file = file(number) else { return nil }
    files[Int(number) - 1] = nil
    free.append(Int(number) - 1)
    return file
  }
  mutating func removeAll() -> [FileHandle] {
    defer { self = HandleTable() }
    return files.compactMap { $0 }
  }
}
