/// How a cluster's backup is, for people and tools.
///
/// Times are in nanoseconds since 1970.
public struct BackupStatus: Hashable, Sendable, Codable {
  /// The address of its place; nil where the backup is switched off.
  public var place: String?
  /// The identifier of its history; nil before the sink has answered.
  public var history: String?
  /// How far back it is to reach, in seconds.
  public var windowSeconds: UInt64
  /// The earliest moment that can be restored; nil while there is none.
  public var earliest: UInt64?
  /// All that was committed up to this moment can be restored; nil while nothing can.
  public var latest: UInt64?
  /// Bytes of log that are durable on the volume and not yet in the sink.
  public var backlogBytes: UInt64 = 0
  /// Spans of time between `earliest` and `latest` that cannot be restored.
  public var gaps = 0
  /// Bytes in the sink, as last counted.
  public var bytes: UInt64 = 0
  /// Bytes of a full copy that is being written; nil where none is.
  public var fullCopyBytes: UInt64?
  /// Why the backup does not go on, for people; nil where it does.
  public var trouble: String?
  /// Of a clone, or while a restore or a backtrack copies pages: from which backup and commit the volume has some.
  public var origin: String?
  /// Bytes that are copied from there so far; nil where nothing is being copied.
  public var copiedBytes: UInt64?
  /// About how many there are to copy.
  public var bytesToCopy: UInt64?
}

/// Something that happened to a cluster's backup.
///
/// More kinds may come: switch with a `default`.
public enum BackupEvent: Hashable, Sendable, CustomStringConvertible {
  /// The backup has not gone on for a while; commits do.
  case trouble(String)
  /// It goes on again.
  case troubleEnded
  /// Some records were not archived in time, and the storage nodes no longer have them.
  case gap(afterLSN: UInt64)
  /// The place had no room for a new full copy beside the last one and its log, so the backup begins anew.
  case startedOver
  /// Another copy of the volume has written to its history, so it begins a new one with this identifier.
  case newHistory(String)
  /// All pages of a restore or a backtrack are on the storage nodes.
  case copied
  /// The cluster was taken back to a commit, and has left the second one.
  case backtracked(to: RestorePoint, from: RestorePoint)

  /// A sentence for whoever operates the cluster.
  public var description: String {
    switch self {
    case .trouble(let reason): "the backup does not go on, and commits do: \(reason)"
    case .troubleEnded: "the backup goes on again"
    case .gap(let lsn):
      "the backup has a gap after LSN \(lsn): the nodes no longer had those records; commits can be restored again once a new full copy is complete"
    case .startedOver:
      "the backup's place is too small, so the backup gives up its window and begins with a new full copy; snapshots and holds stay. Give it more room"
    case .newHistory(let name): "another copy of this cluster uses its backup; this one goes on as backup \(name)"
    case .copied: "all pages have been copied from the backup"
    case .backtracked(let to, let from): "the cluster was taken back to \(to); it has left \(from)"
    }
  }
}
