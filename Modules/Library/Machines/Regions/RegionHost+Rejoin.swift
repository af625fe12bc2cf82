import Borealis
import BorealisGlobal
import BorealisSystem

// Makes a Region follow a new primary, and preserves the commits that the new primary lacks.
//
// A `GlobalRecord` lists the Regions and names the primary and its term. After a failover, it also has the *fork*: the
// last commit of the previous term that the new primary has. This Region's later commits of that term are overwritten
// when it follows the new primary.
extension RegionHost {
  /// Adopts another Region's record of the global database, after saving any diverging commits in a snapshot.
  func adopt(_ record: GlobalRecord) async throws {
    // Stop applying the old primary's log, so that the position that is compared below cannot advance. The snapshot
    // needs this too, because the archiver must store its state on the volume. A Region that is mirroring could store
    // that state only if the old primary left an LSN gap for it.
    if record.term != replicator.view.state?.record.term {
      try await replicator.perform { machine throws(VolumeError) in try machine.stopMirroring() }
    }
    let view = replicator.view
    if let state = view.state, let position = state.position, record.term != state.record.term {
      let lsn = state.isPrimary ? view.vdl.value : position.lsn
      let fork: GlobalRecord.Fork? = state.hasLostHistory(before: record) ? nil : record.fork
      let shared = fork.flatMap { $0.term == position.term ? $0.lsns.upperBound : nil }
      if shared.map({ lsn > $0 }) ?? true {
        // The operator is told the fork's LSN only on the old primary, whose backup is certain to contain that commit.
        // A secondary may have applied the commit together with later ones, in which case it cannot be restored
        // separately.
        try await keepLostCommits(before: record, after: state.isPrimary ? shared : nil)
      }
      await cluster.stopReaders()
    }
    let now = SystemClock.wallClock
    try await replicator.perform { machine throws(VolumeError) in try machine.adopt(record, wallClock: now) }
  }

  /// Saves the Region's data in a snapshot if possible, and tells the operator how to read it.
  ///
  /// `fork` is the last LSN of this volume that the new primary has, or nil if it is unknown or may not be restorable.
  private func keepLostCommits(before record: GlobalRecord, after fork: UInt64?) async throws {
    var text = "\(record.primary) became the primary in a failover and may lack the last commits of \(name)."
    let snapshot = "diverged-\(record.term.generation)-\(SystemClock.wallClock / 1_000_000)"
    if cluster.configuration.backup.isOn {
      try await cluster.verifyLatestBackup()
      text += " Snapshot '\(snapshot)' preserves the data of \(name) up to \(try await cluster.snapshot(snapshot))."
      if let directory = options.directory?.asShellWord() {
        text += " `borealis at \(directory) snapshot:\(snapshot)` reads it; delete the snapshot when you are done."
        if let fork {
          text += " `borealis at \(directory) lsn:\(fork)` shows the state from which \(record.primary) started."
        }
      }
    } else if let directory = options.directory {
      let (point, folder) = (try await copyVolume(as: snapshot, into: directory), "\(directory)/\(snapshot)")
      text += " \(folder) preserves the data of \(name) up to \(point)."
      text +=
        " `borealis at \(folder.asShellWord()) snapshot:\(snapshot)` reads it; remove the folder when you are done."
    } else {
      text += " These commits are lost, because the Region has neither a backup nor a directory to save them in."
    }
    if let directory = options.directory {
      let line = text + "\n"
      try await onThread(throwing: { try Files.write(line, to: "\(directory)/\(snapshot).txt", mode: 0o600) })
    }
    cluster.post(.hosts(text, .warning))
  }
  /// Atomically creates a directory that contains a backup with one snapshot of the volume.
  private func copyVolume(as snapshot: String, into directory: String) async throws -> RestorePoint {
    let begun = "\(directory)/diverged.new"
    cluster.post(
      .hosts(
        "Region \(name) has no backup, so it copies its data into \(directory) before it becomes a secondary", .warning)
    )
    await onThread { Files.removeAll(begun) }
    do {
      let point = try await cluster.snapshot(snapshot, copiedTo: .directory(begun))
      try await onThread(throwing: { try Files.move(begun, to: "\(directory)/\(snapshot)") })
      return point
    } catch {
      await onThread { Files.removeAll(begun) }
      throw ManagementError(
        .failed,
        "the Region cannot become a secondary, because its unreplicated commits cannot be saved: \(error). Free some "
          + "space in \(directory) or restart with --backup-to. To discard the commits, use --follow with a new directory"
      )
    }
  }
}
