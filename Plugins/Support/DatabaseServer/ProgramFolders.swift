import BorealisSystem

/// The folders in which the programs of a server are searched.
package enum ProgramFolders {
  /// Returns each existing folder once, in the same order, as an absolute path without links or redundant parts.
  ///
  /// The other files of an installation are found through the parent of such a path.
  package static func resolved(_ folders: [String]) -> [String] {
    var found: [String] = []
    for folder in folders {
      guard let real = realpath(folder, nil) else { continue }
      defer { free(real) }
      let path: String = String(cString: real)
      if !found.contains(path) { found.append(path) }
    }
    return found
  }
}
