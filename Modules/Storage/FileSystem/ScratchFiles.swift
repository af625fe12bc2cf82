public import BorealisCore

/// Files of a mount that nobody needs after a crash, such as those of sorts that do not fit into memory.
///
/// Their contents and names stay on this machine, and none of it goes to the volume. They end with the mount.
/// Directories are the volume's, those with such files in them, too. A mounter that cannot do so keeps them on the
/// volume.
public struct ScratchFiles: Sendable {
  /// The files of one kind: where they are, and what they are called.
  public struct Place: Sendable {
    /// The directory, name by name from the top; `*` is any name, and `**` at the end whatever is below, too.
    public var directory: [FileName]
    /// Which files in it.
    public var isIncluded: @Sendable (FileName) -> Bool
    /// Names files; without `isIncluded` all in that directory.
    public init(_ directory: [FileName], _ isIncluded: @escaping @Sendable (FileName) -> Bool = { _ in true }) {
      self.directory = directory
      self.isIncluded = isIncluded
    }
  }
  /// A directory of this machine on the disk that is to hold the contents.
  ///
  /// They are in one file without a name, which the system takes away with the process, whatever ends that.
  public var directory: String
  /// The most bytes of all of them together, whole blocks of 4 KiB; beyond, writes fail with `ENOSPC`.
  ///
  /// Nil: half of what the disk holds.
  public var limit: ByteCount?
  /// Whether so little room is left on the disk that those of 1 MiB or more should grow no more, which then fails with
  /// `ENOSPC`; must not block.
  ///
  /// Nil: until the disk is full.
  public var refusesGrowth: (@Sendable () -> Bool)?
  /// Which files.
  public var places: [Place]

  /// Names the files, and the disk.
  public init(on directory: String, limit: ByteCount? = nil, _ places: [Place]) {
    self.directory = directory
    self.limit = limit
    self.places = places
  }
}
