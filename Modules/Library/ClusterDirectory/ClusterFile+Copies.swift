import BorealisPostgreSQL
import BorealisSQLShell

// The parameters that keep a restored or cloned cluster from acting in place of its original.
extension ClusterFile {
  /// The parameters of the RDS API's copies, and the one that stops the jobs of extensions.
  private var quietParameters: [String: String] {
    engineKind.copyParameters.merging(engineKind.dialect == .postgresql ? [ScheduledJobs.parameter: "off"] : [:]) { $1 }
  }

  /// Turns off the scheduled jobs, the WAL archiving and the replication from outside servers.
  package mutating func disableActionsOfOriginal() {
    if engineKind.isServer { parameters = (parameters ?? [:]).merging(quietParameters) { $1 } }
  }
  /// Lets a copy of MySQL or MariaDB continue the replication from its source, which otherwise stops after a restore.
  package mutating func continueReplication() {
    if engineKind.dialect == .mysql { set(Self.key(ofParameter: "skip_replica_start"), to: "OFF") }
  }

  /// Returns a sentence for each action that the parameters turn off, with the commands that turn it on; for `status`.
  package func disabledActions(in directory: String) -> [String] {
    let (current, place): ([String: String], String) = (engineParameters, ShellWord.quoted(directory))
    let patch: String = " and `borealis patch \(place)`"
    let actions: [(name: String, subject: String, change: String, restart: String)] = [
      (ScheduledJobs.parameter, "the scheduled jobs of extensions are", "reset \(ScheduledJobs.parameter)", patch),
      ("max_logical_replication_workers", "subscriptions are", "reset max_logical_replication_workers", patch),
      ("archive_mode", "WAL archiving is", "set archive_mode=on archive_command=COMMAND", patch),
      ("event_scheduler", "scheduled events are", "set event_scheduler=ON", ""),
    ]
    let quiet: [String: String] = quietParameters
    return actions.filter { quiet[$0.name] != nil && quiet[$0.name] == current[$0.name] }.map {
      "\($0.subject) off; to change that, run `borealis parameters \(place) \($0.change)`\($0.restart)"
    }
  }
}
