import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisSystem
import Foundation

/// The directory that an export creates.
///
/// The export is built beside it and then renamed, so the directory is either complete or as it was. All calls block.
package final class ExportTarget {
  /// The file that marks a work directory as that of an export, and that has the name of its hold.
  private static let holdName: String = "export.hold"

  /// The absolute path of the directory.
  package let path: String
  /// The directory in which the export is built.
  let workDirectory: String
  /// The hold that a killed attempt may have left in the backup.
  let abandonedHold: String?
  private let lock: Int32

  /// Checks and locks the directory, and removes what a killed attempt has left.
  package init(_ directory: String) throws {
    let path: String = try Self.check(directory)
    let work: String = path + ".incomplete"
    if !Files.exists(Files.parent(of: path)) { try Files.makeDirectory(Files.parent(of: path), mode: 0o755) }
    guard mkdir(work, 0o700) == 0 || errno == EEXIST else {
      throw ControlError("cannot create \(work), in which the export is built: \(Files.reason())")
    }
    let lock: Int32 = open(work, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
    let hold: String? = Files.text(of: "\(work)/\(Self.holdName)")
    let problem: String? =
      if lock >= 0, flock(lock, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
        "another command is exporting to \(path); wait for it to finish"
      } else if lock < 0 || Files.owner(of: work) != geteuid() || hold == nil && !Files.names(in: work).isEmpty {
        "the export would be built in \(work), which is in use for something else; move it, or choose another directory"
      } else { nil }
    if let problem {
      close(lock)
      throw ControlError(problem)
    }
    (self.path, self.lock, workDirectory, abandonedHold) = (path, lock, work, hold)
    clear()
  }
  deinit {
    clear()
    unlink("\(workDirectory)/\(Self.holdName)")
    rmdir(workDirectory)
    Files.closeLocked(lock)
  }
  private func clear() {
    for name in Files.names(in: workDirectory) where name != Self.holdName {
      Files.removeAll("\(workDirectory)/\(name)")
    }
  }
  /// Throws if an export cannot take the place of a directory, and otherwise returns its absolute path.
  @discardableResult
  package static func check(_ directory: String) throws(ControlError) -> String {
    let path: String = URL(fileURLWithPath: RestoreTarget.resolved(directory)).standardizedFileURL.path
    var status: stat = stat()
    guard lstat(path, &status) == 0 else { return path }
    guard status.st_mode & S_IFMT != S_IFDIR || Files.device(of: path) == Files.device(of: Files.parent(of: path))
    else {
      throw ControlError("\(path) is a mount point; specify a new directory in it, such as \(path)/data")
    }
    guard status.st_mode & S_IFMT == S_IFDIR, Files.names(in: path).isEmpty else {
      throw ControlError(
        "\(path) exists and is not an empty directory; an export overwrites nothing, so choose another")
    }
    return path
  }

  /// Records the name of the hold that this attempt is about to write, and lets a server's user enter the directory.
  func begin(hold: String) throws {
    try Files.write(hold, to: "\(workDirectory)/\(Self.holdName)", mode: 0o600)
    try Files.makeDirectory(workDirectory, mode: 0o711)
  }
  /// Moves a finished directory into place; durable on return.
  ///
  /// The rename fails if another program has meanwhile put anything there.
  func commit(_ data: String) throws {
    try ExportJob.flush(data)
    try Files.move(data, to: path)
  }
}
