import BorealisFileSystem

// The engine's small files beside the data directory, which a major upgrade keeps.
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
}
