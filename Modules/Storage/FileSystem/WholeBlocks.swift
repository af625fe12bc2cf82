/// Selects the files of a mount that are only ever written in whole, aligned blocks.
///
/// Linux may split one `write` into several requests to a mount. It copies from the caller's buffer without handling
/// page faults, and ends a request at a memory page that is not mapped in the calling process, as happens with shared
/// memory that another process has filled. For the selected files, the mount reassembles such parts, so that a crash
/// never leaves a torn block.
public struct WholeBlocks: Sendable {
  /// The block size in bytes.
  public var size: Int
  /// The directories that contain the files, as path components from the root; `*` matches any name.
  public var directories: [[FileName]]
  /// Returns whether a file in those directories is selected.
  public var isIncluded: @Sendable (FileName) -> Bool

  /// Creates a selection of files.
  ///
  /// A write of a partial block to a selected file may be lost, because the mount buffers the start of a block until
  /// the rest arrives.
  public init(size: Int, in directories: [[FileName]], _ isIncluded: @escaping @Sendable (FileName) -> Bool) {
    precondition(size > 0, "the block size must be positive")
    self.size = size
    self.directories = directories
    self.isIncluded = isIncluded
  }
}
