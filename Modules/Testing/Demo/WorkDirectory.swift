import Foundation

/// Creates a directory with an unpredictable name that only the current user can modify.
///
/// In `/tmp`, another user could create a directory with a predictable name first, and fill it with links to files that
/// would then be overwritten.
/// - Throws: Foundation's error if `parent` cannot be created, and otherwise `WorkDirectoryError`.
package func makeWorkDirectory(in parent: String, _ name: String) throws -> String {
  let path = URL(fileURLWithPath: parent).standardizedFileURL.path
  try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
  var template = Array("\(path)/\(name)-XXXXXX".utf8CString)
  let made = template.withUnsafeMutableBufferPointer { buffer -> String? in
    guard let start = buffer.baseAddress, let made = mkdtemp(start) else { return nil }
    return String(cString: made)
  }
  // Database servers that run as another user must be able to traverse the directory.
  guard let made, chmod(made, 0o711) == 0 else {
    throw WorkDirectoryError(
      description: "cannot create a directory in \(path): \(String(cString: strerror(errno)))")
  }
  return made
}

/// A failure to create a work directory.
package struct WorkDirectoryError: Error, CustomStringConvertible {
  /// A one-line message for the user.
  package let description: String
}
