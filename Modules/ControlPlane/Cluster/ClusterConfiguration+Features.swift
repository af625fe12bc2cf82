import BorealisComputeEngine
public import BorealisModelEndpoint

extension InferenceModel: ClusterPart {
  /// Adds the model to those that SQL can call.
  public func add(to configuration: inout ClusterConfiguration) { configuration.features.models.append(self) }
}

/// Lets a restored or cloned cluster act in place of its original, like `borealis restore --live`.
///
/// Without this part, a copy of a PostgreSQL, MySQL or MariaDB cluster runs no scheduled job, archives no WAL and
/// replicates from no outside server, also after a restart. One start with the part ends that for good.
public struct LiveCopy: ClusterPart {
  /// Creates the configuration part.
  public init() {}
  /// Leaves the jobs, the archiving and the replication to the server's parameters.
  public func add(to configuration: inout ClusterConfiguration) { configuration.features.allowsLiveCopy = true }
}

extension Cluster {
  /// The value of `ClusterStatus.disabledActions`, as far as it does not depend on a cluster directory.
  var disabledActions: [String]? {
    guard engine.unwrapped(as: (any CopyQuietingEngine).self)?.isQuietCopy(identifier) == true else { return nil }
    return [
      "scheduled jobs, WAL archiving and replication from outside servers are off, because this cluster is a copy; to "
        + "turn them on, start it with `LiveCopy()` in its configuration"
    ]
  }
}

extension ClusterConfiguration {
  /// Checks that the engine has the optional features that are enabled, and that the machine learning models are valid.
  ///
  /// `name` is the name of the engine, and `note` is called for each problem.
  func checkFeatures(of name: String, _ note: (_ setting: String, _ reason: String, _ remedy: String) -> Void) {
    let uses: [(String, Feature, Bool)] = [
      ("multipleWriters", .multipleWriters, multipleWriters != nil),
      ("parallelQuery", .parallelQuery, features.hasParallelQuery), ("models", .models, !features.models.isEmpty),
    ]
    for (setting, feature, isOn) in uses where isOn {
      do { try feature.check(engine: name) } catch { note(setting, error.reason, error.remedy) }
    }
    // Only `Deployment.start` can apply these parts of a configuration, such as the options of a host or a Region.
    for part in deploymentParts {
      note(
        "\(type(of: part))", "has no effect here",
        "use `Deployment.start` or `Deployment.restore`, and give each `Setting` a `Directory`")
    }
    var names: Set<String> = []
    for model in features.models {
      if let (reason, remedy) = model.problem { note("models[\(model.name.prefix(64))]", reason, remedy) }
      if !names.insert(model.name).inserted { note("models[\(model.name)]", "is listed twice", "rename or remove one") }
    }
  }
}
