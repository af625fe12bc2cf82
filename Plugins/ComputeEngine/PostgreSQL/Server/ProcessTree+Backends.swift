import BorealisSystem

// What the titles of a server's processes tell.
extension ProcessTree {
  /// Whether a new connection to a server waits for a lock, which somebody has on a catalog or a database.
  ///
  /// Its process says so in its title: "postgres: shop orders [local] authentication waiting".
  static func hasClientWaitingForLock(below server: pid_t) -> Bool {
    descendants(of: server).contains { pid in
      let title = SystemFiles.text(of: "/proc/\(pid)/cmdline")?.prefix { $0 != "\0" } ?? ""
      return title.hasSuffix(" authentication waiting") || title.hasSuffix(" startup waiting")
    }
  }

  /// Ends servers' backends that work in a directory, or below it, and have no postmaster any more.
  ///
  /// Not each of them notices by itself: one that waits for a lock which another one held at its end waits for ever,
  /// and its client with it.
  static func killOrphans(below directory: String) {
    for name in SystemFiles.names(in: "/proc") {
      guard let pid = pid_t(name), isServer(pid), let place = SystemFiles.target(of: "/proc/\(pid)/cwd"),
        place == directory || place.hasPrefix(directory + "/"),
        let title = SystemFiles.text(of: "/proc/\(pid)/cmdline"), let parent = parent(of: pid), !isServer(parent)
      else { continue }
      if title.hasPrefix("postgres: ") { _ = signal(pid, SIGKILL) }
      // A server that `pg_upgrade` has started does not end with the process that runs the cluster.
      if title.split(separator: "\0").contains("-b") { _ = signal(pid, SIGQUIT) }
    }
  }
  private static func isServer(_ pid: pid_t) -> Bool {
    SystemFiles.target(of: "/proc/\(pid)/exe")?.split(separator: "/").last?.hasPrefix("postgres") == true
  }
}
