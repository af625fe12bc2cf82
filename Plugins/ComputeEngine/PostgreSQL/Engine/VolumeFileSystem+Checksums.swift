import BorealisFileSystem

extension VolumeFileSystem {
  /// Turns data checksums off in the control file of a reader's private view; the writer keeps them.
  ///
  /// A block that a reader reads can mix two versions that differ in hint bits. It is intact, but has the checksum of
  /// neither. The volume verifies every page with its own checksum.
  func turnOffDataChecksums() throws(FileSystemError) {
    let file: OpenFile = try file(at: "/\(ServedDatabase.folder)/\(ControlFile.path)")
    if let control = ControlFile.withoutChecksums(try read(file, at: 0, count: ControlFile.bytesMax)) {
      _ = try write(file, at: 0, control)
    }
    try close(file)
  }
}
