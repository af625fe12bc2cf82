import Foundation
import BorealisSystem

/// Who runs the cluster in a directory, or is meant to: the file `up.pid` there.
///
/// `borealis up` has the file locked as long as it lives, and leaves its number in it: who finds a number and no lock
/// knows that the cluster was not stopped, but killed. A stop in good order, or `borealis down`, empties the file.
/// It holds nothing but that number, so that `kill $(cat up.pid)` works. Its inode is noted in `up.inode`.
public final class ClusterLease: Sendable {
  /// What the file says.
  public enum State: Hashable, Sendable {
    /// Nobody runs the cluster, nor is meant to.
    case none
    /// A process runs it, or is about to, or has nearly ended.
    case held(process: Int32)
    /// The process that ran it has ended, and not in good order.
    case left(process: Int32)
  }
  /// The file of a directory.
  public static func path(in directory: String) -> String { directory + "/up.pid" }

  private static func inodePath(in directory: String) -> String { directory + "/up.inode" }

  private let descriptor: Int32
  private let inodePath: String

  private init(_ descriptor: Int32, in directory: String) {
    self.descriptor = descriptor
    inodePath = Self.inodePath(in: directory)
  }
  deinit { Files.closeLocked(descriptor) }

  /// Looks who runs the cluster in a directory; changes nothing.
  public static func state(of directory: String) -> State {
    let file = open(path(in: directory), O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return .none }
    defer { Files.closeLocked(file) }
    let isFree = flock(file, LOCK_SH | LOCK_NB) == 0
    guard let process = number(in: file, as: Int32.self) else { return isFree ? .none : .held(process: 0) }
    return isFree ? .left(process: process) : .held(process: process)
  }
  /// Whether the directory was copied while a process ran the cluster in the original, or after that was killed.
  ///
  /// The process has noted the inode of its file, and a copy of the file has another one.
  public static func isCopy(_ directory: String) -> Bool {
    let file = open(path(in: directory), O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    let note = open(inodePath(in: directory), O_RDONLY | O_CLOEXEC)
    guard note >= 0 else { return false }
    defer { close(note) }
    guard number(in: file, as: Int32.self) != nil, let noted = number(in: note, as: UInt64.self) else { return false }
    return noted != inode(of: file)
  }

  /// Becomes who runs the cluster; nil where somebody else is.
  ///
  /// - Throws: where the file cannot be written.
  public static func take(_ directory: String) throws(ControlError) -> ClusterLease? {
    let path = path(in: directory)
    let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o644)
    guard file >= 0 else { throw ControlError("cannot write \(path): \(String(cString: strerror(errno)))") }
    let lease = ClusterLease(file, in: directory)
    guard flock(file, LOCK_EX | LOCK_NB) == 0 else { return nil }
    return lease
  }
  /// Leaves this process's number: the cluster is meant to run from now on; whether it was before.
  ///
  /// - Throws: where the file cannot be written; others then take the cluster for one that was stopped, should this
  ///   process be killed.
  public func mark() throws(ControlError) -> Bool {
    let wasMarked = Self.number(in: descriptor, as: Int32.self) != nil
    // The inode comes first: beside an older one the new mark would look like a copy.
    let note = open(inodePath, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o644)
    defer { if note >= 0 { close(note) } }
    let noteFailure = note >= 0 ? Self.write(Self.inode(of: descriptor), to: note) : String(cString: strerror(errno))
    if let failure = Self.write(UInt64(getpid()), to: descriptor) {
      throw ControlError("cannot write up.pid: \(failure)")
    }
    if let noteFailure { throw ControlError("cannot write up.inode: \(noteFailure)") }
    return wasMarked
  }
  /// The cluster is not meant to run any more.
  public func clear() {
    _ = ftruncate(descriptor, 0)
    unlink(inodePath)
  }

  /// Makes a number all that a file holds; returns the reason where that fails.
  private static func write(_ number: UInt64, to file: Int32) -> String? {
    let text = Array("\(number)\n".utf8)
    guard ftruncate(file, 0) == 0, pwrite(file, text, text.count, 0) == text.count else {
      return String(cString: strerror(errno))
    }
    // Where that fails, the number is lost with the machine's power at worst.
    _ = fsync(file)
    return nil
  }
  /// The number that a file begins with; nil where it has none.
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
