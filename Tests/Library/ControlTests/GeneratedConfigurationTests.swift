import Borealis
import BorealisService
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

/// Checks that each part of a random configuration has its effect, or is named in a warning or an error.
///
/// `BOREALIS_CONFIGURATION_SEEDS` sets the number of seeds, and `BOREALIS_CONFIGURATION_SEED` the first one.
@Suite struct GeneratedConfigurationTests {
  static let seeds: [UInt64] = (0..<environment("BOREALIS_CONFIGURATION_SEEDS", default: UInt64(6))).map {
    $0 &+ environment("BOREALIS_CONFIGURATION_SEED", default: UInt64(0))
  }

  @Test(arguments: seeds) func everyPartIsUsedOrReported(seed: UInt64) async throws {
    let folder = try TemporaryDirectory()
    defer { withExtendedLifetime(folder) {} }
    let plan = try Plan(seed: seed, under: folder.make("source"))
    let configuration = plan.configuration()
    try configuration.validate()
    try await Deployment.with(configuration) { deployment in
      try await deployment.writer.execute("CREATE TABLE t (n)")
      try await plan.check(deployment.primary, of: deployment, after: "the start", rows: 1)
      let prepared: ClusterEndpoint = deployment.writer.with(setup: ["PRAGMA foreign_keys = ON"])
      _ = try await prepared.rows("SELECT 1")
      try await deployment.primary.failover()
      if let database = deployment.globalDatabase, plan.clusters.count > 1 {
        // A switchover is refused until the secondary follows the new writer.
        try await eventually("a switchover") {
          _ = try? await database.switchover(to: "us")
          return database.primary == "us"
        }
      }
      try await plan.check(deployment.primary, of: deployment, after: "a failover", rows: 2)
      #expect(try await prepared.rows("PRAGMA foreign_keys")[0].get(0) as Int == 1)
    }
    try await Deployment.with(configuration) { deployment in
      let source = try deployment.primary
      try await plan.check(source, of: deployment, after: "a restart", rows: 3)
      for (offset, step) in ["clone", "restore"].enumerated() {
        let other = try Plan(seed: ~(seed &* 2 &+ UInt64(offset)), copying: plan, under: folder.make(step))
        let described = other.configuration(step)
        let copy =
          try await step == "clone"
          ? source.clone(described) : Cluster.restore(described, from: source.backups(), defaultEngine: SQLiteEngine())
        do { try await other.check(copy, of: nil, after: "a \(step)", rows: 4) } catch { Issue.record(error) }
        await copy.stop()
      }
      guard plan.layout == .directory else { return }
      let other = try Plan(seed: ~seed, copying: plan, as: .directory, under: folder.make("directory"))
      let place = try #require(source.backupDestination)
      let copy: Deployment = try await Deployment.restore(other.configuration("copy"), from: place).deployment
      do { try await other.check(copy.primary, of: copy, after: "a restore", rows: 4) } catch { Issue.record(error) }
      await copy.stop()
    }
  }

  @Test(arguments: seeds) func validationAndTheStartRefuseTheSameParts(seed: UInt64) async throws {
    let folder = try TemporaryDirectory()
    defer { withExtendedLifetime(folder) {} }
    let valid = try Plan(seed: seed, under: folder.path)
    for (kind, word) in valid.refusedKinds {
      var plan = valid
      try plan.add(kind, in: plan.regions.last)
      let configuration = plan.configuration()
      let invalid = #expect(throws: ClusterConfigurationError.self, "\(plan)") { try configuration.validate() }
      let refused = await #expect(throws: ClusterError.self, "\(plan)") {
        try await Deployment.start(configuration).stop()
      }
      for text in [invalid.map { "\($0)" }, refused.map { "\($0)" }] {
        #expect(text?.contains(word) == true, "\(plan)")
      }
    }
  }

  @Test func everyTypeOfPartIsGenerated() throws {
    let conformance = try NSRegularExpression(
      pattern:
        #"^[\w ]*(?:struct|class|enum|actor|extension) ([\w.]+)(?:<[^>]*>)?:[^{]*\b(?:ClusterPart|Deployment(?:Part|Starter))\b"#,
      options: .anchorsMatchLines)
    var declared: Set<String> = []
    for folder in ["Modules", "Plugins"].map({ repositoryURL($0).path }) {
      for file in try FileManager.default.subpathsOfDirectory(atPath: folder) where file.hasSuffix(".swift") {
        let text = try String(contentsOfFile: folder + "/" + file, encoding: .utf8)
        guard strstr(text, "ClusterPart") != nil || strstr(text, "Deployment") != nil else { continue }
        for match in conformance.matches(in: text, range: NSRange(text.startIndex..., in: text)) {
          declared.insert(NSString(string: text).substring(with: match.range(at: 1)))
        }
      }
    }
    let generated = try withTemporaryDirectory { folder in
      try (0..<18).flatMap { seed -> [PartKind] in
        try FileManager.default.createDirectory(atPath: "\(folder)/\(seed)", withIntermediateDirectories: true)
        let plan = try Plan(seed: UInt64(seed), under: "\(folder)/\(seed)")
        return plan.parts.map(\.kind) + plan.refusedKinds.map(\.key)
      }
    }
    #expect(declared.symmetricDifference(generated.map(\.name)).isEmpty, "add a new part to `PartKind`")
  }
}

/// A valid random configuration, with the rules that say which of its parts must have an effect.
private struct Plan: CustomStringConvertible {
  enum Layout: CaseIterable { case cluster, directory, twoRegions, implicitPrimary, oneRegion, regionHost }
  let layout: Layout
  let folder: String
  private let firstNumber: Int
  private(set) var parts: [GeneratedPart] = []

  /// Generates the parts; `source` is given for a clone or a restore, which has the layout `copy`.
  init(seed: UInt64, copying source: Plan? = nil, as copy: Layout = .cluster, under folder: String) throws {
    layout = source == nil ? Layout.allCases[Int(seed % UInt64(Layout.allCases.count))] : copy
    firstNumber = 1 + (source?.parts.count ?? 0)
    self.folder = folder
    var random = DeterministicGenerator(seed: seed)
    let scopes: [String?] = regions.isEmpty ? [nil] : [nil] + regions
    let ownsInstances = layout == .implicitPrimary || regions.isEmpty
    // Every cluster has durable storage for the restart, and a reader for the failover.
    for scope in scopes where scope != nil || ownsInstances {
      try add(.storage, in: layout == .twoRegions && scope == "eu" && random.chance(1, in: 2) ? nil : scope)
      for kind in [PartKind.writer, .reader] { try add(kind, in: scope) }
    }
    if layout == .directory { for kind in [PartKind.directory, .setting] { try add(kind, in: nil) } }
    if layout == .regionHost { try add(.regionOptions, in: nil) }
    if source?.parts.contains(where: { $0.kind == .encryption }) == true { try add(.encryption, in: nil) }
    for kind in PartKind.allCases {
      for _ in 0..<random.index(3) {
        let scope = scopes[random.index(scopes.count)]
        switch kind {
        case .writer, .reader, .directory, .setting, .region, .proxy, .hostOptions, .regionOptions: continue
        case .engine where layout == .directory: continue
        case .readers where scope == nil && !ownsInstances, .storage where scope == nil && layout == .oneRegion:
          continue
        default: try add(kind, in: kind == .encryption ? nil : scope)
        }
      }
    }
    parts.shuffle(using: &random)
    // A restore into a directory reads the backup with the key of its own configuration.
    if layout == .directory, let key = source?.parts.last(where: { $0.kind == .encryption }) { parts.append(key) }
  }
  mutating func add(_ kind: PartKind, in region: String?) throws {
    parts.append(try GeneratedPart(kind, in: region, number: firstNumber + parts.count, under: folder))
  }

  var description: String { "\(layout): " + parts.map { "\($0.region ?? "").\($0.kind)" }.joined(separator: " ") }
  var regions: [String] { [.twoRegions: ["eu", "us"], .implicitPrimary: ["us"], .oneRegion: ["eu"]][layout] ?? [] }
  /// The names of the clusters that run; a cluster outside any `Region` is called `primary`.
  var clusters: [String] { regions.contains("eu") ? regions : ["primary"] + regions }
  /// The parts that make the configuration invalid, each with a word that the error must contain.
  var refusedKinds: KeyValuePairs<PartKind, String> {
    switch layout {
    #if Router
      case .cluster: [.writer: "writer", .setting: "Setting", .proxy: "proxy"]
    #else
      case .cluster: [.writer: "writer", .setting: "Setting", .proxy: "Setting"]
    #endif
    case .regionHost: [.writer: "writer", .setting: "Setting", .region: "Options"]
    case .directory: [.writer: "writer", .engine: "Engine", .region: "Region", .hostOptions: "host"]
    default:
      [
        .writer: "writer", .setting: "Setting", .region: "side by side", .directory: "Directory",
        .hostOptions: "Options",
      ]
    }
  }
  func configuration(_ name: String = "shop") -> ClusterConfiguration {
    ClusterConfiguration(name) {
      for one in parts where one.region == nil { one.part }
      for region in regions { Region(region) { for one in parts where one.region == region { one.part } } }
    }
  }

  /// Returns the clusters in which a part must have its effect, and whether a warning must name the part.
  private func expectation(at index: Int) -> (users: [String], isReported: Bool) {
    let (kind, region) = (parts[index].kind, parts[index].region)
    let isReplacing = PartKind.replacing.contains(kind)
    func hasOwn(_ cluster: String) -> Bool { parts.contains { $0.kind == kind && $0.region == cluster } }
    if isReplacing, parts[(index + 1)...].contains(where: { $0.kind == kind && $0.region == region }) {
      return ([], true)
    }
    if kind == .link { return clusters.count > 1 && region == nil ? (clusters, false) : ([], true) }
    if kind == .recoveryPoint { return clusters.count > 1 || layout == .regionHost ? (clusters, false) : ([], true) }
    if let region { return ([region], false) }
    let isLocal = PartKind.local.contains(kind)
    let users = (isLocal || kind == .storage ? [clusters[0]] : clusters).filter { !isReplacing || !hasOwn($0) }
    let isMissing = isLocal && !PartKind.instances.contains(kind) && !clusters.dropFirst().allSatisfy(hasOwn)
    return (users, users.isEmpty || isMissing)
  }

  /// Inserts a row, after which the table must have `rows`, and checks every part.
  func check(_ primary: Cluster, of deployment: Deployment?, after step: String, rows: Int) async throws {
    #expect(deployment?.globalDatabase?.regions ?? ["primary"] == clusters)
    func cluster(_ name: String) throws -> Cluster { try deployment?.globalDatabase?.region(name) ?? primary }
    for part in parts { part.calls.withLock { $0 = 0 } }
    try await primary.writer.execute("INSERT INTO t VALUES (1)")
    #expect(try await primary.writer.rows("SELECT n FROM t").count == rows, "after \(step) of \(self)")
    let warnings = try clusters.flatMap { try cluster($0).configurationWarnings }
    for (index, part) in parts.enumerated() {
      let (users, isReported) = expectation(at: index)
      let what = "part \(index), \(part.kind.name), after \(step) of \(self)"
      if isReported { #expect(warnings.contains { $0.contains("`\(part.kind.name)`") }, "\(what)") }
      for user in try users.map(cluster) {
        let context = GeneratedPart.Context(cluster: user, deployment: deployment, isPrimary: user === primary)
        try await eventually("the effect of \(what)") { try await part.hasEffect(context) }
      }
    }
  }
}
