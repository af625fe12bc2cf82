import BorealisBackup
import BorealisCore
import BorealisDirectoryBackupSink
import BorealisSystem

extension BackupDestination {
  /// A directory, which is made when the first object is written.
  ///
  /// It never fills its disk: it takes nothing more where less than a quarter of that, or 2 GiB, would stay free.
  /// - Parameters:
  ///   - path: the directory.
  ///   - capacity: what it holds at most; the window shrinks to fit.
  public static func directory(_ path: String, capacity: ByteCount? = nil) -> BackupDestination {
    let whole = absolute(path)
    let reserve = min(2 << 30, (DirectoryBackupSink.bytesOfDisk(at: whole) ?? 0) / 4)
    return BackupDestination(
      whole, sink: DirectoryBackupSink(at: whole, capacity: capacity?.value, keepingFree: reserve)
    ) {
      $0.hasPrefix("/") ? .directory($0) : nil
    }
  }
  /// Where a cluster on files is backed up unless it is told otherwise: in its directory, on a tenth of the disk at
  /// most.
  public static func beside(_ directory: String) -> BackupDestination {
    .directory(
      directory + "/backup", capacity: DirectoryBackupSink.bytesOfDisk(at: directory).map { ByteCount($0 / 10) })
  }
  /// The path from the root, without links as far as it exists: others find the place by it.
  private static func absolute(_ path: String) -> String {
    if Files.exists(path) || path.isEmpty { return FleetIdentity.whole(path) }
    let name = path.split(separator: "/").last ?? ""
    let parent = absolute(Files.parent(of: String(path[..<name.endIndex])))
    return (parent == "/" ? "" : parent) + "/" + name
  }
}
