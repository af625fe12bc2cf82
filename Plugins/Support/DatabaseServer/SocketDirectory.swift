import BorealisSystem

/// Gives a directory a short path, because the path of a Unix socket is limited to about 100 bytes.
///
/// The short path is valid only in this process, and only for as long as this object lives.
package final class SocketDirectory: Sendable {
  private let descriptor: Int32
  package var path: String { "/proc/self/fd/\(descriptor)" }

  package init(_ directory: String) throws(ServerError) {
    descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw ServerError(.file, directory, "could not be opened: \(SystemFiles.reason())") }
  }
  deinit { close(descriptor) }
}
