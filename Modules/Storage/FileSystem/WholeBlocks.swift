/// Which files of a mount are only ever written in whole blocks, at multiples of their size.
///
/// Linux may hand one `write` to a mount in several requests: it copies from the caller's buffer without waiting, and
/// stops where a page of that is not mapped in the calling process, which is so for memory that another process has
/// filled. Of a file that is named here, a mount puts such parts together again, so that a crash never leaves a block
/// half written.
public struct WholeBlocks: Sendable {
  /// Bytes of a block.
  public var size: Int
  /// The directories with the files, name by name from the top; `*` is any name.
  public var directories: [[FileName]]
  /// Which files in them.
  public var isIncluded: @Sendable (FileName) -> Bool

  /// Names the files.
  ///
  /// Whatever else is written to them may be lost: the beginning of a block is kept back until the rest has come.
  public init(size: Int, in directories: [[FileName]], _ isIncluded: @escaping @Sendable (FileName) -> Bool) {
    precondition(size > 0, "the block size must be positive")
    self.size = size
    self.directories = directories
    self.isIncluded = isIncluded
  }
}
