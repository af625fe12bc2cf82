import Borealis
import Foundation

extension ClusterFile {
  /// Returns a sentence for each setting in which a restored cluster differs from `original`.
  ///
  /// The settings in `summary`, the parameters, `host` and `region` have their own wording. The other settings are
  /// compared as JSON, except those that only serve the cluster's own bookkeeping.
  func differences(from original: ClusterFile) -> [String] {
    let changed = zip(summary, original.summary).filter { $0.value != $1.value }
    var sentences = changed.map { new, old in "\(new.subject) \(new.value); the original had \(old.value)." }
    let described = changed.map(\.0.key) + ["host", "region", "standbyOf"]
    let (newValues, oldValues) = (encodedSettings, original.encodedSettings)
    for key in Set(newValues.keys).union(oldValues.keys).subtracting(described).sorted()
    where newValues[key] != oldValues[key] {
      // The description of a model can hold credentials, so it is not shown.
      func shown(_ value: String?) -> String { value.map { key == "models" ? "other addresses" : $0 } ?? "the default" }
      sentences.append("The setting \(key) has \(shown(newValues[key])); the original had \(shown(oldValues[key])).")
    }
    let (new, old) = (engineParameters, original.engineParameters)
    for name in Set(new.keys).union(old.keys).sorted() where new[name] != old[name] {
      func shown(_ value: String?) -> String {
        value.map { BackupDefinition.mayHoldCredentials((name, $0)) ? "a value that is not shown" : "'\($0)'" }
          ?? "the default"
      }
      sentences.append("The parameter \(name) has \(shown(new[name])); the original had \(shown(old[name])).")
    }
    // The sentences above already cover the storage, the policy and the backup destination of a program.
    let parts: KeyValuePairs = [
      "balancing": "endpoint resolver", "instances": "capacity scaler", "readerScaling": "reader scaler",
      "readerClass": "capacity scaler for added readers", "models": "models",
    ]
    for (key, part) in parts where original.program?.contains(key) == true && program?.contains(key) != true {
      sentences.append("The cluster lacks the \(part) that a Swift program gave to the original.")
    }
    if let host = original.host, self.host == nil {
      sentences.append(
        "One process runs the cluster; the original had several hosts, of which \(host.name) wrote last.")
    }
    if let region = original.region, self.region == nil {
      sentences.append("The cluster stands alone; the original was the Region \(region.name) of a global database.")
    }
    if original.standbyOf != nil { sentences.append("The cluster accepts writes; the original was a standby cluster.") }
    return sentences
  }

  /// The JSON of each setting that does not have its default.
  ///
  /// Instances are identified by position, because their names change with the cluster's name.
  private var encodedSettings: [String: String] {
    var file = self
    let ordered = instances.filter { $0.role == .writer } + instances.filter { $0.role != .writer }
    func position(_ name: String) -> String { "instance \((ordered.firstIndex { $0.identifier == name } ?? -1) + 1)" }
    file.instances = ordered.map { instance in
      var renamed = instance
      renamed.identifier = position(instance.identifier)
      return renamed
    }
    file.endpoints = endpoints.map {
      Endpoint(name: $0.name, kind: $0.kind, only: $0.only?.map(position), allExcept: $0.allExcept?.map(position))
    }
    // `summary` already compares the following settings, and treats an omitted value as equal to its default.
    file.ports = nil
    file.backupDays = nil
    file.storageTier = nil
    file.nodes = nil
    let reported = ClusterSetting.all.filter { $0.effect != .bookkeeping }.map(\.name)
    return file.values.filter { reported.contains($0.key) && !["false", "[]", "{}"].contains($0.value) }
  }
  private var summary: [(key: String, subject: String, value: String)] {
    func list(_ items: [String], or none: String) -> String { items.isEmpty ? none : items.joined(separator: ", ") }
    let listening = (ports ?? [:]).filter { $0.key != Self.nameServer }.sorted { $0.key < $1.key }
    let days = backupDays ?? 1
    let local = program?.contains("storage") == true ? "the storage of a Swift program" : "local files"
    let volume: String = storage ?? nodes.map { "the nodes " + list($0, or: "") } ?? local
    let destination: String = backupTo ?? "the folder backup in its own directory"
    return [
      ("identifier", "The cluster's name is", "'\(identifier)'"),
      ("instances", "The instance classes are", list(instances.map(\.size).sorted(), or: "none")),
      ("endpoints", "The custom endpoints are", list(endpoints.map(\.name).sorted(), or: "none")),
      (
        "ports", "The endpoints listen on", list(listening.map { "port \($0.value) (\($0.key))" }, or: "any free ports")
      ),
      ("readerScaling", "Reader auto scaling is", readerScaling.map { "'\($0)'" } ?? "off"),
      ("storageTier", "The storage tier is", storageTier ?? "standard"),
      ("replication", "The replication policy is", replication), ("storage", "The volume is stored in", volume),
      ("backupTo", "The backup destination is", destination),
      ("backupDays", "The backup retention period is", days == 1 ? "1 day" : "\(days) days"),
      ("key", "Encryption at rest uses", key ?? "no key"),
      ("allow", "The allow-list has", allow.map { list($0, or: "no network") } ?? "all networks"),
      ("models", "The models are", list((models ?? [:]).keys.sorted(), or: "none")),
      ("proxy", "The connection proxy listens on", proxy.map { "port \($0.port)" } ?? "no port"),
    ]
  }
}
