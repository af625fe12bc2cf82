/// The features of Borealis, with the one function that decides where each of them is supported.
package enum Feature: String, CaseIterable, Sendable {
  case readers = "read replicas"
  case failover = "planned failovers"
  case reboot = "reboots of an instance"
  case customEndpoints = "custom endpoints"
  case balancing = "a choice of endpoint resolver"
  case healthChecks = "a choice of health checks"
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
  case globalDatabase = "global databases"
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
  /// `hosts` and `regions` apply with any storage. The clusters of a `service` have only what the API offers.
  package enum Layout: String, CaseIterable, Sendable {
    case machine = "a cluster on one machine"
    case nodes = "a cluster with remote storage"
    case ceph = "a cluster in Ceph"
    case hosts = "a multi-host cluster"
    case regions = "a Region of a global database"
    case service = "a service of several machines"
  }
  package enum FrontEnd: String, CaseIterable, Sendable {
    case swift = "Swift"
    case commandLine = "the command line"
    case api = "the RDS API"
  }
  package struct Refusal: Error, CustomStringConvertible {
    package let reason: String
    package let remedy: String
    package var description: String { "\(reason); \(remedy)" }
  }

  private enum Engines { case all, servers, postgresql, sqlite, sqliteAndPostgreSQL, allButMySQL }
  /// Where the feature works; whatever is not listed here is refused.
  private var support: (engines: Engines, layouts: [Layout], frontEnds: [FrontEnd]) {
    let ownProcess: [Layout] = [.machine, .nodes, .ceph]
    let unmanaged: [Layout] = ownProcess + [.hosts, .regions]
    let all: [Layout] = unmanaged + [.service]
    let (direct, any): ([FrontEnd], [FrontEnd]) = ([.swift, .commandLine], [.swift, .commandLine, .api])
    return switch self {
    case .readers, .failover, .reboot, .customEndpoints, .balancing, .serverless, .readerScaling, .cost, .policies,
      .plugins, .liveSettings, .snapshots, .restore, .clones, .encryption, .audit, .insights:
      (.all, all, any)
    case .healthChecks, .pastQueries: (.all, unmanaged, direct)
    case .pause: (.all, ownProcess + [.service], any)
    case .backtrack: (.all, ownProcess + [.hosts, .service], any)
    case .globalDatabase: (.all, all, any)
    case .switchover: (.all, [.regions, .service], any)
    case .recoveryPoint: (.all, [.regions], direct)
    case .statementAudit: (.allButMySQL, all, any)
    case .remoteClients, .allowList, .iamTokens, .passwords, .parameters, .patches: (.servers, all, any)
    case .majorUpgrade, .proxy: (.postgresql, all, any)
    case .blueGreen: (.postgresql, [.machine, .service], [.commandLine, .api])
    case .multipleWriters: (.sqlite, unmanaged, direct)
    case .parallelQuery, .models: (.sqliteAndPostgreSQL, unmanaged, direct)
    }
  }

  /// Throws unless the feature works with an engine, in a deployment and through a front end.
  package func check(engine: String, _ layout: Layout = .machine, from frontEnd: FrontEnd = .commandLine)
    throws(Refusal)
  {
    func refusal(_ subject: String, _ remedy: String) -> Refusal {
      Refusal(reason: "\(subject) does not support \(rawValue)", remedy: remedy)
    }
    if let remedy = remedy(ifLackedBy: engine) { throw refusal("the engine \(engine)", remedy) }
    guard support.layouts.contains(layout) else {
      guard self == .backtrack else { throw refusal(layout.rawValue, remedy(for: layout)) }
      throw Refusal(reason: "\(layout.rawValue) cannot be backtracked", remedy: "clone it at that point instead")
    }
    if engine == "sqlite", frontEnd == .api || layout == .service {
      throw refusal(FrontEnd.api.rawValue, "it offers only server engines")
    }
    let managed: [Layout] = [.machine, .ceph, .service] + (self == .majorUpgrade ? [] : [.regions])
    guard support.frontEnds.contains(frontEnd), frontEnd != .api || managed.contains(layout) else {
      throw refusal(frontEnd.rawValue, "use the command line")
    }
  }
  /// Throws unless the feature works in a standby cluster, which has one instance and cannot change its database.
  package func checkInStandby() throws(Refusal) {
    let remedy: String
    switch self {
    case .backtrack: remedy = "clone it at that point instead"
    case .patches: remedy = "restart its instance with `borealis reboot` instead"
    case .pause: remedy = "it would miss its source's WAL, so it keeps running"
    case .readers, .failover, .readerScaling, .globalDatabase, .iamTokens, .passwords, .majorUpgrade, .blueGreen,
      .proxy:
      remedy = "use a clone, or promote it first with `borealis promote`"
    default: return
    }
    throw Refusal(reason: "a standby cluster does not support \(rawValue)", remedy: remedy)
  }
  private func remedy(ifLackedBy engine: String) -> String? {
    switch (support.engines, engine) {
    case (.servers, "sqlite"), (.postgresql, "sqlite"): "it runs inside Borealis, so use a server engine"
    case (.allButMySQL, "mysql"): "MySQL Community Server has no audit plugin, so use MariaDB"
    case (.all, _), (.servers, _), (.allButMySQL, _), (.postgresql, "postgresql"), (.sqlite, "sqlite"),
      (.sqliteAndPostgreSQL, "sqlite"), (.sqliteAndPostgreSQL, "postgresql"):
      nil
    case (.postgresql, _) where self == .proxy: "only PostgreSQL does, so use the connection pool of your driver"
    case (.postgresql, _): "only PostgreSQL does, so move the database with a dump"
    case (.sqlite, _): "turn the feature off, or use SQLite"
    case (.sqliteAndPostgreSQL, _): "turn the feature off, or use SQLite or PostgreSQL"
    }
  }
  private func remedy(for layout: Layout) -> String {
    switch (self, layout) {
    case (.blueGreen, _): "upgrade it in place with `borealis upgrade --engine-version`"
    case (.pause, _): "clients of other machines could not resume it, so it keeps running"
    case (_, .service): "run a multi-host cluster with `borealis host` instead"
    default: "make it a Region first"
    }
  }
}
