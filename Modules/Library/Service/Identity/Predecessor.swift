import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem

/// A cluster whose place another one takes, and which must then no longer start; all calls block.
package struct Predecessor: Sendable {
  /// The cluster's directory, if it was named.
  private let directory: String?
  private let witness: BackupWitness?
  /// The succession that the directory had recorded before.
  private var former: Succession?

  /// Describes the cluster of a backup, which the user has named as `written`.
  package init(_ source: BackupSource, namedAs written: String?) {
    let isOwn: Bool = source.file != nil && source.file?.identifier == (try? source.manifest())?.cluster
    (directory, witness) = (isOwn ? written : nil, BackupWitness(source.history))
    former = directory.flatMap(DirectoryIdentity.load(from:))?.succession
  }
  /// Describes the cluster whose disks are salvaged; a copy of an existing directory stands only for itself.
  package init(salvaging source: SalvageSource, history: BackupHistory?) {
    directory = source.file == nil ? nil : source.directory
    witness = DirectoryIdentity.originals(of: source.directory).isEmpty ? history.map(BackupWitness.init) : nil
  }

  /// Throws if the directory is only a copy of the cluster, or if an earlier replacement is running.
  package func check() throws(ControlError) {
    guard let directory else { return }
    try IdentityGuard(directory).check(.succession)
    try Self.checkIsStopped(Self.successors(of: directory))
  }
  /// Returns the move or the replacement by which another cluster has already taken this one's place, if any.
  package func findSuccession() -> Succession? {
    var known: IdentityFacts = IdentityFacts()
    known.succession = former
    known.revoked = directory.flatMap(DirectoryIdentity.load(from:))?.revoked ?? []
    let facts: IdentityFacts = blocking { [witness, known] in
      var facts: IdentityFacts = known
      await witness?.addSuccession(to: &facts)
      return facts
    }
    guard case .succeeded(let found)? = facts.refusal(of: .start) else { return nil }
    return found.kind == .moved || found.kind == .replaced ? found : nil
  }
  /// Records a succession wherever that is possible, and returns a warning if the cluster may not find it.
  @discardableResult
  package func record(_ succession: Succession) -> String? {
    var isRecorded: Bool = false
    if let directory {
      // An earlier replacement is replaced too.
      for other in succession.kind == .replaced ? Self.successors(of: directory) : [] {
        try? DirectoryIdentity.change(in: other) { $0.succession = succession }
      }
      isRecorded = (try? DirectoryIdentity.change(in: directory) { $0.succession = succession }) != nil
    }
    if let witness, blocking(on: { await witness.store(succession) }) { isRecorded = true }
    return isRecorded
      ? nil
      : "warning: neither the original's directory nor its backup could be written, so nothing keeps the original "
        + "from starting; disable its unit"
  }
  /// Removes the record of a succession that has not taken place.
  package func withdraw(_ succession: Succession) {
    if let directory { try? DirectoryIdentity.change(in: directory) { $0.succession = former } }
    if let witness { blocking { await witness.removeSuccessions(since: succession.time) } }
  }

  /// Returns the directory that acts as the cluster in place of this one, if it is on this machine.
  static func successors(of directory: String) -> [String] {
    guard let succession = DirectoryIdentity.load(from: directory)?.succession,
      succession.kind == .replaced || succession.kind == .claimed,
      let found = DirectoryIdentity.load(from: succession.successor), found.id == succession.successorID,
      !DirectoryIdentity.isSameFile(succession.successor, directory)
    else { return [] }
    return [succession.successor]
  }
  static func checkIsStopped(_ directories: [String]) throws(ControlError) {
    for other in directories {
      guard case .held = ClusterLease.state(of: other) else { continue }
      throw ControlError(
        "the cluster is running in \(other), so nothing was changed; stop it with `borealis down "
          + "\(ShellWord.quoted(other))`")
    }
  }
}
