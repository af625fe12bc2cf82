import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE
import Synchronization

/// A mount directory, with operations to inspect it, unmount it and remove stale mounts.
///
/// A mount is *stale* if the process that served it has ended.
struct MountPoint: Sendable {
  /// The file system type of Borealis mounts in /proc/self/mountinfo.
  static let type = "fuse.borealis"
  /// The time that `answer` waits for a mount to respond, after which the mount is assumed to be in use.
  private static let answerMilliseconds: UInt64 = 2000

  /// The path, absolute, without symbolic links.
  let path: String

  init(_ path: String) throws(MountError) {
    // The path of a stale mount cannot be resolved, but its parent's can.
    var text = path
    while text.count > 1, text.hasSuffix("/") { text.removeLast() }
    let cut = text.lastIndex(of: "/")
    let name = String(cut.map { text[text.index(after: $0)...] } ?? text[...])
    let parent = cut.map { $0 == text.startIndex ? "/" : String(text[..<$0]) } ?? "."
    if let whole = MountPoint.real(text) {
      self.path = whole
      return
    }
    guard let folder = MountPoint.real(parent), name != ".", name != "..", !name.isEmpty else {
      throw MountError(.unusableDirectory, path, "the directory does not exist")
    }
    self.path = folder == "/" ? "/" + name : folder + "/" + name
  }
  private static func real(_ path: String) -> String? {
    guard let found = realpath(path, nil) else { return nil }
    defer { free(found) }
    return String(cString: found)
  }

  // MARK: Inspection

  /// One line of /proc/self/mountinfo.
  struct Entry: Hashable {
    let minor: Int
    let type: String
  }
  /// The topmost mount at exactly this path.
  var entry: Entry? {
    var found: Entry?
    for line in TextFile.lines(of: "/proc/self/mountinfo") ?? [] {
      let parts = line.split(separator: " ")
      guard parts.count > 6, MountPoint.unescaped(parts[4]) == path, let dash = parts.firstIndex(of: "-"),
        dash + 1 < parts.count, let minor = parts[2].split(separator: ":").last.flatMap({ Int($0) })
      else { continue }
      found = Entry(minor: minor, type: String(parts[dash + 1]))
    }
    return found
  }
  /// Decodes a path from mountinfo, which escapes whitespace and backslashes as a backslash and three octal digits.
  private static func unescaped(_ text: Substring) -> String {
    var bytes: [UInt8] = []
    var rest = Array(text.utf8)[...]
    while let byte = rest.popFirst() {
      let digits = rest.prefix(3)
      if byte == 92, digits.count == 3, digits.allSatisfy({ (48...55).contains($0) }) {
        bytes.append(digits.reduce(UInt8(0)) { $0 &* 8 &+ ($1 - 48) })
        rest = rest.dropFirst(3)
      } else {
        bytes.append(byte)
      }
    }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Returns the Borealis mounts at or below a directory, innermost first.
  static func all(below directory: String) -> [MountPoint] {
    guard let root = real(directory) else { return [] }
    let paths = (TextFile.lines(of: "/proc/self/mountinfo") ?? []).compactMap { line -> String? in
      let parts = line.split(separator: " ")
      guard parts.count > 6, let dash = parts.firstIndex(of: "-"), dash + 1 < parts.count,
        parts[dash + 1] == MountPoint.type
      else { return nil }
      let path = unescaped(parts[4])
      return path == root || path.hasPrefix(root == "/" ? root : root + "/") ? path : nil
    }
    return Set(paths).sorted { $0.count == $1.count ? $0 < $1 : $0.count > $1.count }.map { MountPoint(checked: $0) }
  }
  private init(checked path: String) { self.path = path }

  /// Removes stale mounts, and checks that the path is an empty directory.
  func makeUsable() throws(MountError) {
    try removeDead()
    guard let folder = opendir(path) else {
      throw MountError(.unusableDirectory, path, String(cString: strerror(errno)))
    }
    defer { closedir(folder) }
    while let entry = readdir(folder) {
      let isDot = withUnsafeBytes(of: &entry.pointee.d_name) { name in
        name[0] == 46 && (name[1] == 0 || (name[1] == 46 && name[2] == 0))
      }
      if !isDot { throw MountError(.unusableDirectory, path, "the directory is not empty") }
    }
  }
  /// Removes the mounts that dead processes have left at this path.
  ///
  /// - Throws: An error if a mount is of another type, is still served, or cannot be removed.
  func removeDead() throws(MountError) {
    // Several mounts can be stacked at one path, and removing one uncovers the next.
    while let entry {
      guard entry.type == MountPoint.type else {
        throw MountError(.unusableDirectory, path, "a file system is already mounted there (\(entry.type))")
      }
      let answer = answer
      guard answer != EACCES else {
        throw MountError(
          .unusableDirectory, path,
          "another user has a mount there, and only that user can check whether it is active; stop the "
            + "process that serves it or, if there is none, run `umount -l \(path)` as root")
      }
      guard answer == ENOTCONN || answer == ECONNABORTED else {
        throw MountError(
          .unusableDirectory, path, "another process serves a mount there; unmount it, or stop that process")
      }
      let code = detach()
      guard code == 0 else {
        throw MountError(
          .system, path,
          "could not remove a stale mount (\(String(cString: strerror(code)))); run "
            + "`\(MountPrerequisites.helper) -u -z \(path)` as its owner, or `umount -l \(path)` as root")
      }
    }
  }
  /// Probes the mount with `statfs`, which the kernel never serves from a cache.
  ///
  /// The result is 0 for an active mount, `ENOTCONN` or `ECONNABORTED` for a stale one, `EACCES` if this user cannot
  /// check, and nil on a timeout. The probe runs on a separate thread, so that a hung server cannot block the caller.
  private var answer: Int32? {
    let shared = Shared()
    let path = path
    _ = WorkerThread {
      var numbers = borealis_statvfs()
      var code = statvfs(path, &numbers) == 0 ? 0 : errno
      // For a user without access to the mount, including root, the kernel returns zeros instead of an error.
      if code == 0, numbers.f_bsize == 0 { code = EACCES }
      shared.answer.withLock { $0 = code }
      shared.signal.raise()
    }
    guard shared.signal.wait(milliseconds: MountPoint.answerMilliseconds) else { return nil }
    return shared.answer.withLock { $0 }
  }
  private final class Shared: Sendable {
    let answer = Mutex<Int32?>(nil)
    let signal = ThreadSignal()
  }

  // MARK: Unmounting

  /// Unmounts, and returns 0 or an errno, which is EBUSY if files are open.
  func unmount() -> Int32 {
    if umount2(path, Int32(UMOUNT_NOFOLLOW)) == 0 { return 0 }
    let code = errno
    guard code == EPERM else { return code }
    // An unprivileged user must unmount through fusermount3, which reports no error code. Its failure is attributed to
    // open files, which are the only transient cause.
    return runHelper(["-u", "-q", "--", path]) ? 0 : EBUSY
  }
  /// Detaches the mount even if files are open, and returns 0 or an errno.
  func detach() -> Int32 {
    if umount2(path, Int32(MNT_DETACH | UMOUNT_NOFOLLOW)) == 0 { return 0 }
    let code = errno
    guard code == EPERM else { return code }
    return runHelper(["-u", "-z", "-q", "--", path]) ? 0 : EPERM
  }
  /// Aborts the kernel's connection, so that current and later calls fail, and detaches the mount.
  ///
  /// - Parameters:
  ///   - minor: The minor number of the mount's device.
  ///   - isThere: Whether the mount is still at this path.
  /// - Returns: False if this user cannot abort the connection, in which case nothing has changed.
  func abort(minor: Int, isThere: Bool) -> Bool {
    // Root can abort and detach in one call. Other users need the connection's `abort` file in /sys, which belongs to
    // the user who mounted and is missing in some containers.
    if isThere, umount2(path, Int32(MNT_FORCE | MNT_DETACH | UMOUNT_NOFOLLOW)) == 0 { return true }
    let descriptor = open("/sys/fs/fuse/connections/\(minor)/abort", O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    guard write(descriptor, "1", 1) == 1 else { return false }
    if isThere { _ = detach() }
    return true
  }
  /// Sends `count` concurrent `statfs` requests to wake the threads that are blocked reading /dev/fuse.
  ///
  /// The caller must have closed the device, so that the FUSE connection ends once those threads wake. The end of the
  /// connection makes all the requests fail, and the call then returns.
  func wake(_ count: Int) {
    let workers = (0..<count).map { _ in
      WorkerThread { [path] in
        var numbers = borealis_statvfs()
        _ = statvfs(path, &numbers)
      }
    }
    for worker in workers { worker.join() }
  }
  /// Runs `fusermount3`, and returns whether it has succeeded.
  private func runHelper(_ arguments: [String]) -> Bool {
    guard let path = MountPrerequisites.helperPath else { return false }
    return (try? ChildProcess.run(.inheriting(path, arguments), milliseconds: 60_000, failing: SystemError.self)) != nil
  }
}
