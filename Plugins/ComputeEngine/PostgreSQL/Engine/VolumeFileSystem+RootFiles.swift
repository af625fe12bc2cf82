import BorealisFileSystem

// The engine's small files and temporary folders beside the data directory.
extension VolumeFileSystem {
  /// Returns the text of a file in the root directory, or nil if it does not exist.
  func text(ofRootFile name: FileName) throws(FileSystemError) -> String? {
    do throws(FileSystemError) {
      return String(decoding: try read(file(at: "/\(name)"), at: 0, count: 1 << 20), as: UTF8.self)
    } catch {
      guard error.code == .notFound else { throw error }
      return nil
    }
  }
  /// Replaces a file in the root directory atomically and durably, or removes it if `text` is nil.
  func replaceRootFile(_ name: FileName, with text: String?, through temporary: FileName) throws(FileSystemError) {
    do throws(FileSystemError) { try unlink(text == nil ? name : temporary, in: .root) } catch {
      guard error.code == .notFound else { throw error }
    }
    if let text {
      _ = try write(file(at: "/\(temporary)", .exclusive), at: 0, Array(text.utf8))
      try rename(temporary, in: .root, to: name, in: .root)
    }
    try syncAll()
  }

  func has(_ path: String) throws(FileSystemError) -> Bool {
    do throws(FileSystemError) { _ = try attributes(at: path) } catch {
      guard error.code == .notFound else { throw error }
      return false
    }
    return true
  }
  /// Removes a file, or a directory with its contents, if it exists.
  func removeTree(at path: String) throws(FileSystemError) {
    guard try has(path) else { return }
    let (directory, name): (InodeNumber, FileName) = try parent(of: path)
    for entry in try all(of: directory) where entry.name == name { try removeTree(entry, in: directory) }
  }
  func removeTree(_ entry: DirectoryEntry, in parent: InodeNumber) throws(FileSystemError) {
    guard entry.type == .directory else { return try unlink(entry.name, in: parent) }
    for child in try all(of: entry.inode) { try removeTree(child, in: entry.inode) }
    try removeDirectory(entry.name, in: parent)
  }
}
