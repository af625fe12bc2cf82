import Borealis
import BorealisClusterDirectory
import BorealisMachines
import Synchronization

/// The registered implementations that a cluster was created with; nil stands for the service's default.
struct PluginChoice: Codable, Equatable, Sendable {
  private static var kinds: KeyValuePairs<String, WritableKeyPath<Self, String?>> {
    [
      "backend": \.backend, "replication": \.replication, "balancing": \.balancing, "scaler": \.scaler,
      "backup-to": \.backupDestination,
    ]
  }

  var backend: String?
  var replication: String?
  var balancing: String?
  /// The capacity scaler of the instances of the class `db.serverless`.
  var scaler: String?
  var backupDestination: String?

  /// Returns what `LifecycleService.Options.plugins` chooses for a new cluster, or nil if it chooses nothing.
  static func of(_ identifier: String, in plugins: [String: String]) -> PluginChoice? {
    var choice = PluginChoice()
    for (kind, path) in kinds { choice[keyPath: path] = plugins["\(identifier).\(kind)"] ?? plugins[kind] }
    return choice == PluginChoice() ? nil : choice
  }

  /// Returns the backend of one volume, whose name is appended to the argument so that no two volumes share a place.
  func backend(ofVolume name: String) -> String? { backend.map { $0.contains(":") ? "\($0)/\(name)" : $0 } }

  /// Throws unless this program has every chosen implementation, and the service can use it; may block.
  ///
  /// A leader does not open the backup sink, which could delay its takeover; its agent has done so.
  static func check(_ options: LifecycleService.Options, opensSink: Bool) throws(ControlError) {
    for (key, name) in options.plugins.sorted(by: <) {
      guard let match = key.wholeMatch(of: /(?:[a-z][a-z0-9-]*\.)?([a-z-]+)/),
        let path = kinds.first(where: { $0.key == match.1 })?.value
      else {
        throw ControlError(
          "'\(key)' is not a kind of plugin; use \(kinds.map(\.key).joined(separator: ", ")), optionally after a "
            + "cluster's identifier in lower case and a dot")
      }
      var choice = PluginChoice()
      choice[keyPath: path] = name
      if !opensSink { choice.backupDestination = nil }
      do { try choice.check(for: options) } catch { throw ControlError("the plugin \(key) cannot be used: \(error)") }
    }
  }
  private func check(for options: LifecycleService.Options) throws {
    guard options.storage == nil || backend ?? replication == nil else {
      throw ControlError("the volumes are stored in Ceph; omit this plugin or --storage")
    }
    if let backend {
      guard !backend.hasSuffix(":") else { throw ControlError("its argument is empty; add one, or omit the colon") }
      _ = try NamedBackend(backend, in: "")
    }
    if let balancing { _ = try PluginRegistry.resolver(balancing) }
    if let replication, try PluginRegistry.policy(replication).zones != 3, options.machine != nil {
      throw ControlError("a service of several machines needs a replication policy with three zones")
    }
    if let scaler, NamedScalers.capacity.withLock({ $0[scaler] }) == nil {
      throw ControlError("unknown capacity scaler '\(scaler)'; use the program that registers it, and lower case")
    }
    guard let backupDestination else { return }
    guard backupDestination.contains("://") else { throw ControlError("specify an address such as NAME://PLACE") }
    _ = try BackupDestination(written: backupDestination)
  }
}
