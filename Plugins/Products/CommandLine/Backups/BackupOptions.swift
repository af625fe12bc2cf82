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

  func applied(to described: ClusterFile) throws(ControlError) -> ClusterFile {
    var file = described
    if let backupTo {
      file.backupTo = backupTo == ClusterFile.noBackup ? backupTo : try BackupPlace(written: backupTo).address
    }
    guard let backupWindow else { return file }
    let days = Double(backupWindow) ?? WrittenMoment.span(backupWindow).map { $0 / .days(1) }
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
