import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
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
      "The retention period for point-in-time recovery, from 1d to 35d. Default for a new cluster: 1d.",
      valueName: "days"))
  var backupWindow: String?
  @Flag(
    inversion: .prefixedNo,
    help: """
      Write the backup to DIRECTORY/spool first and forward it from there. Use this option if the destination is \
      slow or sometimes unreachable.
      """)
  var backupSpool: Bool?

  var assignments: [Assignment?] {
    [
      Assignment("backupTo", backupTo, from: "--backup-to"),
      Assignment("backupSpool", backupSpool, from: "--backup-spool"),
      Assignment("backupDays", backupWindow, from: "--backup-window"),
    ]
  }
}

/// The new destination of a backup that a clone or a restored cluster depends on.
struct MovedSourceOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Where to find the source backup of a clone or a restore, if it has moved: a backup destination or a cluster \
      directory. You can repeat this option.
      """, valueName: "destination"))
  var backupSource: [String] = []

  func destinations() throws -> [BackupDestination] {
    try backupSource.map { written in
      let (place, _) = try BackupSource.destination(written)
      guard try !wait({ try await BackupHistory.all(in: place) }).isEmpty else {
        throw try wait { await BackupHistory.noBackups(in: place) }
      }
      return place
    }
  }
  func apply(to file: inout ClusterFile) throws {
    guard !backupSource.isEmpty else { return }
    // Unlike `destinations()`, this does not check that the backups exist. A systemd unit passes the option at every
    // start, and the cluster must still start after it has become independent and its source backup was deleted.
    file.backupSources = try backupSource.map { try BackupSource.destination($0).place.location }
  }
}

/// The options that select a backup.
struct SourceOptions: ParsableArguments {
  @Argument(help: "A cluster directory, or a backup destination (a directory or s3://bucket/prefix).") var source:
    String
  @Option(
    help: ArgumentHelp(
      "The cluster name or backup identifier to use if the destination contains several backups.", valueName: "name"))
  var backup: String?
  @OptionGroup var moved: MovedSourceOptions
  @OptionGroup var keys: SourceKeyOptions

  /// Returns these options with `key` added to the keys that are tried on the source backup.
  ///
  /// `key` is the value of `--key`, which encrypts the data that the command copies from the backup. If the backup has
  /// the same key, the user then needs to name it only once.
  func trying(_ key: String?) -> SourceOptions {
    var options = self
    if let key, key != "none" { options.keys.sourceKey.insert(key, at: 0) }
    return options
  }

  /// Opens the backup; if `point` is set and the source is a running cluster, that cluster first archives its commits.
  func open(for point: PointInTime? = nil) throws -> BackupSource {
    try BackupSource(source, named: backup, for: point, sources: try moved.destinations(), keys: try keys.names()) {
      printToStderr($0)
    }
  }
}

extension PointInTime {
  /// Parses a point in time, and prints how a date or a relative time was interpreted.
  static func echoing(_ written: String) throws -> PointInTime {
    let point = try PointInTimeParser.point(written).absolute
    if let text = PointInTimeParser.describe(point) { printToStderr("'\(printable(written))' means \(text)") }
    return point
  }
}
