@_exported public import BorealisClusterDirectory
@_exported public import BorealisMachines
import BorealisSystem
import Foundation

/// Runs a cluster in a directory, as `borealis up` does, so that it has every feature and every command works on it.
///
///     let shop = try await Deployment.start(
///       ClusterConfiguration("shop") {
///         Directory("/srv/shop", engine: "postgresql")
///         Readers(2)
///         Setting(\.listen, "10.0.0.1")
///         Setting(\.allow, ["10.0.1.0/24"])
///       })
///     try await shop.change { $0.backupDays = 7 }
///
/// The first start writes the configuration to `cluster.json`. A later start applies the settings that the program has
/// changed since its previous start, and keeps the changes that were made while the cluster ran. The volume is in the
/// directory unless `Storage` or a setting names another persistent location. Warnings are written to standard error.
///
/// The cluster uses the objects of the configuration themselves, and warns about each part that a `Setting` or a later
/// change overrides. `validate()` reads the directory, so that it agrees with the start.
public struct Directory: DeploymentStarter, DeploymentPart {
  let path: String
  let engine: String?

  /// Describes the directory, and for a new cluster its engine: `sqlite`, `postgresql`, `mysql` or `mariadb`.
  public init(_ path: String, engine: String? = nil) {
    self.path = URL(fileURLWithPath: path).standardizedFileURL.path
    self.engine = engine
  }
  /// Makes `Deployment.start` use the directory.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.noteListed(self)
    configuration.deploymentParts.append(self)
  }

  package func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> Deployment {
    do {
      let program = try await onThread(throwing: { try ProgramConfiguration(configuration, in: self) })
      var service = DirectoryService(path, isInForeground: false)
      service.program = program
      service.storage = try program.declared.storage.map { try StorageAddress($0) }
      service.givenSettings = Set(program.declared.values.keys).union(["class", "readers"])
      guard let deployment = try await service.start({ try program.save() }) else { throw ClusterError.stopped }
      return deployment
    } catch {
      throw error as? ClusterError ?? (error as? ClusterConfigurationError).map(ClusterError.configuration)
        ?? .refused("\(error)")
    }
  }
  package func resolve(_ configuration: inout ClusterConfiguration) throws {
    let program = try ProgramConfiguration(configuration, in: self)
    configuration = try program.preview(of: program.merged())
  }
}

/// Any setting of `cluster.json`, for a configuration that has a `Directory`.
public struct Setting: ClusterPart {
  let edit: @Sendable (inout ClusterFile) throws -> Void
  /// The name of the setting, if it was specified as text.
  private(set) var name: String?

  /// Describes a setting by its property, as in `Setting(\.allow, ["10.0.1.0/24"])`.
  public init<Value: Sendable>(_ property: any WritableKeyPath<ClusterFile, Value> & Sendable, _ value: Value) {
    edit = { $0[keyPath: property] = value }
  }
  /// Describes a setting as `borealis set` does, as in `Setting("parameters.work_mem", "64MB")`.
  public init(_ name: String, _ text: String) {
    edit = { try $0.assign(name, text) }
    self.name = name
  }
  /// Adds the setting, which takes precedence over a value from another part of the configuration, such as `Backup`.
  public func add(to configuration: inout ClusterConfiguration) { configuration.deploymentParts.append(self) }
}
