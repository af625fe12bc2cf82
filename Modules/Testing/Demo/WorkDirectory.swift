import Foundation

/// Makes a directory of a name that nobody knows beforehand, which only this user can change.
///
/// In `/tmp` others could make one of a known name first, with links in it to files that they want overwritten.
/// - Throws: `WorkDirectoryError`, with the parent and what the system said.
package func makeWorkDirectory(in parent: String, _ name: String) throws -> String {
  let path = URL(fileURLWithPath: parent).standardizedFileURL.path
  try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
  var template = Array("\(path)/\(name)-XXXXXX".utf8CString)
  let made = template.withUnsafeMutableBufferPointer { buffer -> String? in
    guard let start = buffer.baseAddress, let made = mkdtemp(start) else { return nil }
    return String(cString: made)
  }
  // Servers of another user have to get through.
  guard let made, chmod(made, 0o711) == 0 else {
    throw WorkDirectoryError(
      description: "cannot create a directory in \(path): \(String(cString: strerror(errno)))")
  }
  return made
}

/// Why there is no directory to work in.
package struct WorkDirectoryError: Error, CustomStringConvertible {
  /// One line for people.
  package let description: String
}
