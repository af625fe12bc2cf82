/// The features of Borealis, with the one function that decides where each of them is supported.
package enum Feature: String, CaseIterable, Sendable {
  case readers = "read replicas"
  case failover = "planned failovers"
  case reboot = "reboots of an instance"
  case customEndpoints = "custom endpoints"
  case balancing = "a choice of endpoint resolver and health checks"
  case serverless = "serverless capacity"
  case pause = "pauses at 0 ACU"
  case readerScaling = "reader auto scaling"
  case cost = "storage tiers and cost estimates"
  case policies = "a choice of replication policy"
  case plugins = "your own plugins"
  case liveSettings = "changes of settings while it runs"
  case snapshots = "snapshots"
  case restore = "restores with the original's settings"
  case clones = "clones"
  case pastQueries = "queries of the past"
  case backtrack = "backtracking"
  case switchover = "switchovers"
  case recoveryPoint = "a recovery point objective"
  case encryption = "encryption and key rotation"
  case audit = "an audit trail"
  case statementAudit = "an audit of statements"
  case insights = "Performance Insights and the console"
  case remoteClients = "clients on other machines"
  case allowList = "allow-lists"
  case iamTokens = "IAM authentication"
  case passwords = "passwords and server certificates"
  case parameters = "parameters"
  case patches = "patches"
  case majorUpgrade = "major upgrades"
  case blueGreen = "blue/green deployments"
  case proxy = "a connection proxy"
  case multipleWriters = "several writers"
  case parallelQuery = "Parallel Query"
  case models = "models"

  /// The kinds of deployment.
  ///
  /// With `machine`, `nodes` and `ceph`, one process runs the cluster, and the case says where the volume is stored.
  /// `hosts` and `regions` apply with any storage.
  package enum Layout: String, CaseIterable, Sendable {
    case machine = "a cluster on one machine"
    case nodes = "a cluster with remote storage"
    case ceph = "a cluster in Ceph"
    case hosts = "a multi-host cluster"
    case regions = "a Region of a global database"
  }
  package enum FrontEnd: String, CaseIterable, Sendable {
    case swift = "Swift"
    case commandLine = "the command line"
    case api = "the RDS API"
  }
  package struct Refusal: Error, CustomStringConvertible {
    package enum Cause: Sendable { case meaningless, engine, missing }
    package let cause: Cause
    package let reason: String
    package let remedy: String
    package var description: String { "\(reason); \(remedy)" }
  }

  /// Throws unless the feature works with an engine, in a deployment and through a front end.
  package func check(engine: String, _ layout: Layout = .machine, from frontEnd: FrontEnd = .commandLine)
    throws(Refusal)
  {
    func refusal(_ cause: Refusal.Cause, _ subject: String, _ remedy: String) -> Refusal {
      Refusal(cause: cause, reason: "\(subject) does not support \(rawValue)", remedy: remedy)
    }
    let subject = "the engine \(engine)"
    switch self {
    case .remoteClients, .allowList, .iamTokens, .passwords, .parameters, .patches, .majorUpgrade, .blueGreen, .proxy:
      if engine == "sqlite" { throw refusal(.meaningless, subject, "it runs inside Borealis, so use a server engine") }
      guard engine != "postgresql", [.majorUpgrade, .blueGreen, .proxy].contains(self) else { break }
      let remedy = self == .proxy ? "use the connection pool of your driver" : "move the database with a dump"
      throw refusal(.engine, subject, "only PostgreSQL does, so " + remedy)
    case .multipleWriters where engine != "sqlite":
      throw refusal(.engine, subject, "turn the feature off, or use SQLite")
    case .parallelQuery, .models:
      guard !["sqlite", "postgresql"].contains(engine) else { break }
      throw refusal(.engine, subject, "turn the feature off, or use SQLite or PostgreSQL")
    case .statementAudit where engine == "mysql":
      throw refusal(.engine, subject, "MySQL Community Server has no audit plugin, so use MariaDB")
    default: break
    }
    switch (self, layout) {
    case (.switchover, _), (.recoveryPoint, _):
      if layout != .regions { throw refusal(.meaningless, layout.rawValue, "make it a Region first") }
    case (.pause, .hosts), (.pause, .regions):
      throw refusal(.missing, layout.rawValue, "clients of other machines could not resume it, so it keeps running")
    case (.backtrack, .regions):
      throw Refusal(
        cause: .missing, reason: "\(layout.rawValue) cannot be backtracked", remedy: "clone it at that point instead")
    case (.blueGreen, _) where layout != .machine:
      throw refusal(.missing, layout.rawValue, "upgrade it in place with `borealis upgrade --engine-version`")
    default: break
    }
    if frontEnd == .swift, self == .blueGreen { throw refusal(.missing, "Swift", "use `borealis blue-green`") }
    guard frontEnd == .api else { return }
    if engine == "sqlite" { throw refusal(.meaningless, frontEnd.rawValue, "it offers only server engines") }
    let lacking: [Feature] = [.balancing, .pastQueries, .recoveryPoint, .parallelQuery, .models]
    if lacking.contains(self) || layout == .nodes || layout == .hosts || self == .majorUpgrade && layout == .regions {
      throw refusal(.missing, frontEnd.rawValue, "use the command line")
    }
  }
}
