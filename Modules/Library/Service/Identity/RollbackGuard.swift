import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisGlobal
import BorealisSystem

/// Keeps a writer from opening a volume on other machines whose backup has later commits.
///
/// That happens when the machines return to an older state, as with snapshots of virtual machines. Unlike
/// `IdentityGuard`, it stores no refusal. A writer that has just been replaced sees its successor's commits in the
/// backup too, and must be able to open the volume again later.
package final class RollbackGuard: Sendable {
  /// The beginning of a refusal, by which a service recognizes it in the report of a host.
  package static let finding: String = "the volume was rolled back"
  /// The word in a refusal that a service replaces by the name of the cluster's directory on the leader.
  package static let resource: String = "RESOURCE_ID"

  private let directory: String
  private let place: BackupDestination
  private let isOfService: Bool
  private let decision: Guarded<RollbackDecision> = Guarded(RollbackDecision())

  init(_ directory: String, _ backup: Backup, isOfService: Bool) {
    (self.directory, place, self.isOfService) = (directory, backup.place ?? .beside(directory), isOfService)
  }

  /// Returns why a volume that has just been opened must not be written, or nil if it may.
  func objection(to volume: Volume, isFailover: Bool) async -> String? {
    guard let number = await onThread({ Self.comparedHistory(of: volume) }) else { return nil }
    let history: BackupHistory = BackupHistory(number, in: place)
    let witness: BackupWitness = BackupWitness(history)
    let opened: RollbackDecision.Opened = (number, volume.vdl.value)
    // Clients wait during a failover, which a destination that hangs must hardly prolong.
    let hasLater: Bool? = await witness.findCommits(after: opened.end, isUrgent: isFailover)
    guard decision.withLock({ $0.isOutdated(opened, hasLaterCommits: hasLater) }), await !witness.takeWaiver() else {
      return nil
    }
    return explanation(history.identifier)
  }
  /// Returns the volume's backup history, unless it has none or other Regions decide which commits count; blocks.
  private static func comparedHistory(of volume: Volume) -> UInt64? {
    guard volume.rawPagesInUse(of: VolumeLineage.page.object, from: 0) != nil,
      (try? RegionState.load(volume.ownPage))?.record.members.count ?? 0 <= 1
    else { return nil }
    // The archiver reports a record that cannot be read, and begins a new backup.
    return (try? VolumeLineage(decoding: volume.ownPage(VolumeLineage.page)))?.history
  }
  private func explanation(_ history: String) -> String {
    let restore: String =
      isOfService
      ? "RestoreDBClusterToPointInTime and UseLatestRestorableTime"
      : "`borealis restore \(ShellWord.quoted(place.location)) NEW_DIRECTORY --replace --backup \(history)`"
    let claimed: String = isOfService ? "DIR/clusters/\(Self.resource)" : ShellWord.quoted(directory)
    return "\(Self.finding), so it lacks commits that its backup has, and accepts no writes. Get them with \(restore), "
      + "or continue without them after `borealis claim \(claimed) --as original --leave-backup \(history)`"
      + (isOfService ? " on the leader" : "")
  }

  /// Lets the cluster of a directory continue without the later commits of a backup, and returns a note; blocks.
  package static func waive(_ history: String, in directory: String) throws -> String {
    let file: ClusterFile = try .existing(in: directory)
    guard !file.hasLocalVolume || ServicePart(of: directory) == .standIn else {
      throw ControlError("the volume is in \(directory), so repeat the command without --leave-backup")
    }
    let backup: Backup = try file.backup(in: directory)
    guard backup.isOn, history.count == 16, let number = UInt64(history, radix: 16) else {
      throw ControlError("the cluster has no backup '\(printable(history))'; copy its identifier from the refusal")
    }
    let left: BackupHistory = BackupHistory(number, in: backup.place ?? .beside(directory))
    let witness: BackupWitness = BackupWitness(left)
    guard blocking(on: { await witness.findCommits(after: 0) }) != false else {
      throw ControlError("\(left.place.address) has no backup \(history); copy its identifier from the refusal")
    }
    guard blocking(on: { await witness.storeWaiver() }) else {
      throw ControlError("the decision could not be stored in \(left.place.address); check that it can be written")
    }
    return "The next writer that starts within an hour continues without the later commits, and begins a new backup. "
      + "Those commits and the snapshots stay in backup \(history)."
  }
}

/// Decides whether a volume is older than its backup, from the answers that one process has had.
package struct RollbackDecision: Sendable {
  /// A volume's backup history, and its last LSN.
  package typealias Opened = (history: UInt64, end: UInt64)
  private var refused: Opened?

  package init() {}

  /// Takes the destination's answer, which is nil if it has failed.
  ///
  /// A cluster must start without its destination, but an outage does not end a refusal of the same state.
  package mutating func isOutdated(_ opened: Opened, hasLaterCommits: Bool?) -> Bool {
    if let hasLaterCommits { refused = hasLaterCommits ? opened : nil }
    return refused.map { $0 == opened } ?? false
  }
}
