import BorealisSystem

/// An open directory, which has a path that is short enough for a Unix socket for as long as this object lives.
package final class SocketDirectory: Sendable {
  private let descriptor: Int32
  package var path: String { "/proc/self/fd/\(descriptor)" }

  package init(_ directory: String) throws(ServerError) {
    descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw ServerError(.file, directory, "could not be opened: \(SystemFiles.reason())") }
  }
  deinit { close(descriptor) }
}
