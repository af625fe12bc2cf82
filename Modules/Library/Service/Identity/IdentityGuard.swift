import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem

/// Collects the `IdentityFacts` of a directory, and refuses a use that they forbid.
package final class IdentityGuard: Sendable {
  private struct State {
    /// Whether the volume need not be compared with the backup, because it has been or the destination hangs.
    var isCompared: Bool = false
    var refusal: ControlError?
  }
  private let directory: String
  private let state: Guarded<State> = Guarded(State())

  package init(_ directory: String) { self.directory = directory }

  /// The error with which the opened volume was refused, or with which the running cluster has to stop.
  package var refusal: ControlError? { state.withLock { $0.refusal } }

  /// Throws if a use of the directory is forbidden, without changing anything; blocks.
  ///
  /// Anything but the directory of a cluster or a service passes, such as a backup destination.
  package func check(_ use: IdentityFacts.Use) throws(ControlError) {
    guard !directory.contains("://") else { return }
    // The caller reports an invalid file or destination when it uses them.
    let file: ClusterFile? = try? ClusterFile.load(from: directory)
    let backup: Backup? = try? file?.backup(in: directory)
    var facts: IdentityFacts = localFacts(backup)
    if facts.refusal(of: use) == nil, let file, !isHostOfService(file), use != .succession,
      let witness = backup.flatMap({ BackupWitness($0, in: directory) })
    {
      // Without opening the volume, its last commit is known only after a graceful stop.
      let end: UInt64? =
        use == .backup && file.hasLocalVolume && file.region == nil ? BackupState.load(from: directory)?.end : nil
      facts = blocking { [self, facts] in await adding(witness, end: end, to: facts, asksForSuccession: use != .backup)
      }
    }
    if let error = error(facts, use) { throw error }
  }
  /// Throws if a service, and not the caller, runs the directory; blocks.
  package func checkIsNotOfService(isUnattended: Bool) throws(ControlError) {
    var facts: IdentityFacts = IdentityFacts()
    facts.servicePart = ServicePart(of: directory)
    // Only `borealis serve` starts the directory of the service itself.
    if let error = error(facts, isUnattended && facts.servicePart != .root ? .unattendedStart : .start) { throw error }
  }

  /// Records the directory as the original, and returns a backup that the start compares with the volume; blocks.
  ///
  /// The comparison needs the recovered volume, because a killed cluster has not recorded its last commit. It comes
  /// before the first write to the volume or the backup.
  package func protecting(_ backup: Backup, of file: ClusterFile) -> Backup {
    let isOfService: Bool = isHostOfService(file)
    if !isOfService { DirectoryIdentity.settle(in: directory) }
    var compared: Backup = backup
    if file.hasLocalVolume, let witness = BackupWitness(backup, in: directory) {
      compared.objection = { [self] volume, _ in await objection(toVolumeAt: volume.vdl, witness) }
    } else if !file.hasLocalVolume, backup.isOn {
      // A volume on other machines is not part of the directory's state.
      let rollback: RollbackGuard = RollbackGuard(directory, backup, isOfService: isOfService)
      compared.objection = { [self] volume, isFailover in
        let reason: String? = await rollback.objection(to: volume, isFailover: isFailover)
        if file.host == nil, let reason { state.withLock { $0.refusal = ControlError(reason) } }
        return reason
      }
    }
    return compared
  }
  private func objection(toVolumeAt end: LSN, _ witness: BackupWitness) async -> String? {
    if state.withLock({ exchange(&$0.isCompared, with: true) }) { return refusal?.description }
    let known: IdentityFacts = await onThread { [self] in localFacts(nil) }
    let facts: IdentityFacts = await adding(witness, end: end.value, to: known, asksForSuccession: true)
    guard case .succeeded(let succession)? = facts.refusal(of: .unattendedStart) else { return nil }
    // With this record, the next attempt is refused before it opens the volume. Without it, the comparison is repeated.
    await onThread { [directory] in try? DirectoryIdentity.change(in: directory) { $0.succession = succession } }
    state.withLock { $0.refusal = error(facts, .unattendedStart) }
    return refusal?.description
  }

  /// Returns true when the running cluster has to stop because of `refusal`, or false if it need not be watched.
  ///
  /// A restore on another machine cannot see an idle original, and a start may have found the destination unavailable.
  func waitForSuccessor(of file: ClusterFile, _ backup: Backup) async -> Bool {
    guard backup.isOn, await onThread({ [self] in !isHostOfService(file) }) else { return false }
    var delay: Duration = .milliseconds(500)
    while refusal == nil {
      guard (try? await Task.sleep(for: delay)) != nil else { return false }
      delay = min(delay * 2, .seconds(15))
      guard let witness = await onThread({ [directory] in BackupWitness(backup, in: directory) }) else { continue }
      var facts: IdentityFacts = IdentityFacts()
      await witness.addSuccession(to: &facts)
      guard facts.successionInBackup != nil, !Task.isCancelled else { continue }
      facts.revoked = await onThread { [directory] in DirectoryIdentity.load(from: directory)?.revoked ?? [] }
      let found: ControlError? = error(facts, .running)
      state.withLock { $0.refusal = $0.refusal ?? found }
    }
    return true
  }

  /// The service's catalog decides which hosts exist, and its agents create and delete their directories.
  private func isHostOfService(_ file: ClusterFile) -> Bool { file.host != nil && ManagedNetwork.exists(in: directory) }
  private func localFacts(_ backup: Backup?) -> IdentityFacts {
    var facts: IdentityFacts = IdentityFacts()
    let identity: DirectoryIdentity? = DirectoryIdentity.load(from: directory)
    facts.servicePart = ServicePart(of: directory)
    facts.isRunning = facts.servicePart == .standIn && ControlClient.isRunning(directory)
    facts.original = DirectoryIdentity.originals(of: directory).first
    (facts.succession, facts.revoked) = (identity?.succession, identity?.revoked ?? [])
    facts.sharesBackup = backup?.isOutside(directory) ?? false
    return facts
  }
  private func adding(_ witness: BackupWitness, end: UInt64?, to known: IdentityFacts, asksForSuccession: Bool) async
    -> IdentityFacts
  {
    var facts: IdentityFacts = known
    if asksForSuccession, await !witness.addSuccession(to: &facts) {
      state.withLock { $0.isCompared = true }
      return facts
    }
    guard let end, await witness.findCommits(after: end) == true else { return facts }
    facts.succession = witness.outdating
    return facts
  }
  private func error(_ facts: IdentityFacts, _ use: IdentityFacts.Use) -> ControlError? {
    facts.refusal(of: use).map { ControlError($0.explanation(for: directory, use)) }
  }
}

extension ClusterFile {
  /// Whether the volume is in the directory or in storage that only this directory uses.
  var hasLocalVolume: Bool { storage == nil && nodes == nil }
}

extension Backup {
  /// Returns whether the destination is outside a cluster's directory, also through a symbolic link; blocks.
  func isOutside(_ directory: String) -> Bool {
    isOn && !(place ?? .beside(directory)).address.hasPrefix(DirectoryIdentity.resolved(directory) + "/")
  }
}
