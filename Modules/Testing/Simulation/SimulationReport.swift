import BorealisCore

/// The result of a simulation run.
public struct SimulationReport: Sendable, CustomStringConvertible {
  /// Event counters.
  public struct Counts: Sendable, Hashable {
    /// Mini-transactions that a writer accepted.
    public var transactions = 0
    /// Mini-transactions whose waiter was told that they are durable.
    public var acknowledged = 0
    /// Extents of deleted objects that a writer discarded, each in one mini-transaction.
    package var discards = 0
    /// Page reads that were compared with the oracle.
    public var reads = 0
    /// Reads of a whole database at one read point that were checked for consistency.
    package var snapshots = 0
    /// Commits that were restored from the backup and compared with the oracle.
    package var restores = 0
    /// Snapshots and holds that were made in a backup.
    package var holds = 0
    /// Clones that were started, each a whole cluster.
    package var clones = 0
    /// Clones whose parent is a clone.
    package var clonesOfClones = 0
    /// Backtracks that became durable.
    package var backtracks = 0
    /// Forward backtracks, to a commit that an earlier backtrack had undone.
    package var backtracksForth = 0
    /// Backup gaps that an archiver reported.
    package var backupGaps = 0
    /// Page reads that ended with an error that may be retried.
    package var readsFailed = 0
    /// Crashes of nodes.
    public var nodeCrashes = 0
    /// Crashes of writers.
    public var writerCrashes = 0
    /// Recoveries that were begun.
    package var recoveriesBegun = 0
    /// Recoveries that were completed.
    public var recoveries = 0
    /// Changes of membership that were begun.
    public var membershipChanges = 0
    /// Faults of any kind that began.
    public var faults = 0
    /// Messages sent.
    public var messages: UInt64 = 0
    /// Messages lost.
    package var messagesLost: UInt64 = 0
    /// Events of the simulation.
    package var events = 0
    /// Protection groups at the end.
    package var groups = 0
    /// Declarations of lost nodes that succeeded.
    package var declarations: Int = 0
    /// Volumes that stayed closed, because the surviving disks did not prove that they hold every commit.
    package var closedVolumes: Int = 0
    /// States that were salvaged from the surviving disks and compared with the oracle.
    package var salvages: Int = 0

    /// Adds another run's counters for the backup, clones and backtracks to these.
    mutating func addBackupCounts(of other: Counts) {
      restores += other.restores
      holds += other.holds
      clones += other.clones
      clonesOfClones += other.clonesOfClones
      backtracks += other.backtracks
      backtracksForth += other.backtracksForth
      backupGaps += other.backupGaps
    }
  }
  /// The seed.
  public var seed: UInt64
  /// The options of the run.
  public var options: SimulationOptions
  /// Hash of everything that happened: equal for equal runs, in any process on any machine.
  public var digest: UInt64 = 0
  /// Event counters.
  public var counts = Counts()
  /// Virtual time at the end, in nanoseconds.
  public var virtualNanoseconds: UInt64 = 0
  /// The invariant violations, which are empty if the run passed.
  public var violations: [Violation] = []
  /// The last notable events; all of them in a verbose run.
  public var story: [String] = []

  /// Whether nothing was violated.
  public var passed: Bool { violations.isEmpty }
  /// A one-line summary.
  public var description: String {
    let outcome = violations.first.map { "FAILED \($0)" } ?? "passed"
    return "seed \(seed): \(outcome); digest \(hexadecimal(digest, digits: 16)), \(counts.transactions) commits,"
      + " \(counts.acknowledged) acknowledged, \(counts.reads) reads, \(counts.nodeCrashes) node crashes, \(counts.recoveries)"
      + " recoveries, \(counts.membershipChanges) membership changes, \(counts.events) events,"
      + " \(virtualNanoseconds / 1_000_000) ms"
  }
  /// The summary, options, violations and trace needed to investigate a failure.
  public var explanation: String {
    var lines = [description, options.summary]
    lines += violations.map { "  \($0)\n    (\($0.invariant): \($0.invariant.statement))" }
    lines += story.map { "  \($0)" }
    return lines.joined(separator: "\n")
  }
}
