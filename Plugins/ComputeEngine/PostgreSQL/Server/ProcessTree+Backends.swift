import BorealisSystem

// Inspecting a server's processes by their titles.
extension ProcessTree {
  /// Returns whether a new connection is waiting for a lock on a system catalog or a database.
  ///
  /// Its backend then has a title such as "postgres: shop orders [local] authentication waiting".
  static func hasClientWaitingForLock(below server: pid_t) -> Bool {
    descendants(of: server).contains { pid in
      let title = SystemFiles.text(of: "/proc/\(pid)/cmdline")?.prefix { $0 != "\0" } ?? ""
      return title.hasSuffix(" authentication waiting") || title.hasSuffix(" startup waiting")
    }
  }

  /// Kills the backends whose postmaster has died and whose working directory is in or below `directory`.
  ///
  /// Some of these backends do not exit by themselves. A backend that waits for a lock that a killed backend held hangs
  /// forever, as does its client.
  static func killOrphans(below directory: String) {
    for name in SystemFiles.names(in: "/proc") {
      guard let pid = pid_t(name), isServer(pid), let place = SystemFiles.target(of: "/proc/\(pid)/cwd"),
        place == directory || place.hasPrefix(directory + "/"),
        let title = SystemFiles.text(of: "/proc/\(pid)/cmdline"), let parent = parent(of: pid), !isServer(parent)
      else { continue }
      if title.hasPrefix("postgres: ") { _ = signal(pid, SIGKILL) }
      // The option `-b` marks a postmaster that `pg_upgrade` has started. Such a postmaster is stopped too, because it
      // would otherwise keep running after an interrupted upgrade.
      if title.split(separator: "\0").contains("-b") { _ = signal(pid, SIGQUIT) }
    }
  }
  private static func isServer(_ pid: pid_t) -> Bool {
    SystemFiles.target(of: "/proc/\(pid)/exe")?.split(separator: "/").last?.hasPrefix("postgres") == true
  }
}
