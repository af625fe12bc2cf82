import BorealisFileSystem

extension VolumeFileSystem {
  /// Returns all entries of a directory.
  package func all(of directory: InodeNumber) throws(FileSystemError) -> [DirectoryEntry] {
    var found: [DirectoryEntry] = []
    while true {
      let more = try list(directory, after: found.last?.cookie ?? 0)
      if more.isEmpty { return found }
      found += more
    }
  }
}
