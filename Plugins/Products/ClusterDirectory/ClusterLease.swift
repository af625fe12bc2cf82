import Foundation
import BorealisSystem

/// Who runs the cluster in a directory, or is meant to: the file `up.pid` there.
///
/// `borealis up` has the file locked as long as it lives, and leaves its number in it: who finds a number and no lock
/// knows that the cluster was not stopped, but killed. A stop in good order, or `borealis down`, empties the file.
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

  private let descriptor: Int32

  private init(_ descriptor: Int32) { self.descriptor = descriptor }
  deinit { close(descriptor) }

  /// Looks who runs the cluster in a directory; changes nothing.
  public static func state(of directory: String) -> State {
    let file = open(path(in: directory), O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return .none }
    defer { close(file) }
    let isFree = flock(file, LOCK_SH | LOCK_NB) == 0
    guard let process = Note(of: file)?.process else { return isFree ? .none : .held(process: 0) }
    return isFree ? .left(process: process) : .held(process: process)
  }
  /// Whether the directory was copied while a process ran the cluster in the original, or after that was killed.
  ///
  /// The number that the process has left names its file, too, and a copy is another one.
  public static func isCopy(_ directory: String) -> Bool {
    let file = open(path(in: directory), O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    return Note(of: file).map { $0.inode != inode(of: file) } ?? false
  }

  /// Becomes who runs the cluster; nil where somebody else is.
  ///
  /// - Throws: where the file cannot be written.
  public static func take(_ directory: String) throws(ControlError) -> ClusterLease? {
    let path = path(in: directory)
    let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o644)
    guard file >= 0 else { throw ControlError("\(path) cannot be written: \(String(cString: strerror(errno)))") }
    let lease = ClusterLease(file)
    guard flock(file, LOCK_EX | LOCK_NB) == 0 else { return nil }
    return lease
  }
  /// Leaves this process's number: the cluster is meant to run from now on; whether it was before.
  ///
  /// - Throws: where the file cannot be written; others then take the cluster for one that was stopped, should this
  ///   process be killed.
  public func mark() throws(ControlError) -> Bool {
    let wasMarked = Note(of: descriptor) != nil
    let text = Array("\(getpid()) \(ClusterLease.inode(of: descriptor))\n".utf8)
    guard ftruncate(descriptor, 0) == 0, pwrite(descriptor, text, text.count, 0) == text.count else {
      throw ControlError("up.pid cannot be written: \(String(cString: strerror(errno)))")
    }
    // Where that fails, the mark is lost with the machine's power at worst.
    _ = fsync(descriptor)
    return wasMarked
  }
  /// The cluster is not meant to run any more.
  public func clear() { _ = ftruncate(descriptor, 0) }

  /// What a process has left.
  private struct Note {
    let process: Int32
    let inode: UInt64

    init?(of file: Int32) {
      var bytes = [UInt8](repeating: 0, count: 64)
      let count = pread(file, &bytes, bytes.count, 0)
      let parts = String(decoding: bytes.prefix(max(0, count)), as: UTF8.self).split { $0 == " " || $0 == "\n" }
      guard parts.count == 2, let process = Int32(parts[0]), let inode = UInt64(parts[1]) else { return nil }
      (self.process, self.inode) = (process, inode)
    }
  }
  private static func inode(of file: Int32) -> UInt64 {
    var status = stat()
    return fstat(file, &status) == 0 ? UInt64(status.st_ino) : 0
  }
}
