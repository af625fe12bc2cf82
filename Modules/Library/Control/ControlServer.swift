import Borealis
import BorealisClusterDirectory
import Foundation
import Synchronization
import BorealisSystem

/// Lets other processes of the same user see and change a running cluster, and run SQL on it, over a local socket.
package final class ControlServer: Sendable {
  /// The error code that means that the cluster is starting or stopping.
  static let changing = "changing"

  /// Begins an operation during the start, and returns the service that completes it, or nil if it must wait.
  package typealias EarlyOperation = @Sendable (ManagementOperation) async throws -> ManagementService?
  /// The phase of the cluster, with the object that answers requests in that phase.
  enum Subject: Sendable {
    case starting(ClusterStart, onStop: @Sendable () -> Void, EarlyOperation)
    case running(ManagementService)
    case stopping(since: Instant, Cluster? = nil)
  }
  private let directory: String
  private let path: String
  private let listener: Int32
  private let subject: Mutex<Subject>
  private let thread = Mutex<WorkerThread?>(nil)
  private let isClosed = Atomic<Bool>(false)
  /// The lock for creating and removing the socket.
  private let socketLock = Mutex(())

  /// Listens in `directory` for a running cluster; only the same user can connect.
  ///
  /// - Throws: An error if another process listens there.
  package convenience init(_ service: ManagementService, directory: String) throws(ControlError) {
    try self.init(directory, .running(service))
    keepSocket(for: service.cluster)
  }
  /// Listens in `directory` for a starting cluster; only the same user can connect.
  ///
  /// Until `serve` is called, clients receive the progress of the start.
  /// - Parameters:
  ///   - start: The source of the progress reports.
  ///   - onStop: Called if a client requests a stop before `serve` is called.
  ///   - onOperation: Called if a client requests an operation before then.
  /// - Throws: An error if another process listens there.
  package convenience init(
    starting start: ClusterStart, directory: String, onStop: @escaping @Sendable () -> Void,
    onOperation: @escaping EarlyOperation = { _ in nil }
  ) throws(ControlError) {
    try self.init(directory, .starting(start, onStop: onStop, onOperation))
  }
  private init(_ directory: String, _ subject: Subject) throws(ControlError) {
    self.directory = directory
    self.subject = Mutex(subject)
    path = ClusterDirectory.socketPath(in: directory)
    if ControlClient.isRunning(directory) { throw ControlError("another process runs the cluster in \(directory)") }
    // A socket file that exists here was left by a process that has exited.
    unlink(path)
    let (made, failure) = ControlServer.makeListener(at: path)
    listener = made
    if let failure {
      // All properties are initialized, so `deinit` runs and closes the listener.
      throw ControlError("cannot listen on \(path): \(String(cString: strerror(failure)))")
    }
    thread.withLock { $0 = WorkerThread { [weak self, listener] in ControlServer.accept(listener) { self } } }
  }
  deinit { stop() }

  /// Returns a socket at `path` to which only the same user can connect, and the system's error if it cannot listen.
  static func makeListener(at path: String) -> (listener: Int32, failure: Int32?) {
    let listener = LineSocket.make()
    guard listener >= 0 else { return (listener, errno) }
    // The mode is not set through the umask, because the umask also applies to the files that other threads are
    // creating.
    #if os(Linux)
      // `bind` gives the file the mode of the socket.
      guard fchmod(listener, 0o600) == 0 else { return (listener, errno) }
    #endif
    guard LineSocket.withAddress(path, { bind(listener, $0, $1) }) == 0 else { return (listener, errno) }
    #if !os(Linux)
      // Setting the mode after `bind` is safe, because no client can connect before `listen`.
      guard chmod(path, 0o600) == 0 else { return (listener, errno) }
    #endif
    return (listener, listen(listener, 64) == 0 ? nil : errno)
  }
  /// Recreates the socket if it is deleted, because no client could reach the cluster otherwise.
  private func keepSocket(for cluster: Cluster) {
    cluster.fleet.keepFiles { [weak self] in self?.restoreSocket() ?? [] }
  }
  private func restoreSocket() -> [StorageFleetEvent] {
    socketLock.withLock { _ in
      guard !isClosed.load(ordering: .acquiring), access(directory, F_OK) == 0, access(path, F_OK) != 0, errno == ENOENT
      else { return [] }
      let (made, failure) = ControlServer.makeListener(at: path)
      defer { close(made) }
      if let failure { return [.fileLost(path, reason: String(cString: strerror(failure)))] }
      // The shutdown wakes the thread that is blocked in `accept` on the old socket. After `dup2`, that thread finds
      // the new socket under the same descriptor.
      shutDownSocket(listener)
      _ = dup2(made, listener)
      _ = fcntl(listener, F_SETFD, FD_CLOEXEC)
      return [.fileRestored(path)]
    }
  }

  /// Passes all further requests to `service`, once its cluster has started.
  package func serve(_ service: ManagementService) {
    subject.withLock { $0 = .running(service) }
    keepSocket(for: service.cluster)
  }
  /// Tells new clients that the cluster is stopping, while connected clients can finish their work.
  package func beginStop() {
    subject.withLock { subject in
      let cluster: Cluster? = if case .running(let service) = subject { service.cluster } else { nil }
      subject = .stopping(since: SystemClock.now, cluster)
    }
  }

  /// Stops listening.
  package func stop() {
    guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
    socketLock.withLock { _ in
      unlink(path)
      shutDownSocket(listener)
      close(listener)
    }
  }

  private static func accept(_ listener: Int32, _ server: () -> ControlServer?) {
    // The listener must not be used after `stop`, because its descriptor number may have been reused.
    while server()?.isClosed.load(ordering: .acquiring) == false {
      let descriptor = acceptNext(listener)
      guard descriptor >= 0 else {
        // A failure usually means that no file descriptor is free. The client stays queued, so try again after a pause.
        if errno != EINTR { usleep(100_000) }
        continue
      }
      guard let server = server() else {
        close(descriptor)
        return
      }
      let directory = server.directory
      _ = WorkerThread {
        ControlConnection(LineSocket(descriptor: descriptor), directory) { [weak server] in
          server?.subject.withLock { $0 } ?? .stopping(since: SystemClock.now)
        }.run()
      }
    }
  }
}

func acceptNext(_ listener: Int32) -> Int32 {
  let descriptor = accept(listener, nil, nil)
  if descriptor >= 0 { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
  return descriptor
}
