import BorealisSystem

/// Whom Linux ends first when memory is full.
///
/// It takes the largest process. Without a word from us that is this one, with the storage of the whole cluster, for
/// one query that takes too much.
public enum MemoryScore {
  private static let file = "/proc/self/oom_score_adj"
  /// What Debian gives PostgreSQL's first process, too.
  private static let protected = -900

  /// Lets the system end others before this process, where it may: as root.
  ///
  /// Programs that it starts inherit that; PostgreSQL takes it back for each connection.
  public static func protect() {
    guard geteuid() == 0, (own ?? protected) > protected else { return }
    let descriptor = open(file, O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    let text = "\(protected)"
    _ = write(descriptor, text, text.utf8.count)
  }
  /// What has PostgreSQL's processes, but for the first, count as any other; nothing where this process is not
  /// protected.
  ///
  /// Source: PostgreSQL's manual, "Linux Memory Overcommit".
  package static var environmentOfServers: [String] {
    (own ?? 0) < 0 ? ["PG_OOM_ADJUST_FILE=\(file)", "PG_OOM_ADJUST_VALUE=0"] : []
  }
  /// Takes the protection back from a server that runs its queries in a single process.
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
