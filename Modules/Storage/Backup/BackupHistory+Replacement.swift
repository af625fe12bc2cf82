import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// If a backtrack's target is damaged during the copy, no engine may be able to start and to accept another backtrack.
// The operator then requests a *replacement*, which is stored as a hold on the new target. The next writer, on any
// host, carries it out before it starts its engine. The request names the hold of the unfinished backtrack, so it has
// no effect once that backtrack has ended.
extension BackupHistory {
  private static func replacementName(of unfinished: String) -> String { "replace-\(unfinished)" }

  /// Requests, for one hour, that a backtrack to `point` replace the one whose hold is named `unfinished`.
  package func requestReplacement(of unfinished: String, with point: ArchivedPoint, _ places: KnownPlaces)
    async throws(BackupError)
  {
    guard
      try await sizes(ArchiveName.holds).keys.contains(where: { $0.hasPrefix("\(ArchiveName.holds)\(unfinished).") })
    else {
      throw BackupError(
        .notFound, "backup \(identifier) has no unfinished backtrack '\(unfinished)'; copy the name from the error")
    }
    let (name, expires) = (
      Self.replacementName(of: unfinished), SystemClock.wallClock + Duration.seconds(3600).nanoseconds
    )
    for earlier in try await replacements(of: unfinished) { try await release(name, at: earlier.position, places) }
    try await hold(point, as: name, for: "a requested backtrack", expires: expires, places)
  }
  private func replacements(of unfinished: String) async throws(BackupError) -> [ArchivePin] {
    let prefix = ArchiveName.holds + Self.replacementName(of: unfinished) + "."
    let requests = try await sizes(ArchiveName.holds).filter { $0.key.hasPrefix(prefix) }
    return try await readPins(in: ArchiveMap(requests)).compactMap(\.pin)
  }
  /// Returns the target with which an operator wants to replace a backtrack, or nil if no request can be read.
  ///
  /// A destination that fails or hangs must not prevent a failover, so the request then waits for a later writer.
  package func replacement(of origin: VolumeOrigin) async -> ArchivedPoint? {
    guard origin.left != nil else { return nil }
    let pins = await withTimeout(milliseconds: 5000) { (try? await replacements(of: origin.hold)) ?? [] }
    return pins?.first { $0.expires >= SystemClock.wallClock }.map {
      ArchivedPoint(commit: ArchivedCommit(lsn: $0.position.lsn, time: $0.time), run: $0.position.run)
    }
  }
  /// Turns a request into the origin of a backtrack, so that a request that is refused is not tried again.
  package func beginReplacement(
    of origin: VolumeOrigin, with point: ArchivedPoint, for cluster: String, _ places: KnownPlaces
  ) async throws(BackupError) -> VolumeOrigin {
    let new = try await backtrackOrigin(at: point, of: cluster, places)
    // A request that cannot be released expires.
    try? await release(Self.replacementName(of: origin.hold), at: point.position, places)
    return new
  }
}

extension VolumeOrigin {
  /// How to leave this backtrack if no writer can start, or nil if the origin is not a backtrack.
  package var undoAdvice: String? {
    left.map {
      "a backtrack is unfinished; if its pages in the backup are damaged, undo it and all later commits with `borealis "
        + "backtrack DIRECTORY --to lsn:\($0.lsn.value) --replacing \(hold)`, and start the cluster again"
    }
  }
}

/// Stands in for a backtrack's target that cannot be opened, until its replacement has begun.
struct UnreadablePages: InheritedPages {
  let failure: VolumeError

  func page(_ page: PageID) throws(VolumeError) -> [UInt8]? { throw failure }
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? { throw failure }
}
