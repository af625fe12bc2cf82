import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisMySQL
import BorealisPostgreSQL
import BorealisSQLShell
import BorealisSystem

extension BackupSource {
  /// The time after which the hold of an export expires, in case its process is killed.
  private static let exportHold: Duration = .days(7)

  /// Writes the database as of `point` as files that need nothing of Borealis; blocks.
  ///
  /// The files are read straight from the backup. A temporary clone would need a mount and a second copy of all that
  /// recovery writes, and would replace the superuser's password.
  ///
  /// - Parameter overrides: The server parameters that replace those of the cluster.
  package func export(
    _ point: ArchivedPoint, to target: ExportTarget, overrides: [String: String],
    onProgress: @escaping (ExportJob.Progress) -> Void
  ) throws -> ExportJob.Outcome {
    let (kind, definition): (EngineKind, BackupDefinition?) = (try .named(manifest().engine), try self.definition())
    let (hold, owner): (String, String) = (BackupHistory.newHoldName(), "an export to \(target.path)")
    if let abandoned = target.abandonedHold { release(hold: abandoned, warnsOnFailure: false) }
    try target.begin(hold: hold)
    let expires: UInt64 = SystemClock.wallClock + Self.exportHold.nanoseconds
    let rejection: BackupSinkError? = try wait {
      try await history.refuseIfDamaged(point, places)
      return try await history.readableOrigin(at: point, as: hold, for: owner, isCopied: true, expires: expires, places)
        .rejection
    }
    defer { if rejection == nil { release(hold: hold) } }
    var job: ExportJob = ExportJob(
      files: try files(at: point), workDirectory: target.workDirectory, destination: target.path)
    (job.parameters, job.overrides) = (definition?.original.engineParameters ?? [:], overrides)
    (job.superuser, job.onProgress) = (definition?.original.superuser, onProgress)
    job.checkCancellation = checkCancellation
    var outcome: ExportJob.Outcome = try Self.run(job, for: kind)
    try checkCancellation()
    try target.commit(outcome.data)

    let missing: String = (definition?.withheld ?? []).filter { overrides[$0] == nil }.joined(separator: ", ")
    if !missing.isEmpty { outcome.notes.append("These parameters may hold credentials and are left out: \(missing).") }
    if definition == nil, kind.isServer { outcome.notes.append("The backup does not have the cluster's parameters.") }
    if try manifest().isEncrypted { outcome.notes.append("The cluster is encrypted, but the export is not.") }
    return outcome
  }
  private static func run(_ job: ExportJob, for kind: EngineKind) throws -> ExportJob.Outcome {
    if kind.dialect == .postgresql { return try PostgreSQLExport(job).run() }
    guard kind.isServer else {
      // SQLite's commits reach the volume atomically, so its files need no recovery.
      let data: String = job.workDirectory + "/data"
      try job.copy("/", to: data, owner: nil) { _ in true }
      return ExportJob.Outcome(data: data)
    }
    #if MySQL
      return try MySQLExport(job, flavor: kind.name == MySQLFlavor.mysql.name ? .mysql : .mariadb).run()
    #else
      throw ControlError(
        "this build of borealis does not include the \(kind.title) engine; rebuild it with the trait MySQL")
    #endif
  }
}
