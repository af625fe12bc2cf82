import BorealisBackup
import BorealisCore
import BorealisDirectoryBackupSink
import BorealisSystem

extension BackupDestination {
  /// A directory, which is created when the first object is written.
  ///
  /// The backup never fills the disk: it leaves a quarter of the disk or 2 GiB free, whichever is less.
  ///
  /// - Parameters:
  ///   - path: The path of the directory.
  ///   - capacity: The maximum size of the backup; the restorable window shrinks to fit it.
  /// - Returns: A destination to pass to `Backup`.
  public static func directory(_ path: String, capacity: ByteCount? = nil) -> BackupDestination {
    directory(path, capacity: capacity, ofClusterIn: nil)
  }
  /// A directory whose mount point is recorded in the cluster directory `cluster`.
  ///
  /// After a restart, the sink uses the recorded mount point to detect that the backup's file system is not mounted.
  package static func directory(_ path: String, capacity: ByteCount?, ofClusterIn cluster: String?) -> BackupDestination
  {
    let absolutePath = absolute(path)
    let reserve = min(2 << 30, (DirectoryBackupSink.bytesOfDisk(at: absolutePath) ?? 0) / 4)
    let sink = DirectoryBackupSink(
      at: absolutePath, capacity: capacity?.value, keepingFree: reserve,
      mountRecord: cluster.map { $0 + "/backup.mount" })
    var destination = BackupDestination(absolutePath, sink: sink) { $0.hasPrefix("/") ? .directory($0) : nil }
    destination.directories = [absolutePath]
    return destination
  }
  /// The default destination of a cluster that is stored in local files, which is the folder `backup` in its directory.
  ///
  /// When the disk fills, the oldest backups give way to the volume.
  public static func beside(_ directory: String) -> BackupDestination {
    .directory(directory + "/backup", capacity: nil, ofClusterIn: directory)
  }
  /// Returns the absolute path, with symbolic links resolved in the part that exists.
  ///
  /// Other clusters and processes use this path to find the destination.
  private static func absolute(_ path: String) -> String {
    if Files.exists(path) || path.isEmpty { return FleetIdentity.absolutePath(path) }
    let name = path.split(separator: "/").last ?? ""
    let parent = absolute(Files.parent(of: String(path[..<name.endIndex])))
    return (parent == "/" ? "" : parent) + "/" + name
  }
}
