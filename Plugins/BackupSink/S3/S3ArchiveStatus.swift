#if S3
  import BorealisBackupSink
  import BorealisHTTPClient
  import BorealisSystem
  import Foundation

  /// Determines which listed objects are in an S3 archive storage class, where they cannot be read until restored.
  final class S3ArchiveStatus: Sendable {
    /// The age in seconds below which an Intelligent-Tiering object is assumed not to be archived.
    ///
    /// S3 archives such an object only after at least 90 days without access. This value leaves a margin of one day.
    private static let youngestArchived: TimeInterval = 89 * 86_400
    /// How long `isInArchiveTier` caches its result for an object.
    private static let validity = Duration.seconds(3600)

    private struct State {
      var hasSeenGlacier = false
      var hasSeenArchived = false
      var tiers: [String: (isArchived: Bool, checked: ContinuousClock.Instant)] = [:]
    }
    private let state = Guarded(State())

    var hasSeenArchived: Bool { state.withLock { $0.hasSeenArchived } }

    /// The additional headers of a listing request.
    ///
    /// The restore status is requested only from a store that has listed a Glacier class, because other S3-compatible
    /// stores may reject the header.
    var listingHeaders: [String: String] {
      state.withLock { $0.hasSeenGlacier } ? ["x-amz-optional-object-attributes": "RestoreStatus"] : [:]
    }
    /// Returns whether a listing that was requested without the restore status has Glacier objects, and must be
    /// repeated.
    ///
    /// If so, `listingHeaders` requests that status from now on.
    func needsRestoreStatus(_ entries: [ParsedXML]) -> Bool {
      guard entries.contains(where: Self.isGlacier) else { return false }
      state.withLock { $0.hasSeenGlacier = true }
      return true
    }
    private static func isGlacier(_ entry: ParsedXML) -> Bool {
      ["GLACIER", "DEEP_ARCHIVE"].contains(entry["StorageClass"] ?? "")
    }

    func isArchived(_ name: String, listedAs entry: ParsedXML, _ client: S3Client) async throws(BackupSinkError) -> Bool
    {
      // `IsRestoreInProgress` is "false" once a restore has finished, and is absent if none was requested.
      var isArchived = Self.isGlacier(entry) && entry["IsRestoreInProgress"] != "false"
      if entry["StorageClass"] == "INTELLIGENT_TIERING", let written = entry["LastModified"].flatMap(Date.init(aws:)),
        -written.timeIntervalSinceNow > Self.youngestArchived
      {
        isArchived = try await isInArchiveTier(name, client)
      }
      if isArchived { state.withLock { $0.hasSeenArchived = true } }
      return isArchived
    }
    /// Checks an object's Intelligent-Tiering tier, which listings omit, with a HEAD request.
    ///
    /// S3 does not count that request as an access, so it does not change the tier.
    private func isInArchiveTier(_ name: String, _ client: S3Client) async throws(BackupSinkError) -> Bool {
      if let known = state.withLock({ $0.tiers[name] }), known.checked.duration(to: .now) < Self.validity {
        return known.isArchived
      }
      let response = try await client.send(.init("HEAD", key: client.address.folder + name), for: name) { $0 }
      let isArchived = response.headers["x-amz-archive-status"] != nil
      state.withLock { $0.tiers[name] = (isArchived, .now) }
      return isArchived
    }
    /// Drops what is known about an object that is replaced or deleted.
    func forget(_ name: String) { state.withLock { $0.tiers[name] = nil } }
  }
#endif
