import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisService

/// Where a cluster is backed up to, and for how long.
struct BackupOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Where it is backed up to: a directory, s3://bucket/prefix, or none. Default: DIRECTORY/backup.",
      valueName: "place"))
  var backupTo: String?
  @Option(help: ArgumentHelp("How far back any commit can be restored, 1d to 35d. Default: 1d.", valueName: "days"))
  var backupWindow: String?
  @Flag(
    inversion: .prefixedNo,
    help: "Write to DIRECTORY/spool and forward from there, for a place that is slow or sometimes away.")
  var backupSpool: Bool?

  func applied(to described: ClusterFile, in directory: String) throws(ControlError) -> ClusterFile {
    var file = described
    if let backupTo {
      file.backupTo = backupTo == ClusterFile.noBackup ? backupTo : try BackupDestination(written: backupTo).address
    }
    if let backupSpool { file.backupSpool = backupSpool ? true : nil }
    if backupSpool == true, file.backupTo == nil || file.backupTo == ClusterFile.noBackup {
      throw ControlError("--backup-spool needs a place to forward to: give --backup-to")
    }
    if file.backupTo != described.backupTo || file.backupSpool == nil, described.backupSpool == true,
      ClusterFile.hasSpooled(in: directory)
    {
      throw ControlError(
        "\(directory)/spool has commits that \(described.backupTo ?? "the backup") lacks: start the cluster as it is until"
          + " `status` shows no backlog, or remove that folder to give them up")
    }
    guard let backupWindow else { return file }
    let days = Double(backupWindow) ?? PointInTimeParser.span(backupWindow).map { $0 / .days(1) }
    guard let whole = days.flatMap({ Int(exactly: $0) }), (1...35).contains(whole) else {
      throw ControlError("--backup-window is 1 to 35 whole days, such as 7d, and not '\(backupWindow)'")
    }
    file.backupDays = whole
    return file
  }
}

/// Which backup is meant.
struct SourceOptions: ParsableArguments {
  @Argument(help: "A cluster's directory, or a place of backups: a directory, or s3://bucket/prefix.") var source:
    String
  @Option(
    help: ArgumentHelp(
      "Where the place has several backups: a cluster's name, or a backup's identifier.", valueName: "name"))
  var backup: String?

  func open(isCompleted: Bool = true) throws -> BackupSource {
    try BackupSource(source, named: backup, isCompleted: isCompleted)
  }
}
