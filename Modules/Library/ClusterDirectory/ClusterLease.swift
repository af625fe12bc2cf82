import Foundation
import BorealisSystem

/// The lock file `up.pid`, called the lease, which shows whether a process runs the cluster in a directory.
///
/// `borealis up` locks the file and writes its process ID to it, so an ID without a lock means that the process was
/// killed. A graceful stop or `borealis down` empties the file. The file contains nothing but the ID, so that
/// `kill $(cat up.pid)` works. The file's inode number is recorded in `up.inode`, so that `isCopy` can recognize a copy
/// of the directory.
package final class ClusterLease: Sendable {
  /// The state of the cluster's process.
  package enum State: Hashable, Sendable {
    /// The cluster is stopped.
    case none
    /// A process is starting, running or stopping the cluster; `process` is 0 if the file contains no ID.
    case held(process: Int32)
    /// The process that ran the cluster was killed or has crashed.
    case left(process: Int32)
  }
  /// Returns the path of the file in a directory.
  package static func path(in directory: String) -> String { directory + "/up.pid" }

  private static func inodePath(in directory: String) -> String { directory + "/up.inode" }

  private let descriptor: Int32
  private let inodePath: String

  private init(_ descriptor: Int32, in directory: String) {
    self.descriptor = descriptor
    inodePath = Self.inodePath(in: directory)
  }
  deinit { Files.closeLocked(descriptor) }

  /// Returns the state of the cluster in a directory, without changing anything.
  package static func state(of directory: String) -> State {
    let file = open(path(in: directory), O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return .none }
    defer { Files.closeLocked(file) }
    let isFree = flock(file, LOCK_SH | LOCK_NB) == 0
    guard let process = number(in: file, as: Int32.self) else { return isFree ? .none : .held(process: 0) }
    return isFree ? .left(process: process) : .held(process: process)
  }
  /// Returns whether the directory is a copy of a cluster that was running or had been killed.
  ///
  /// The process has recorded the inode number of `up.pid` in `up.inode`. In a copy of the directory, `up.pid` has a
  /// different inode number.
  package static func isCopy(_ directory: String) -> Bool {
    let file = open(path(in: directory), O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    let inodeFile = open(inodePath(in: directory), O_RDONLY | O_CLOEXEC)
    guard inodeFile >= 0 else { return false }
    defer { close(inodeFile) }
    guard number(in: file, as: Int32.self) != nil, let recorded = number(in: inodeFile, as: UInt64.self) else {
      return false
    }
    return recorded != inode(of: file)
  }

  /// Takes the lease, or returns nil if another process has it.
  ///
  /// - Throws: An error if the file cannot be written.
  package static func take(_ directory: String) throws(ControlError) -> ClusterLease? {
    let path = path(in: directory)
    let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o644)
    guard file >= 0 else { throw ControlError("cannot write \(path): \(String(cString: strerror(errno)))") }
    let lease = ClusterLease(file, in: directory)
    guard flock(file, LOCK_EX | LOCK_NB) == 0 else { return nil }
    return lease
  }
  /// Writes this process's ID to the file, and returns whether it replaced the ID of a process that was killed.
  ///
  /// - Throws: An error if `up.pid` or `up.inode` cannot be written.
  package func mark() throws(ControlError) -> Bool {
    let wasMarked = Self.number(in: descriptor, as: Int32.self) != nil
    // `up.inode` is written first, because `isCopy` would otherwise be true while `up.pid` already has an ID and
    // `up.inode` still has an outdated number.
    let inodeFile = open(inodePath, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o644)
    defer { if inodeFile >= 0 { close(inodeFile) } }
    let inodeFailure =
      inodeFile >= 0 ? Self.write(Self.inode(of: descriptor), to: inodeFile) : String(cString: strerror(errno))
    if let failure = Self.write(UInt64(getpid()), to: descriptor) {
      throw ControlError("cannot write up.pid: \(failure)")
    }
    if let inodeFailure { throw ControlError("cannot write up.inode: \(inodeFailure)") }
    return wasMarked
  }
  /// Records that the cluster is stopped.
  ///
  /// If this fails, the cluster counts as killed, which only makes commands more cautious.
  package func clear() {
    _ = ftruncate(descriptor, 0)
    unlink(inodePath)
  }

  /// Replaces the contents of a file with a number, and returns the reason if that fails.
  private static func write(_ number: UInt64, to file: Int32) -> String? {
    let text = Array("\(number)\n".utf8)
    guard ftruncate(file, 0) == 0, pwrite(file, text, text.count, 0) == text.count else {
      return String(cString: strerror(errno))
    }
    // A failed flush matters only after a power loss, when the cluster would count as stopped instead of killed.
    _ = flushToDisk(file)
    return nil
  }
  /// Returns the number at the start of a file, or nil if there is none.
  private static func number<T: FixedWidthInteger>(in file: Int32, as type: T.Type) -> T? {
    var bytes = [UInt8](repeating: 0, count: 64)
    let count = pread(file, &bytes, bytes.count, 0)
    return T(String(decoding: bytes.prefix(max(0, count)), as: UTF8.self).prefix { !$0.isWhitespace })
  }
  private static func inode(of file: Int32) -> UInt64 {
    var status = stat()
    return fstat(file, &status) == 0 ? UInt64(status.st_ino) : 0
  }
}
