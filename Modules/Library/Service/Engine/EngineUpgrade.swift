import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation

/// Upgrades the running cluster in a directory to another major version, after a rehearsal on a clone; blocks.
package struct EngineUpgrade {
  /// The outcome of an upgrade.
  package struct Report {
    package let from: Int
    /// The snapshot that has the last commit of the old version.
    package let snapshot: String
    /// The time for which the cluster had no writer.
    package let milliseconds: Int
    package let warning: String?
  }
  private let directory: String
  private let version: Int
  private let onProgress: (String) -> Void
  /// The path of the `borealis` executable that runs the clone for the rehearsal.
  package var program = ToolProgram.path
  /// The directory of that clone, which must not exist, or nil for a temporary one.
  package var rehearsalDirectory: String?

  package init(_ directory: String, to version: Int, onProgress: @escaping (String) -> Void) {
    self.directory = directory
    self.version = version
    self.onProgress = onProgress
  }

  /// Checks the cluster, and upgrades a clone of it; returns the cluster's major version and the clone's downtime.
  package func rehearse() throws -> (from: Int, milliseconds: Int) {
    try ClusterFile.existing(in: directory).require(.majorUpgrade)
    let from = try perform(EngineOperation.checkUpgrade(to: version), in: directory)["from"].flatMap { Int($0) } ?? 0
    guard try ClusterFile.load(from: directory)?.backupTo != ClusterFile.noBackup else {
      throw ControlError("an upgrade needs a backup for its rehearsal and its snapshot; start with --backup-to")
    }
    onProgress("rehearsing the upgrade from PostgreSQL \(from) to \(version) on a clone")
    let source = try BackupSource(directory, named: nil, for: .latest)
    do {
      let results = try TemporaryClone.with(
        source, at: source.resolve(.latest), readers: 1, program: program, in: rehearsalDirectory
      ) { (clone: TemporaryClone) in
        try perform(EngineOperation.upgrade(to: version, snapshot: nil), in: clone.directory, prefix: "rehearsal: ")
      }
      if let warning = results["warning"] { throw ControlError(warning) }
      return (from, results["milliseconds"].flatMap { Int($0) } ?? 0)
    } catch { throw ControlError("the rehearsal on a clone has failed, and the cluster was not touched: \(error)") }
  }

  /// Rehearses, takes a snapshot and upgrades in place.
  package func run(snapshot given: String? = nil) throws -> Report {
    let from = try rehearse().from
    let snapshot = given ?? "before-upgrade-\(from)-to-\(version)-\(SystemClock.wallClock / 1_000_000_000)"
    onProgress("upgrading the cluster, which accepts no connections meanwhile; the snapshot is \(snapshot)")
    let results = try perform(EngineOperation.upgrade(to: version, snapshot: snapshot), in: directory)
    return Report(
      from: from, snapshot: snapshot, milliseconds: results["milliseconds"].flatMap { Int($0) } ?? 0,
      warning: results["warning"])
  }
  private func perform(_ operation: ManagementOperation, in directory: String, prefix: String = "") throws
    -> [String: String]
  {
    try ControlClient(directory: directory).perform(operation) { onProgress(prefix + $0) }
  }
}
