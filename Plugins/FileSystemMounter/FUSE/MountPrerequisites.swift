import BorealisFileSystem
import BorealisSystem

/// Checks that this machine and user can mount, and explains how to fix what is missing.
enum MountPrerequisites {
  static let device = "/dev/fuse"
  static let helper = "fusermount3"
  private static let configuration = "/etc/fuse.conf"

  static func check(_ path: String, _ options: MountOptions, device: String) throws(MountError) {
    guard options.threads >= 1, options.threads <= options.threadsMax, options.threadsMax <= 1024 else {
      throw MountError(.system, path, "threads must be in 1...threadsMax, and threadsMax must be at most 1024")
    }
    let descriptor = open(device, O_RDWR | O_CLOEXEC)
    guard descriptor >= 0 else { throw MountError(.notPossible, path, advice(errno, device)) }
    close(descriptor)
    guard geteuid() != 0 else { return }
    guard helperPath != nil else {
      throw MountError(
        .notPossible, path,
        "\(helper) was not found, and unprivileged users need it to mount; run `apt-get install fuse3`")
    }
    if options.allowsOtherUsers, !allowsUsersToAllowOthers {
      throw MountError(
        .notPossible, path,
        "an unprivileged user can allow access by other users only if \(configuration) contains the line "
          + "`user_allow_other`")
    }
  }
  private static func advice(_ code: Int32, _ device: String) -> String {
    switch code {
    case ENOENT, ENODEV, ENXIO:
      "\(device) does not exist; run `modprobe fuse` on the machine, and start a container with `--device "
        + "\(device) --cap-add SYS_ADMIN --security-opt apparmor=unconfined`"
    case EACCES, EPERM:
      "user \(geteuid()) is not permitted to open \(device); run `chmod 666 \(device)` as root, and start a "
        + "container with `--device \(device)`"
    default: "\(device): \(String(cString: strerror(code)))"
    }
  }
  private static var allowsUsersToAllowOthers: Bool {
    (TextFile.lines(of: configuration) ?? []).contains { $0.trimmed == "user_allow_other" }
  }
  /// The path of the program that mounts for unprivileged users.
  static var helperPath: String? {
    let folders = (getenv("PATH").map { String(cString: $0) } ?? "").split(separator: ":").map(String.init)
    return (folders + ["/usr/bin", "/bin", "/usr/local/bin"]).map { "\($0)/\(helper)" }
      .first { access($0, X_OK) == 0 }
  }
}

/// Reads small system files, such as those in /proc and /etc.
enum TextFile {
  /// The read limit, which is far above the size of any expected file.
  private static let bytesMax = 4 << 20

  static func text(of path: String) -> String? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var part = [UInt8](repeating: 0, count: 16 << 10)
    while bytes.count < bytesMax {
      let count = read(descriptor, &part, part.count)
      if count < 0 { return nil }
      if count == 0 { break }
      bytes += part[..<count]
    }
    return String(decoding: bytes, as: UTF8.self)
  }
  static func lines(of path: String) -> [Substring]? { text(of: path)?.split(separator: "\n") }
}

extension Substring {
  /// The text without leading and trailing whitespace.
  var trimmed: Substring {
    var rest = self
    while rest.first?.isWhitespace == true { rest.removeFirst() }
    while rest.last?.isWhitespace == true { rest.removeLast() }
    return rest
  }
}
