import BorealisSystem

/// Controls which process Linux kills first when memory runs out.
///
/// By default, Linux kills the largest process. A large query could thus get the Borealis process killed instead of the
/// database server, which would also end the storage nodes that run in the Borealis process.
package enum MemoryScore {
  private static let file = "/proc/self/oom_score_adj"
  /// The OOM score adjustment of a protected process, which is the value that Debian gives PostgreSQL's postmaster.
  private static let protected = -900

  /// Makes the system kill other processes before this one, if this one runs as root.
  ///
  /// Child processes inherit this protection. `environmentOfServers` and `expose` remove it from the processes that run
  /// queries.
  package static func protect() {
    guard geteuid() == 0, (own ?? protected) > protected else { return }
    let descriptor = open(file, O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    let text = "\(protected)"
    _ = write(descriptor, text, text.utf8.count)
  }
  /// The environment that resets the score of PostgreSQL's backends; it is empty if this process is not protected.
  ///
  /// Source: PostgreSQL's manual, "Linux Memory Overcommit".
  package static var environmentOfServers: [String] {
    (own ?? 0) < 0 ? ["PG_OOM_ADJUST_FILE=\(file)", "PG_OOM_ADJUST_VALUE=0"] : []
  }
  /// Removes the inherited protection from a server, such as MySQL, that runs all its queries in one process.
  package static func expose(_ server: pid_t) {
    guard (own ?? 0) < 0 else { return }
    let descriptor = open("/proc/\(server)/oom_score_adj", O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    _ = write(descriptor, "0", 1)
    close(descriptor)
  }
  private static var own: Int? {
    SystemFiles.text(of: file)?.split(separator: "\n").first.flatMap { Int($0) }
  }
}
