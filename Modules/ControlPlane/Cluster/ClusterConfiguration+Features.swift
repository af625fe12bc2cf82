import BorealisComputeEngine
public import BorealisModelEndpoint

extension InferenceModel: ClusterPart {
  /// Adds the model to those that SQL can call.
  public func add(to configuration: inout ClusterConfiguration) { configuration.features.models.append(self) }
}

extension ClusterConfiguration {
  /// Checks that the engine has the optional features that are enabled, and that the models are valid.
  package func checkFeatures(of name: String, _ note: (_ setting: String, _ reason: String, _ remedy: String) -> Void) {
    if multipleWriters != nil, name != "sqlite" {
      note("multipleWriters", "\(name) can have only one writer", "turn the feature off, or use SQLite")
    }
    for (setting, isOn) in [("parallelQuery", features.hasParallelQuery), ("models", !features.models.isEmpty)]
    where isOn && !["sqlite", "postgresql"].contains(name) {
      note(setting, "\(name) does not have this feature", "turn it off, or use SQLite or PostgreSQL")
    }
    var names: Set<String> = []
    for model in features.models {
      if let (reason, remedy) = model.problem { note("models[\(model.name.prefix(64))]", reason, remedy) }
      if !names.insert(model.name).inserted { note("models[\(model.name)]", "is listed twice", "rename or remove one") }
    }
  }
}
