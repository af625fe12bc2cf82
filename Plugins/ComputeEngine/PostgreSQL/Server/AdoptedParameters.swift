import BorealisClusterModel
import BorealisFileSystem

/// The parameters that a database has taken from the source of a standby cluster.
///
/// They replace the cluster's own values, and those of the user replace them in turn.
struct AdoptedParameters: Equatable, Sendable {
  /// The parameter that makes a server read-only, which is often set on a source just before a move.
  static let readOnly: String = "default_transaction_read_only"
  static let reason: String = "adopted from the source of the standby cluster"
  /// The replication origins for which replay has room in any case.
  ///
  /// The WAL does not announce this limit, and can use a raised one before the standby has asked the source for it.
  private static let spareOrigins: Int = 1024
  /// The cluster's own parameters, as far as they depend neither on the version nor on the instance.
  private static let presets: [ServerParameter] = ServerParameter.table(
    ServerSettings(version: PostgreSQLInstallation.versions.upperBound, capacity: InstanceClass.localSmall.capacity))

  /// The values of parameters that an ordinary user may set.
  private(set) var values: [String: String] = [:]
  /// The lowest values of the limits.
  private(set) var limits: [String: Int] = [:]

  init() {}
  init(_ source: SourceSettings) {
    for parameter in source.parameters {
      if parameter.kind == .limit { limits[parameter.name] = Int(parameter.value) }
      if Self.adopts(parameter) { values[parameter.name] = parameter.value }
    }
  }
  init(_ files: VolumeFileSystem) throws { self.init(try SourceSettings.read(from: files) ?? SourceSettings()) }

  private static func adopts(_ parameter: SourceSettings.Parameter) -> Bool {
    let preset: ServerParameter? = presets.first { $0.name == parameter.name }
    guard parameter.context == "user", parameter.name != readOnly, preset?.place != .commandLine,
      (try? ServerParameter.check(parameter.name, parameter.value)) != nil,
      // The text of an extension could be a command or a path.
      !parameter.name.contains(".") || parameter.type != "string"
    else { return false }
    switch parameter.kind {
    case .behavior: return !parameter.equals(preset?.value ?? parameter.standard)
    // What the source has not tuned stays tuned for the volume and the instance.
    case .tuning: return !parameter.equals(parameter.standard)
    case .limit, .library, .machine, .session: return false
    }
  }

  /// Returns the values with which a server can start; blocks.
  ///
  /// This machine can lack a time zone or a locale, and a later major version can lack a parameter.
  func values(for installation: PostgreSQLInstallation, isInRecovery: Bool = false) -> [String: String] {
    var values: [String: String] = installation.accepted(among: values)
    // A server in recovery refuses serializable transactions.
    let isolation: String = "default_transaction_isolation"
    if isInRecovery, values[isolation] == "serializable" { values[isolation] = "repeatable read" }
    return values
  }
  /// Returns the parameter that limits the replication origins, and its value for replaying the source's WAL.
  func originsForReplay(version: Int) -> (name: String, value: Int) {
    let name: String = DataRequirements.originLimit(version: version)
    return (name, max(Self.spareOrigins, limits[name] ?? 0))
  }
}

extension PostgreSQLEngine {
  /// The adopted parameters with which the running servers replace the cluster's own.
  package var adoptedParameters: [String: String] {
    let server: PostgreSQLServer? = servers.first { $0.configuration.role == .primary } ?? servers.first
    let adopted: [ServerParameter] = server?.parameters.filter { $0.reason == AdoptedParameters.reason } ?? []
    return Dictionary(adopted.map { ($0.name, $0.value) }) { $1 }
  }
}
