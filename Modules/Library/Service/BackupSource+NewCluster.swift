import BorealisEncryption
import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation

// Creates the directory of a restored or cloned cluster. All calls block.
extension BackupSource {
  /// Creates a cluster with the data as of `point`, without copying any pages or starting it.
  ///
  /// If the process is killed before the cluster is complete, the directory does not count as a cluster, and the call
  /// can be repeated.
  ///
  /// - Parameters:
  ///   - described: The new cluster, with the engine of the backup.
  ///   - directory: An empty directory, or a path that does not exist.
  ///   - point: The commit that the cluster shows.
  ///   - isCopied: Whether the cluster copies all pages once it runs, after which it no longer needs this backup.
  ///   - storage: The shared storage for the volume, or nil to use the location that `described` names.
  ///   - expires: When the hold on the backup expires, in nanoseconds since 1970.
  ///   - replaced: The original cluster's definition, if the new cluster replaces it and so takes over its secrets.
  ///   - lost: Commits after `point` that the backup lacks (see `LostCommitFiles`).
  ///   - isRecovery: Whether the original is lost. Known damage then causes only a warning, because the intact pages of
  ///     the latest commit are better than none. A replacement from the destination alone is always a recovery.
  ///   - formatLevel: The highest format level that the new volume may get.
  ///   - keepsSources: Whether the cluster keeps the objects that it needs from backups in cluster directories.
  ///   - base: The configuration of a Swift program, which may supply the storage and the policy.
  /// - Returns: The new volume's origin. If the backup destination refused the hold and the cluster was created without
  ///   one, `rejection` is the destination's error.
  package func makeCluster(
    _ described: ClusterFile, in directory: String, at point: ArchivedPoint, isCopied: Bool,
    storage: StorageAddress? = nil, expires: UInt64 = .max, replacing replaced: BackupDefinition? = nil,
    adding lost: LostCommitFiles? = nil, isRecovery: Bool = false, formatLevel: Int = FormatLevel.supported,
    keepsSources: Bool = true, over base: ClusterConfiguration? = nil
  ) throws -> (origin: VolumeOrigin, rejection: BackupSinkError?) {
    var new = described
    new.isBegun = nil
    new.backupSources = sources.isEmpty ? nil : sources.map(\.location)
    new.setKey(new.key, reading: keyNames)
    try new.checkKeyLocation(in: directory)
    if new.key != nil { try new.keyring(in: directory)?.prepare() }
    let pageSize = try manifest().pageSize
    new.pageSize = pageSize == Storage.defaultNodes.pageSize ? nil : pageSize
    var plain = new
    plain.engine = EngineKind.standard.name
    try plain.configuration(in: directory, engine: nil, over: base).validate()
    do throws(BackupError) {
      if isCopied { try blocking { () async throws(BackupError) in try await history.refuseIfDamaged(point, places) } }
    } catch {
      guard error.code == .damaged, isRecovery || replaced != nil && file == nil else { throw error }
      onNote("warning: the backup is damaged, so some pages may be unreadable; run `borealis check` on the new cluster")
    }
    let (target, hold) = (try RestoreTarget(directory), BackupHistory.newHoldName())
    if let abandoned = target.abandonedHold { release(hold: abandoned) }
    var shared: SharedDirectory?
    defer { shared?.storage.release() }
    do {
      try target.begin(hold: hold)
      var unmade = new
      unmade.isBegun = new.nodes != nil
      var volume = try unmade.volume(in: target.staging, over: base?.storage)
      shared = try (storage ?? new.storage.map { try StorageAddress($0) }).map {
        try SharedDirectory.takeEmpty($0, for: target.staging, volume.replication)
      }
      (volume.place, volume.volume.formatLevel) = (shared?.place ?? volume.place, formatLevel)
      let owner = "\(new.identifier) in \(target.path)"
      var held = try wait {
        try await history.readableOrigin(
          at: point, as: hold, for: owner, isCopied: isCopied || mayLackHold, expires: expires, places)
      }
      held.origin.isCopied = isCopied
      // An original that still exists must not be replaced with a damaged copy. A restore from the destination alone
      // does not wait for this, because it has no alternative.
      if replaced != nil, file != nil {
        onNote("verifying the backup before the new cluster takes the place of the original")
        try wait { try await history.verifyObjects(of: point, places) }
      }
      // A temporary cluster does not outlive its source.
      if expires == .max, keepsSources {
        let (origin, beside): (VolumeOrigin, BackupDestination) = (held.origin, .beside(target.staging))
        let isEncrypted: Bool = new.key != nil
        _ = try wait { try await places.keep(origin, in: beside, isEncrypted: isEncrypted) }
      }
      try checkCancellation()
      try makeVolume(volume, from: held.origin, adding: lost)
      try replaced?.installSecrets(for: new, in: target.staging)
      try new.save(in: target.staging)
      try shared?.store()
      try target.commit()
      return held
    } catch {
      // A failed cleanup is only a warning, so that the original error is the one that is thrown.
      do { try shared?.storage.remove() } catch { onNote("warning: the unfinished volume was not removed: \(error)") }
      release(hold: hold)
      target.discard()
      throw error
    }
  }
  private func makeVolume(_ storage: Storage, from origin: VolumeOrigin, adding lost: LostCommitFiles?) throws {
    let fleet = try storage.open()
    defer { fleet.stop() }
    var (access, options) = (fleet.access, storage.volume)
    access.findOrigins(in: places, own: nil)
    options.policy = storage.replication
    let volume = try Volume.create(on: access, options: options)
    defer { volume.close() }
    try volume.inherit(origin.encoded)
    try lost?.apply(to: volume)
    try editVolume(volume)
  }
  /// Makes the cluster in `directory`, whose backup this is, independent of the directories of other clusters.
  package func keepSources(in directory: String) throws {
    try wait { try await history.keepSources(in: .beside(directory), places) }
  }
  /// Releases the hold of a cluster that no longer exists, if the backup can be reached.
  package func release(hold: String, warnsOnFailure: Bool = true) {
    do { try wait { try await history.release(hold: hold, sources: places.places) } } catch {
      if warnsOnFailure { onNote("warning: the hold \(hold) may remain in the backup: \(error)") }
    }
  }

  /// Throws if the cluster that wrote the backup appears to be running.
  ///
  /// A running cluster must not be replaced, because clients could then write to both it and its replacement. An idle
  /// cluster on another machine cannot be detected.
  package func checkOriginalIsStopped(before new: ClusterFile) throws {
    func refusal(_ evidence: String) -> ControlError {
      ControlError(
        "cannot replace the original cluster, because \(evidence); stop it first, or omit --replace to restore a copy")
    }
    guard !isRunning else { throw refusal("it is still running") }
    if new.engineKind.isServer, let port = new.ports?["cluster"], PortCheck.failure(port) == EADDRINUSE {
      throw refusal("a process on this machine still listens on its port \(port)")
    }
    let before = try wait { try await history.map() }
    guard let head = before.head, let last = before.stretches(upTo: head).first?.steps.last?.layer.lastTime,
      last + Duration.seconds(60).nanoseconds > SystemClock.wallClock
    else { return }
    onNote("the backup was written less than a minute ago; checking that the original cluster has stopped")
    // By default, a cluster archives its commits every five seconds. If it is still writing, the head of its backup
    // therefore moves during these seven seconds.
    for _ in 0..<7 {
      try checkCancellation()
      Thread.sleep(forTimeInterval: 1)
      guard try wait({ try await history.map().head }) == head else {
        throw refusal("it is still writing to its backup")
      }
    }
  }
}
