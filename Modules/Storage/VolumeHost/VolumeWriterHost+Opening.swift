import BorealisCore
import BorealisMetadataStore
import BorealisSystem
import BorealisVolume
import BorealisWire

extension VolumeWriterHost {
  /// Creates a volume on the nodes of `access` and opens it.
  ///
  /// The call resumes an interrupted creation.
  ///
  /// - Throws: `.conflict` if the volume exists, `.unavailable` if no write quorum responds before the timeout, or
  ///   `.invalidArgument` if an option is out of range.
  public static func create(
    on access: VolumeAccess, options: VolumeOptions = VolumeOptions(), timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
    try VolumeOpener(access, options, timeoutMilliseconds: timeoutMilliseconds).create()
  }

  /// Returns whether the volume was never created, or its creation is unfinished and no node reports records; blocks.
  package static func isMissing(on access: VolumeAccess) throws(MetadataStoreError) -> Bool {
    guard let found = try access.metadataStore.load() else { return true }
    guard found.isBeingCreated else { return false }
    return try RecordsProbe.firstHolder(access, until: SystemClock.now.advanced(byMilliseconds: 30_000)) == nil
  }

  /// Gives every group a write quorum without the declared nodes, so that any later `open` succeeds; blocks.
  ///
  /// The call fences the writer, and returns the resulting configurations. With `isRegion`, it leaves the voiding of
  /// LSNs to that `open`, because a secondary Region must not void those that its primary will send. The timeout
  /// starts again whenever copying makes progress.
  package static func rebuild(
    on access: VolumeAccess, options: VolumeOptions, for declaration: LossDeclaration, isRegion: Bool,
    timeoutMilliseconds: UInt64
  ) throws(VolumeError) -> [GroupConfiguration] {
    try VolumeOpener(access, options, timeoutMilliseconds: timeoutMilliseconds)
      .rebuild(RebuildDriver(declaration, timeoutMilliseconds: timeoutMilliseconds), isRegion: isRegion)
  }

  /// Opens an existing volume as its only writer.
  ///
  /// The call fences the previous writer and runs recovery, which replays no log.
  ///
  /// - Parameters:
  ///   - access: The storage nodes and the metadata store.
  ///   - options: Only `policy`, `repair` and the cache options apply; the others were fixed at creation.
  ///   - former: This process's previous writer, open or closed, which this call fences. The valid part of its cache is
  ///     reused (see `VolumeOptions.cacheSurvives`).
  ///   - lost: Nodes whose disks are permanently lost. This is needed only if a read quorum remains, but no write
  ///     quorum; recovery then removes a lost zone, or copies the data to spare nodes within the timeout. The list is
  ///     not stored, so never start these nodes again. Listing a node that is not lost can lose committed data.
  ///   - timeoutMilliseconds: The timeout for recovery.
  /// - Returns: The open volume.
  /// - Throws: `.notFound` if the volume does not exist; `.unavailable`, naming the group and the missing nodes, if no
  ///   read quorum responds before the timeout; `.fenced` if another writer opens the volume during recovery;
  ///   `.invalidArgument` if the policy does not match the volume, which is checked before the writer is fenced.
  public static func open(
    on access: VolumeAccess, options: VolumeOptions = VolumeOptions(), succeeding former: Volume? = nil,
    lost: [NodeID] = [],
    timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
    try VolumeOpener(access, options, timeoutMilliseconds: timeoutMilliseconds).open(succeeding: former, lost: lost)
  }
}
