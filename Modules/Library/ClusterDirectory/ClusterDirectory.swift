import Foundation
import BorealisSystem

/// The directory in which a cluster is stored.
package enum ClusterDirectory {
  /// Returns the path of a cluster's control socket.
  package static func socketPath(in directory: String) -> String { directory + "/control.sock" }

  /// Creates the directory if it is missing, and refuses one to which another user could have written.
  ///
  /// The check is needed because the process trusts the passwords, certificates and links in the directory. Under a
  /// shared parent such as `/tmp`, another user could have created the directory first.
  ///
  /// - Throws: An error that says what is wrong with the directory and what to do.
  package static func prepare(_ directory: String) throws(ControlError) {
    let longest = MemoryLayout.size(ofValue: sockaddr_un().sun_path) - 1
    let socket = ClusterDirectory.socketPath(in: directory)
    guard socket.utf8.count <= longest else {
      throw ControlError(
        """
        the path \(directory) is too long for the cluster's Unix socket; use a path of at most \
        \(longest - socket.utf8.count + directory.utf8.count) bytes
        """)
    }
    var path = directory
    // With a trailing slash, `lstat` would follow a symbolic link instead of reporting it.
    while path.count > 1, path.hasSuffix("/") || path.hasSuffix("/.") { path.removeLast() }
    let parent = URL(fileURLWithPath: path).deletingLastPathComponent().path
    // If this fails, the next step fails too and gives the reason.
    try? FileManager.default.createDirectory(atPath: parent, withIntermediateDirectories: true)
    var status = stat()
    guard mkdir(path, 0o755) == 0 || errno == EEXIST, lstat(path, &status) == 0 else {
      throw ControlError("cannot create directory \(path): \(String(cString: strerror(errno)))")
    }
    let mode = status.st_mode
    let isOfOwnGroup = status.st_gid == getegid()
    let problem: String? =
      if mode & S_IFMT == S_IFLNK {
        "is a symbolic link; specify the directory that it points to"
      } else if mode & S_IFMT != S_IFDIR {
        "is not a directory; specify another path"
      } else if status.st_uid != geteuid() {
        """
        belongs to another user, so its contents cannot be trusted; specify a new directory, or inspect this one \
        and take ownership of it with `chown`
        """
      } else if mode & 0o002 != 0 || mode & 0o020 != 0 && !isOfOwnGroup {
        """
        is writable by other users, so its contents cannot be trusted; specify a new directory, or inspect this \
        one and restrict it with `chmod go-w`
        """
      } else { nil }
    if let problem { throw ControlError("\(path) \(problem)") }
  }
}
