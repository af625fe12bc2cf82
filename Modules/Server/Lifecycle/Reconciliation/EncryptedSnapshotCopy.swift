import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisService
import BorealisSystem

/// Writes the data of a snapshot to the backup of its copy, with a new data key; all calls block.
///
/// Each attempt writes a new history, which counts only once the catalog names it.
struct EncryptedSnapshotCopy {
  /// The record of the copy, whose status is `creating`.
  let snapshot: SnapshotRecord
  let supervisor: Supervisor

  private var location: String { snapshot.backup.location }

  /// Copies the snapshot with the resource ID `original`, and returns the identifier of the new history.
  func write(_ original: String, of source: BackupSource) throws -> String {
    // After the recovery of an older catalog, an earlier attempt may be complete and the only remaining copy.
    _ = try source.resolve(.snapshot(original))
    try removeAttempts()
    let name = snapshot.source.keyName ?? ""
    guard let key = supervisor.store.current.keys?[name] else {
      throw ControlError("the service no longer has the key named \(name); specify it with --key, and copy again")
    }
    // A cached keyring would reuse its data key, and would not notice that the user's key has been revoked.
    let target = try BackupDestination(saved: location).using(Keyring(key: KeyName.provider(key)))
    do {
      let history = try blocking {
        let history = try await source.history.copySnapshot(original, to: target, sources: source.places.places) { _ in
          if supervisor.isStopped { withUnsafeCurrentTask { $0?.cancel() } }
        }
        try await BackupDefinition.copy(from: source.history, to: history)
        return history.identifier
      }
      let copy = try BackupSource(location, named: history, keys: [key])
      try copy.replaceSnapshot(snapshot.id, at: copy.resolve(.snapshot(original)))
      try copy.removeSnapshot(original)
      return history
    } catch {
      // The attempt may have filled the destination. Objects that remain are removed with the failed snapshot.
      try? removeAttempts()
      throw error
    }
  }

  /// Deletes the objects of unfinished attempts.
  private func removeAttempts() throws {
    guard location.contains("://") || Files.exists(location) else { return }
    let sink = try BackupDestination(saved: location).sink
    try supervisor.backups.claiming(snapshot.id) {
      let names = try blocking { try await sink.listAll("").map(\.name) }
      guard !names.isEmpty else { return }
      // Only the current leader can store a revision. That proves that no successor has written the listed objects.
      try supervisor.store.change { $0.revision = ($0.revision ?? 0) + 1 }
      // In reverse order, the manifests in `histories/` come first, so that no partly deleted history is listed.
      try blocking { for name in names.reversed() { try await sink.delete(name) } }
    }
  }
}
