import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisService

/// Where a cluster is backed up to, and for how long.
struct BackupOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The backup destination: a directory, s3://bucket/prefix, or none. Default: DIRECTORY/backup.",
      valueName: "destination"))
  var backupTo: String?
  @Option(
    help: ArgumentHelp(
      "The retention period for point-in-time recovery, from 1d to 35d. Default: 1d.", valueName: "days"))
  var backupWindow: String?
  @Flag(
    inversion: .prefixedNo,
    help: """
      Write the backup to DIRECTORY/spool first and forward it from there. Use this option if the destination is \
      slow or sometimes unreachable.
      """)
  var backupSpool: Bool?

  func applied(to described: ClusterFile, in directory: String) throws(ControlError) -> ClusterFile {
    var file = described
    var isNewDestination = false
    if let backupTo { isNewDestination = try file.setBackupDestination(backupTo) }
    if let note = file.noteOnBackupEndpoint { tell(note) }
    if let backupSpool { file.backupSpool = backupSpool ? true : nil }
    if backupSpool == true, file.backupTo == nil || file.backupTo == ClusterFile.noBackup {
      throw ControlError("--backup-spool requires a backup destination; specify one with --backup-to")
    }
    if isNewDestination || file.backupSpool == nil, described.backupSpool == true,
      ClusterFile.hasSpooled(in: directory)
    {
      throw ControlError(
        """
        cannot change the backup settings: \(directory)/spool contains commits that have not reached \
        \(described.backupTo ?? "the backup"); run the cluster with its current settings until `borealis status` \
        shows no backlog, or remove the spool directory to discard that part of the backup
        """)
    }
    guard let backupWindow else { return file }
    let days = Double(backupWindow) ?? PointInTimeParser.span(backupWindow).map { $0 / .days(1) }
    guard let whole = days.flatMap({ Int(exactly: $0) }), (1...35).contains(whole) else {
      throw ControlError("invalid value '\(backupWindow)' for --backup-window: specify 1 to 35 whole days, such as 7d")
    }
    file.backupDays = whole
    return file
  }
}

/// Which backup is meant.
struct SourceOptions: ParsableArguments {
  @Argument(help: "A cluster directory, or a backup destination (a directory or s3://bucket/prefix).") var source:
    String
  @Option(
    help: ArgumentHelp(
      "The cluster name or backup identifier to use if the destination contains several backups.", valueName: "name"))
  var backup: String?

  func open(isCompleted: Bool = true) throws -> BackupSource {
    try BackupSource(source, named: backup, isCompleted: isCompleted)
  }
}
