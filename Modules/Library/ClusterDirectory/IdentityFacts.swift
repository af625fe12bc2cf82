import Borealis

/// What is known about whether a directory is the one living instance of its cluster.
///
/// A fact that cannot be found out, for example because the backup destination is down, keeps its default and so
/// refuses nothing. Host names and inode numbers are not facts, because containers and moved disks change them.
package struct IdentityFacts: Hashable, Sendable {
  /// What a command is about to do with the directory.
  package enum Use: Hashable, Sendable, CaseIterable {
    /// A user or a program starts the cluster.
    case start
    /// A service starts one of its clusters, or a unit starts an existing cluster.
    case unattendedStart
    /// A command opens the volume of a stopped cluster.
    case volume
    /// A command changes the snapshots, the holds or the audit trail in the backup destination.
    case backup
    /// A new cluster is about to take this one's place.
    case succession
    /// A running cluster continues to accept writes.
    case running
  }
  /// Why a use is refused.
  package enum Refusal: Hashable, Sendable {
    case service(ServicePart)
    case copy(of: String)
    case succeeded(Succession)
  }

  package var servicePart: ServicePart?
  /// Whether a process answers on the directory's control socket.
  package var isRunning: Bool = false
  /// The directory from which this one was copied, if it still exists.
  package var original: String?
  /// The succession that the directory records, or that a comparison with its backup has shown.
  package var succession: Succession?
  /// The newest succession that is recorded beside the backup.
  package var successionInBackup: Succession?
  /// Whether the backup has received commits since `successionInBackup` was recorded for a salvage.
  package var hasOutlivedSalvage: Bool = false
  /// The times of the successions that the operator has revoked.
  package var revoked: [UInt64] = []
  /// Whether the backup is outside the directory, so that a copy of the directory uses the same one.
  package var sharesBackup: Bool = false

  package init() {}

  /// Decides whether the directory may be used, and returns nil if so.
  package func refusal(of use: Use) -> Refusal? {
    switch (servicePart, use) {
    case (let part?, .start): return .service(part)
    case (.standIn?, .unattendedStart), (.standIn?, .volume): return .service(.standIn)
    case (.standIn?, .backup) where !isRunning: return .service(.standIn)
    default: break
    }
    if use == .backup, !sharesBackup { return nil }
    if let original, use != .running { return .copy(of: original) }
    var found: [Succession] = succession.map { [$0] } ?? []
    // The disks of a salvage may have been copies, as in a rehearsal. A cluster that has run on needs no salvage.
    if let stored = successionInBackup, !revoked.contains(stored.time),
      stored.kind != .salvaged || !hasOutlivedSalvage && use != .running
    {
      found.append(stored)
    }
    return found.first { Self.forbids($0.kind, use) }.map(Refusal.succeeded)
  }
  private static func forbids(_ kind: Succession.Kind, _ use: Use) -> Bool {
    switch use {
    case .start, .unattendedStart, .volume, .running: true
    // The other successors have backups of their own, so the former one still belongs to this directory.
    case .backup: kind == .claimed || kind == .outdated
    // A claimed directory is no longer the cluster that a successor would have to stop.
    case .succession: kind == .claimed
    }
  }
}

extension IdentityFacts.Refusal {
  /// Returns a message that says why the directory was refused, and how to proceed.
  package func explanation(for directory: String, _ use: IdentityFacts.Use) -> String {
    let word: String = ShellWord.quoted(directory)
    let (asOriginal, asCopy): (String, String) = (
      "`borealis claim \(word) --as original`", "`borealis claim \(word) --as copy`"
    )
    switch self {
    case .service(let part): return part.explanation(for: directory)
    case .copy(let original):
      return "\(directory) is a copy of \(original), which still exists. If it has moved here, run \(asOriginal), "
        + "after which \(original) no longer starts. To make the copy a separate cluster, run \(asCopy)"
    case .succeeded(let succession):
      let (name, time): (String, String) = (succession.successor, utc(succession.time))
      let undo: String = "To run it again without the commits of its successor, stop that, and run \(asOriginal)"
      switch succession.kind {
      case .replaced: return "the cluster in \(directory) was replaced at \(time) by a restore in \(name). \(undo)"
      case .moved: return "the cluster in \(directory) was moved at \(time) to \(name). \(undo)"
      case .salvaged: return "the cluster in \(directory) was salvaged at \(time) into \(name). \(undo)"
      case .claimed: return "the cluster in \(directory) was moved at \(time) to its copy in \(name). \(undo)"
      case .outdated:
        let finding: String =
          "\(directory) is an older state of its cluster, because \(succession.backupName) has later commits"
        guard use != .backup else {
          return "\(finding). To change that backup, specify its destination instead of the directory"
        }
        // The directory's settings and passwords are outdated too, so the restore names the destination.
        let restore: String =
          "`borealis restore \(ShellWord.quoted(name)) NEW_DIRECTORY --replace --backup \(succession.successorID ?? "")`"
        return "\(finding). If the cluster still exists elsewhere, make this directory a separate cluster with "
          + "\(asCopy). Otherwise, get the later commits with \(restore), or continue without them and with a new "
          + "backup after \(asOriginal)"
      }
    }
  }
}
