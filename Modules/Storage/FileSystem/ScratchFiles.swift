public import BorealisCore

/// Selects the files of a mount that are not needed after a crash, such as the temporary files of large sorts.
///
/// Their names and contents stay on this machine, are never written to the volume, and disappear with the mount.
/// Directories are always stored on the volume, even if they contain such files. A mounter that does not support
/// scratch files stores them on the volume too.
public struct ScratchFiles: Sendable {
  /// A pattern that selects files by directory and name.
  public struct Place: Sendable {
    /// The path components from the root; `*` matches any name, and a final `**` also matches all subdirectories.
    public var directory: [FileName]
    /// Returns whether a file in that directory is selected.
    public var isIncluded: @Sendable (FileName) -> Bool
    /// Creates a pattern, which by default selects all files in the directory.
    public init(_ directory: [FileName], _ isIncluded: @escaping @Sendable (FileName) -> Bool = { _ in true }) {
      self.directory = directory
      self.isIncluded = isIncluded
    }
  }
  /// The local directory in which the contents of the scratch files are stored.
  ///
  /// The contents are kept in one unlinked file, which the operating system removes when the process ends, even after a
  /// crash.
  public var directory: String
  /// The maximum total size, counted in blocks of 4 KiB, beyond which writes fail with `ENOSPC`.
  ///
  /// If nil, the limit is half of the disk's capacity.
  public var limit: ByteCount?
  /// Returns whether free disk space is too low for files of 1 MiB or more to grow.
  ///
  /// While it returns true, such growth fails with `ENOSPC`. The closure must not block. If it is nil, files may grow
  /// until they reach `limit` or the disk is full.
  public var refusesGrowth: (@Sendable () -> Bool)?
  /// The patterns that select the scratch files.
  public var places: [Place]

  /// Creates a selection whose contents are stored on the disk of `directory`.
  public init(on directory: String, limit: ByteCount? = nil, _ places: [Place]) {
    self.directory = directory
    self.limit = limit
    self.places = places
  }
}
