import Borealis
import BorealisS3
import BorealisSystem

extension ClusterFile {
  /// What `backupTo` says where there is to be no backup.
  public static let noBackup = "none"

  /// The backup that is described, of a cluster in `directory`.
  public func backup(in directory: String) throws(ControlError) -> Backup {
    var backup = backupTo == Self.noBackup ? Backup.off : Backup(window: .days(backupDays ?? 1))
    if let backupTo, backup.isOn {
      // A path that somebody has written into the file is meant from there.
      let isWhole = backupTo.hasPrefix("/") || backupTo.contains("://")
      backup.place = try BackupDestination(written: isWhole ? backupTo : "\(directory)/\(backupTo)")
    }
    backup.sources = [.ofAnyKind]
    return backup
  }
  /// Puts the spool in front of the backup's place, where one is described.
  ///
  /// It begins to forward at once, so only the process that runs the cluster calls this.
  public func addSpool(to configuration: inout ClusterConfiguration, in directory: String) {
    guard backupSpool == true, let place = configuration.backup.place else { return }
    configuration.backup.place = place.spooled(in: Self.spool(in: directory))
  }
  /// Whether the spool has objects that the backup's place lacks; blocks.
  public static func hasSpooled(in directory: String) -> Bool {
    Files.names(in: directory + "/spool").contains { !$0.hasPrefix(".") && !$0.hasPrefix("zz.") }
  }
  private static func spool(in directory: String) -> any BackupSink {
    let tenth = DirectoryBackupSink.bytesOfDisk(at: directory).map { ByteCount($0 / 10) }
    return BackupDestination.directory(directory + "/spool", capacity: tenth).sink
  }
}

extension BackupDestination {
  /// A place as people write it: `s3://bucket/prefix`, or a directory.
  public init(written address: String) throws(ControlError) {
    guard address.contains("://") else {
      self = .directory(address)
      return
    }
    guard address.hasPrefix("s3://") else {
      throw ControlError("invalid backup destination '\(address)'; specify a directory or s3://bucket/prefix")
    }
    #if S3
      do throws(BackupSinkError) { self = try .s3(address) } catch { throw ControlError("\(address): \(error.detail)") }
    #else
      throw ControlError(
        "cannot access \(address): this program was built without the trait S3; build it with `make tool`")
    #endif
  }
  /// Holds nothing itself, and opens every address that people can write.
  public static var ofAnyKind: BackupDestination {
    BackupDestination("any", sink: InMemoryBackupSink(capacity: 0)) {
      $0.hasPrefix("memory:") ? nil : try? BackupDestination(written: $0)
    }
  }
}
