import BorealisSystem
import Foundation

/// The directory into which a restore, a clone or a salvage writes a new cluster.
///
/// The directory can be a mount point, which cannot be replaced by a rename. The cluster is therefore built in a
/// subdirectory, whose entries are then moved up. `cluster.json` is moved last, so that the directory is recognized as
/// a cluster only when all files are in place. All calls block.
package final class RestoreTarget {
  static let stagingName = "restore.incomplete"
  /// The file that lists the entries being moved out of the subdirectory, so that a later attempt can remove them.
  ///
  /// A later attempt does so only if this one was interrupted before it moved `cluster.json`.
  private static let movedName = ".moved"
  private static let holdName = ".hold"

  /// The absolute path of the directory.
  package let path: String
  /// The subdirectory in which the cluster is built.
  package var staging: String { "\(path)/\(Self.stagingName)" }
  /// The name of the hold that an interrupted attempt may have left in the backup that it was restoring.
  package let abandonedHold: String?
  private let lock: Int32
  private let wasCreated: Bool

  /// Returns the directory that `directory` refers to, following a symbolic link that belongs to this user or to root.
  ///
  /// Any other link is left for `ClusterDirectory.prepare` to refuse.
  package static func resolved(_ directory: String) -> String {
    var path = directory
    while path.count > 1, path.hasSuffix("/") || path.hasSuffix("/.") { path.removeLast() }
    guard Files.target(of: path) != nil, Files.exists(path), [0, geteuid()].contains(Files.owner(of: path)) else {
      return directory
    }
    return URL(fileURLWithPath: path).resolvingSymlinksInPath().path
  }
  /// Throws if a directory contains anything but `lost+found`, stale lock files and an interrupted attempt's files.
  package static func checkIsEmpty(_ directory: String) throws(ControlError) {
    var own = ["lost+found", stagingName] + movedNames(in: directory)
    // A `borealis up` that failed, for example in a systemd unit, leaves its lock files behind.
    if ClusterLease.state(of: directory) == .none { own += ["up.pid", "up.inode"] }
    guard Files.names(in: directory).allSatisfy(own.contains) else {
      throw ControlError("cannot create the cluster: \(directory) is not empty; specify a new directory")
    }
  }
  /// Throws if a directory contains an unfinished restore or clone.
  ///
  /// Such a directory has no `cluster.json` yet, so a caller could otherwise take it for a new directory, and create an
  /// empty cluster there.
  package static func checkNoneIsUnfinished(in directory: String) throws(ControlError) {
    guard Files.exists("\(directory)/\(stagingName)") else { return }
    throw ControlError(
      "\(directory) contains an unfinished restore, clone or salvage; wait for that command, or run it again if it "
        + "was interrupted")
  }
  private static func movedNames(in directory: String) -> [String] {
    // Once `cluster.json` is there, the files belong to a complete cluster.
    guard !Files.exists(ClusterFile.path(in: directory)) else { return [] }
    let listed = Files.text(of: "\(directory)/\(stagingName)/\(movedName)")?.split(separator: "\n") ?? []
    return Files.names(in: directory).filter { listed.contains($0[...]) }
  }

  /// Creates and locks the directory, and removes what an interrupted attempt has left.
  package init(_ directory: String) throws(ControlError) {
    let (path, isNew) = (URL(fileURLWithPath: directory).standardizedFileURL.path, !Files.exists(directory))
    try ClusterDirectory.prepare(path)
    let lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard lock >= 0 else { throw ControlError("cannot open \(directory): \(Files.reason())") }
    do throws(ControlError) {
      // Some network file systems cannot lock a directory, so the restore is refused only if another command holds the
      // lock.
      guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
        throw ControlError("another command is creating a cluster in \(directory); wait for it to finish")
      }
      try Self.checkIsEmpty(path)
    } catch {
      Files.closeLocked(lock)
      throw error
    }
    self.path = path
    self.lock = lock
    wasCreated = isNew
    abandonedHold = Files.text(of: "\(path)/\(Self.stagingName)/\(Self.holdName)")
    clear()
  }
  deinit { Files.closeLocked(lock) }

  /// Creates the subdirectory, and records the name of the hold that this attempt is about to write.
  package func begin(hold: String?) throws {
    try Files.makeDirectory(staging, mode: 0o700)
    if let hold { try Files.write(hold, to: "\(staging)/\(Self.holdName)", mode: 0o600) }
  }
  /// Moves the cluster into the directory; durable on return.
  package func commit() throws {
    let last = "cluster.json"
    try DirectoryIdentity(of: path).save(in: staging)
    let listed = Files.names(in: staging)
    // `Files.names` returns no names on an error. Without this check, `cluster.json` would be moved without the volume.
    guard listed.contains(last) else { throw ControlError("cannot list the files in \(staging); try again") }
    let names = listed.filter { $0 != Self.holdName && $0 != last }
    try Files.write(names.joined(separator: "\n"), to: "\(staging)/\(Self.movedName)", mode: 0o600)
    for name in names + [last] { try Files.move("\(staging)/\(name)", to: "\(path)/\(name)") }
    Files.removeAll(staging)
  }
  /// Removes everything that this attempt has written, including the directory if it did not exist before.
  package func discard() {
    Files.removeAll(ClusterFile.path(in: path))
    clear()
    if wasCreated { rmdir(path) }
  }
  private func clear() {
    for name in Self.movedNames(in: path) { Files.removeAll("\(path)/\(name)") }
    Files.removeAll(staging)
  }
}
