import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation

/// Acquires the `ClusterLease`, the lock file that lets only one process run a cluster directory.
enum LeaseAcquisition {
  /// How long to wait for the holder of the lease to exit.
  ///
  /// Even a killed process takes seconds to exit if it has gigabytes of memory.
  private static let timeout = Duration.seconds(30)

  /// Takes the lease, after waiting for a process that is exiting.
  ///
  /// - Throws: `.taken` if another process runs the cluster.
  static func take(_ directory: String, unless stopping: StopSignal) async throws -> ClusterLease {
    let begin = ContinuousClock.now
    var isReported = false
    while true {
      let found = try ClusterLease.take(directory)
      // Even if the lease was free, it is returned only when no other process listens on the control socket.
      let presence = await onThread { ControlClient.presence(in: directory, seconds: 2) }
      if case .answers = presence {
        throw ControlError(
          "another process runs the cluster in \(directory); `borealis status \(ShellWord.quoted(directory))` shows it",
          .taken)
      }
      if let found, case .nobody = presence { return found }
      if stopping.isRaised { throw ClusterError.stopped }
      var who = "another process"
      if case .held(let process) = ClusterLease.state(of: directory), process > 0 { who = "process \(process)" }
      let waited = ContinuousClock.now - begin
      guard waited < timeout else {
        throw ControlError(
          """
          \(who) has locked the cluster in \(directory) and has neither responded nor exited for \
          \(waited.components.seconds) s; stop it with `kill -9` (acknowledged commits are safe), and start the \
          cluster again
          """)
      }
      if !isReported, waited > .seconds(1) {
        isReported = true
        LineWriter.output.add("waiting for \(who) to exit, because it has locked the cluster in \(directory)")
      }
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  /// Refuses a directory that was certainly copied file by file while its cluster ran, and warns if it may have been.
  static func checkCopy(_ directory: String, _ file: ClusterFile) throws {
    guard ClusterLease.isCopy(directory) else { return }
    let advice = "copy the directory while the cluster is stopped, or from a snapshot of the whole file system"
    let home = file.serverFolder(in: directory)
    for instance in names(in: home) {
      for run in names(in: "\(home)/\(instance)") where Int(run) != nil {
        // `data-mount` is the mount point of a running server's data directory. A disk snapshot does not include
        // mounted file systems, so files in `data-mount` prove that the cluster directory was copied file by file while
        // the server ran.
        guard !names(in: "\(home)/\(instance)/\(run)/data-mount").isEmpty else { continue }
        throw ControlError(
          "\(directory) was copied while the cluster was running, so its files are inconsistent. Remove it, and "
            + advice)
      }
    }
    LineWriter.output.add(
      """
      warning: \(directory) is a copy of a cluster that was not stopped. If the cluster was running during the \
      copy, the files may be inconsistent; \(advice)
      """)
  }
  private static func names(in directory: String) -> [String] {
    (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
  }
}
