import BorealisSystem

/// Tells a local disk from the file systems on which a cache would be no faster than the storage nodes.
enum LocalDisk {
  /// The types in `/proc/self/mountinfo` that keep their files in memory or on another machine, without a subtype.
  private static let otherTypes: Set<Substring> = [
    "tmpfs", "ramfs", "devtmpfs", "nfs", "nfs4", "cifs", "smb3", "ceph", "9p", "virtiofs", "afs", "lustre", "gpfs",
    "gfs2", "ocfs2", "beegfs", "vboxsf", "fuse",
  ]

  /// Returns whether an existing directory is on a local disk; blocks.
  static func holds(_ directory: String) -> Bool {
    holds(resolved(directory), mounts: Files.text(of: "/proc/self/mountinfo", bytesMax: 64 << 20) ?? "")
  }
  static func holds(_ path: String, mounts: String) -> Bool {
    // proc(5): the fifth field is the mount point, with octal escapes, and the type is the third field from the end.
    let escapes: [Character: String] = [" ": #"\040"#, "\t": #"\011"#, "\n": #"\012"#, "\\": #"\134"#]
    let parts: [Substring] = path.map { escapes[$0] ?? String($0) }.joined().split(separator: "/")
    var (depth, type): (Int, Substring) = (0, "")
    for line in mounts.split(separator: "\n") {
      let fields: [Substring] = line.split(separator: " ", omittingEmptySubsequences: false)
      guard fields.count >= 10, case let point = fields[4].split(separator: "/") else { continue }
      if point.count >= depth, parts.starts(with: point) { (depth, type) = (point.count, fields[fields.count - 3]) }
    }
    return !otherTypes.contains(type.prefix { $0 != "." })
  }
  /// Returns an absolute path without symbolic links, or `path` itself if it does not exist.
  static func resolved(_ path: String) -> String {
    guard let found = realpath(path, nil) else { return path }
    defer { free(found) }
    return String(cString: found)
  }
}
