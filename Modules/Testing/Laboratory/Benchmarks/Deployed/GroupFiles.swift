import BorealisSystem
import Foundation

/// The files through which the benchmarks manage control groups; all calls block.
enum GroupFiles {
  static let root: String = "/sys/fs/cgroup"
  static var isVersion1: Bool { Files.exists(root + "/blkio/blkio.throttle.write_iops_device") }
  /// Whether top-level groups of cgroup v2 can limit both I/O and memory.
  static var hasVersion2Controllers: Bool {
    let controllers = Files.text(of: root + "/cgroup.subtree_control")?.split(whereSeparator: \.isWhitespace) ?? []
    return controllers.contains("io") && controllers.contains("memory")
  }

  /// Returns the path of this process's group within a controller's hierarchy; that of cgroup v2 has an empty name.
  static func ownGroup(of controller: String) -> String {
    let line = Files.text(of: "/proc/self/cgroup")?.split(separator: "\n").first { $0.contains(":\(controller):/") }
    return String(line?.drop { $0 != "/" } ?? "/")
  }
  static func set(_ path: String, to text: String) throws {
    let file = open(path, O_WRONLY | O_CLOEXEC)
    defer { if file >= 0 { close(file) } }
    guard file >= 0, write(file, text, text.utf8.count) > 0 else {
      throw BenchError("could not write `\(text)` to \(path): \(Files.reason())")
    }
  }
  static func create(_ group: String) throws {
    guard mkdir(group, 0o755) == 0 else { throw BenchError("could not create \(group): \(Files.reason())") }
  }
  static func remove(_ group: String) throws {
    // Killed processes stay in the group until they have exited.
    for _ in 0..<500 {
      if rmdir(group) == 0 || errno == ENOENT { return }
      usleep(20_000)
    }
    throw BenchError("could not remove \(group); run `rmdir` on it")
  }
}
