import Borealis
import BorealisClusterDirectory

/// The settings of `cluster.json` for which RDS has no parameter, and which a tag `borealis:setting:NAME` sets instead.
///
/// A newly declared setting is among them if all hosts of a cluster share it, and it can be changed.
package enum TaggedSettings {
  package static let prefix: String = "borealis:setting:"
  /// The settings that the API's own parameters and resources determine, or that the service chooses itself.
  private static let reserved: Set<String> = ["storageTier", "backupTo", "backupDays", "auditSQL", "healthChecks"]
  package static var all: [ClusterSetting] {
    ClusterSetting.all.filter {
      $0.scope == .region && [.live, .restart].contains($0.effect) && $0.feature == nil && !reserved.contains($0.name)
    }
  }

  /// Returns the JSON of the settings in a cluster's tags.
  static func values(in tags: [String: String], engine: String) throws(LifecycleError) -> [String: String] {
    var values: [String: String] = [:]
    for (key, text) in tags.sorted(by: <) where key.hasPrefix(prefix) {
      do {
        guard let setting = all.first(where: { prefix + $0.name == key }) else {
          throw ControlError("a tag can set only \(all.map(\.name).joined(separator: ", "))")
        }
        var file = ClusterFile(identifier: "trial", readers: 0, size: InstanceClass.localSmall.name)
        file.engine = engine
        try file.assign(setting.name, text)
        var configuration = ClusterConfiguration(file.identifier)
        try file.apply([setting], to: &configuration)
        try configuration.validate()
        values[setting.name] = setting.json(file) ?? "null"
      } catch { throw LifecycleError(.invalidValue, .cluster, "The tag \(key) is invalid: \(error).") }
    }
    return values
  }
}
