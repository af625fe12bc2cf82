import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// The part of a `Platform` that uses the backup destination; all calls block.
protocol ServiceBackups {
  /// Runs requests for the backup of the catalog, and throws if they take longer than 20 seconds.
  func access<Value: Sendable>(
    _ place: BackupDestination, _ body: @escaping @Sendable (any BackupSink) async throws -> Value
  ) throws -> Value
  /// Finds the commit with which a restored or cloned cluster begins.
  func commit(of origin: ClusterRecord.Origin, for runner: StepRunner) throws -> any RestorableCommit
  /// Finds the commit from which a lost volume is restored, if the cluster's backup has one.
  func lastCommit(for runner: StepRunner) throws -> (commit: any RestorableCommit, time: UInt64)?
  /// Returns the time of the last commit in a backup, if it has one.
  func lastCommitTime(in backup: ClusterBackup) throws -> UInt64?
  /// Waits until the cluster of a directory has archived its commits.
  func awaitArchive(of directory: String) throws
  /// Waits until the backup of a running cluster has its latest commit, and returns that commit.
  func archiveLatestCommit(for runner: StepRunner) throws -> (commit: CommitMark, time: UInt64)
  /// Returns whether a backup has a restorable commit, and needs no backup in another destination.
  func isSelfContained(_ backup: ClusterBackup) throws -> Bool
  /// Releases the holds of an import in its source.
  func release(_ hold: ImportHold) throws
}

/// A commit in a backup, from which the volume of a cluster on several machines can be created.
protocol RestorableCommit {
  /// Creates the volume that `file` describes; `directory` must be empty, and must be named after the cluster's ID.
  func createVolume(_ file: ClusterFile, in directory: String, isCopied: Bool, isRecovery: Bool, formatLevel: Int)
    throws
}

struct ArchivedCommit: RestorableCommit {
  let found: ClusterBackup.Found
  /// The resource ID of the cluster that gets the volume.
  let cluster: String

  func createVolume(_ file: ClusterFile, in directory: String, isCopied: Bool, isRecovery: Bool, formatLevel: Int)
    throws
  {
    // An interrupted attempt may have left holds on the source backup, for a volume that has now been discarded. They
    // are released unless this call restores a lost volume.
    for hold in try found.source.summary().holds where hold.owner.hasSuffix("/" + cluster) && !isRecovery {
      found.source.release(hold: hold.name)
    }
    _ = try found.source.makeCluster(
      file, in: directory, at: found.point, isCopied: isCopied, isRecovery: isRecovery, formatLevel: formatLevel)
  }
}

extension SystemPlatform {
  func access<Value: Sendable>(
    _ place: BackupDestination, _ body: @escaping @Sendable (any BackupSink) async throws -> Value
  ) throws -> Value {
    let attempt: @Sendable () async -> Result<Value, any Error> = {
      do { return .success(try await body(place.sink)) } catch {
        return .failure(ControlError("cannot access \(place.address): \(error)"))
      }
    }
    guard let result = blocking(on: { await withTimeout(milliseconds: 20_000, attempt) }) else {
      throw ControlError("\(place.address) has not answered within 20 s; check the backup destination")
    }
    return try result.get()
  }
  func commit(of origin: ClusterRecord.Origin, for runner: StepRunner) throws -> any RestorableCommit {
    ArchivedCommit(found: try runner.resolve(origin), cluster: runner.record.id)
  }
  func lastCommit(for runner: StepRunner) throws -> (commit: any RestorableCommit, time: UInt64)? {
    guard let found = try ClusterBackup(of: runner.record, runner.supervisor).lastCommit() else { return nil }
    return (ArchivedCommit(found: found, cluster: runner.record.id), found.point.described.time)
  }
  func lastCommitTime(in backup: ClusterBackup) throws -> UInt64? { try backup.lastCommit()?.point.described.time }
  func awaitArchive(of directory: String) throws { _ = try BackupSource(directory, named: nil, for: .latest) }

  func isSelfContained(_ backup: ClusterBackup) throws -> Bool {
    let summaries: [BackupSummary] = try backup.histories().map { try $0.summary() }.filter { !$0.windows.isEmpty }
    return summaries.max { $0.windows.last?.to.time ?? 0 < $1.windows.last?.to.time ?? 0 }
      .map { $0.source?.isNeeded != true } ?? false
  }

  func release(_ hold: ImportHold) throws { try hold.source.releaseHolds(of: hold.hasOwner) }
}
