import BorealisComputeEngine
import BorealisDatabaseServer
import BorealisVolumeHost

// Counts the commits of all clients by their transaction IDs. Read-only transactions get no ID, and are not counted.
extension PostgreSQLEngineInstance {
  /// The most transaction IDs that one health check looks up; any beyond them are taken to have committed.
  private static let lookupsMax = 50_000

  /// Returns the health check's query with two more columns: the current transaction snapshot, and the number of
  /// commits since the transaction snapshot `old`.
  ///
  /// The query reads no system catalog, because a user could block it by locking that catalog. It takes no transaction
  /// ID, so it does not count as a commit itself.
  static func healthQuery(countingSince old: String?) -> String {
    let before = old.map { "'\($0)'::txid_snapshot" } ?? "new"
    return """
      select health.*, new::text, greatest(0, high - low - \(lookupsMax)) + (
        select count(*) from (
          select generate_series(greatest(low, high - \(lookupsMax)), high - 1)
          union all select txid_snapshot_xip(\(before))) as ids (id)
        where txid_visible_in_snapshot(id, new) and txid_status(id) = 'committed')
      from (\(healthQuery)) as health, txid_current_snapshot() as new,
        txid_snapshot_xmax(\(before)) as low, txid_snapshot_xmax(new) as high
      """
  }
  /// Records the last two columns of the answer to `healthQuery(countingSince:)`.
  func countCommits(_ row: SQLRow, since old: String?, on attachment: Attachment) {
    guard case .writer(let volume) = attachment.database.storage, let new: String = try? row.get(7),
      let count: Int = try? row.get(8), new.allSatisfy("0123456789:,".contains)
    else { return }
    let statistics = volume.statistics
    state.withLock { state in
      guard state.attachment?.generation == attachment.generation else { return }
      state.own.commits.add(UInt64(clamping: count), from: old, to: new, statistics)
    }
  }
}
