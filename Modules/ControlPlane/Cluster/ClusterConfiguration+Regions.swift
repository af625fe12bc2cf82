import BorealisBackup
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisKeyProvider
import BorealisStorageNode

// How the parts inside and outside the Regions combine. The documentation of `Region` states the rules.
extension ClusterConfiguration {
  package typealias RegionalCluster = (name: String, cluster: ClusterConfiguration)
  /// The maximum number of Regions, which is the number of members that the record of a global database can hold.
  private static let regionsMax = 11

  /// The name and the configuration of each Region, starting with the initial primary.
  ///
  /// The first configuration also has the warnings about the whole database, so that each is reported once.
  package var regionalClusters: [RegionalCluster] {
    let listed = (hasImplicitPrimary ? [Region("primary")] : []) + regions
    var all: [RegionalCluster] = listed.enumerated().map { ($1.name, cluster(of: $1, isFirst: $0 == 0)) }
    let strictest = ([recoveryPoint] + all.map(\.cluster.recoveryPoint)).compactMap(\.self).min { $0.bound < $1.bound }
    let shared = recordedWarnings + outerWarnings(all) + all.indices.flatMap { warnings(ofRegion: $0, in: all) }
    all[0].cluster.recordedWarnings += shared
    for i in all.indices { (all[i].cluster.recoveryPoint, all[i].cluster.link) = (strictest, Link()) }
    return all
  }
  private var hasImplicitPrimary: Bool {
    guard instances.isEmpty, let first = regions.first else { return true }
    guard regions.count == 1 else { return false }
    return !storage.place.isUnspecified || cluster(of: first, isFirst: true).storage.place.isEphemeral
  }
  private func cluster(of region: Region, isFirst: Bool) -> ClusterConfiguration {
    var own = self
    (own.regions, own.hostName, own.isRegional) = ([], region.name, true)
    (own.listedParts, own.recordedWarnings) = ([], [])
    if !isFirst {
      if !storage.place.isEphemeral { own.storage.place = .unspecified }
      (own.instances, own.readerScaling, own.customEndpoints, own.loadHistory) = ([], nil, [], LoadHistory())
    }
    for part in region.parts { part.add(to: &own) }
    // A nested Region is invalid. It is removed, so that the result describes a single cluster.
    if !own.regions.isEmpty { own.listedParts.append("Region") }
    own.regions = []
    return own
  }

  // MARK: Warnings

  private func outerWarnings(_ all: [RegionalCluster]) -> [String] {
    var found: [String] = []
    let (name, first) = all[0]
    if all.count > regions.count, regions.count > (instances.isEmpty ? 0 : 1) {
      found.append(
        "`Region` '\(regions[0].name)' is not the initial primary, because the parts outside the Regions form the Region "
          + "'primary', with its volume in \(first.storage.place.name); move them into `Region(\"primary\")`")
    }
    if all.count == 1, first.recoveryPoint != nil { found.append(Self.unusedRecoveryPoint) }
    if all.count == 1, link != Link() {
      found.append("`Link` has no effect with one Region; add another, or remove it")
    }
    for part in listedParts where part != "Link" && part != "RecoveryPoint" {
      let users = part == "ReaderScaling" || part == "LoadHistory" ? [all[0]] : all
      if part == "Storage", !storage.place.isEphemeral, first.listedParts.contains(part) {
        found.append(
          "`Storage` in Region '\(name)' replaces the one outside the Regions, so its volume is in "
            + "\(first.storage.place.name); remove the one for \(storage.place.name)")
      } else if users.allSatisfy({ $0.cluster.listedParts.contains(part) }) {
        found.append("`\(part)` outside the Regions has no effect, because the Regions replace it; remove it")
      }
    }
    return found
  }
  private func warnings(ofRegion index: Int, in all: [RegionalCluster]) -> [String] {
    var found: [String] = []
    let (name, own) = all[index]
    if own.link != link || own.listedParts.contains("Link") {
      found.append("`Link` in Region '\(name)' has no effect; list it outside the Regions")
    }
    if own.recoveryPoint != recoveryPoint, all.count > 1 {
      found.append(
        "`RecoveryPoint` in Region '\(name)' concerns all Regions, and the smallest bound applies; list it once, "
          + "outside the Regions")
    }
    if let place = backup.place, own.backup.isOn, own.backup.place == nil {
      found.append(
        "`Backup` in Region '\(name)' has no destination, so that Region is not backed up to \(place.address); "
          + "repeat the destination there")
    }
    if Self.isDurable(all), index == 0 ? own.storage.place.isEphemeral : own.storage.place.isUnspecified {
      let result = index == 0 ? "the database has no primary after a restart" : "it cannot be promoted"
      found.append("Region '\(name)' keeps its volume in memory, so \(result); list a durable `Storage` inside it")
    }
    guard index > 0 else { return found }
    let missing: KeyValuePairs = [
      "`Writer` or `Reader`": !instances.isEmpty && own.instances.isEmpty,
      "`ReaderScaling`": readerScaling != nil && own.readerScaling == nil,
      "`CustomEndpoint`": !customEndpoints.isEmpty && own.customEndpoints.isEmpty,
      "`LoadHistory`": loadHistory != LoadHistory() && own.loadHistory == LoadHistory(),
    ]
    return found
      + missing.filter(\.value).map {
        "\($0.key) outside the Regions applies only to '\(all[0].name)', so Region '\(name)' has the default; "
          + "list it inside each Region that needs it"
      }
  }
  private static func isDurable(_ all: [RegionalCluster]) -> Bool {
    all.contains { !$0.cluster.storage.place.isEphemeral }
  }

  // MARK: Validation

  /// The problems between the Regions, for which `GlobalDatabase.start` throws `.refused`.
  package var layoutProblems: [ClusterConfigurationError.Problem] {
    var problems: [ClusterConfigurationError.Problem] = []
    func note(_ setting: String, _ reason: String, _ remedy: String) {
      problems.append(ClusterConfigurationError.Problem(setting: setting, reason: reason, remedy: remedy))
    }
    let all = regionalClusters
    let first = all[0].cluster
    if all.count > Self.regionsMax {
      note("regions", "\(all.count) are configured", "a global database can have at most \(Self.regionsMax) Regions")
    }
    let places = all.map(\.cluster.storage.place.name).filter { $0 != StorageLocation.inMemory.name }
    if Set(all.map(\.name)).count < all.count || Set(places).count < places.count {
      note(
        "regions", "a name or a location is used twice", "each Region needs a unique name and its own storage location")
    }
    if !(0...0.5).contains(link.loss) || link.delay < .zero || link.delay > .seconds(1) {
      note("link", "is out of range", "a link's delay must be 0 to 1 s, and its loss 0 to 0.5")
    }
    if let bound = first.recoveryPoint?.bound, bound < .zero {
      note("recoveryPoint", "is \(bound)", "the recovery point must not be negative")
    }
    for (name, own) in all {
      let setting = "regions[\(name)]"
      if let problem = IdentifierRules.problem(of: name) {
        note(setting, "'\(name)' is not a valid Region name", "it \(problem)")
      }
      if own.listedParts.contains("Region") {
        note(setting, "contains another `Region`", "list the Regions side by side")
      }
      if own.engine?.name ?? "sqlite" != first.engine?.name ?? "sqlite"
        || own.storage.nodes.pageSize != first.storage.nodes.pageSize
      {
        note(setting, "has another `Engine` or page size than the first Region", "use the same in every Region")
      }
      if first.encryption?.keyName != nil, own.encryption?.keyName == nil {
        note(setting, "has no key, but the first Region is encrypted", "list `Encryption` for every Region")
      }
    }
    return problems
  }

  func checkRegions(_ note: Note) {
    for problem in layoutProblems { note(problem.setting, problem.reason, problem.remedy) }
    let all = regionalClusters
    for index in all.indices {
      var own = all[index].cluster
      let setting = "regions[\(all[index].name)]"
      if own.storage.place.isUnspecified, Self.isDurable(all), index == 0 || own.recoveryPoint != nil {
        let result = index == 0 ? "the database could not be opened again" : "it cannot guarantee the `RecoveryPoint`"
        note(
          setting + ".storage", "is in memory by default although another Region is durable, so \(result)",
          "list a `Storage` " + (index == 0 && hasImplicitPrimary ? "outside the Regions" : "inside this Region"))
      }
      for part in own.deploymentParts {
        note(
          setting, "`\(type(of: part))` cannot be combined with `Region`",
          "remove it, or start each Region from a configuration of its own")
      }
      own.deploymentParts = []
      own.listFirstInstanceAsWriter()
      own.checkCluster { note("\(setting).\($0)", $1, $2) }
    }
  }
}
