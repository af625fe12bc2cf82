extension ClusterFile {
  /// Returns a sentence for each setting in which this file differs from `original`.
  func differences(from original: ClusterFile) -> [String] {
    var sentences = zip(summary, original.summary).filter { $0.value != $1.value }.map { new, old in
      "\(new.subject) \(new.value); the original had \(old.value)."
    }
    let (new, old) = (engineParameters, original.engineParameters)
    for name in Set(new.keys).union(old.keys).sorted() where new[name] != old[name] {
      func shown(_ value: String?) -> String {
        value.map { BackupDefinition.mayHoldCredentials((name, $0)) ? "a value that is not shown" : "'\($0)'" }
          ?? "the default"
      }
      sentences.append("The parameter \(name) has \(shown(new[name])); the original had \(shown(old[name])).")
    }
    if let host = original.host, self.host == nil {
      sentences.append(
        "One process runs the cluster; the original had several hosts, of which \(host.name) wrote last.")
    }
    if let region = original.region, self.region == nil {
      sentences.append("The cluster stands alone; the original was the Region \(region.name) of a global database.")
    }
    return sentences
  }

  private var summary: [(subject: String, value: String)] {
    func list(_ items: [String], or none: String) -> String { items.isEmpty ? none : items.joined(separator: ", ") }
    let listening = (ports ?? [:]).filter { $0.key != Self.nameServer }.sorted { $0.key < $1.key }
    let days = backupDays ?? 1
    let volume: String = storage ?? nodes.map { "the nodes " + list($0, or: "") } ?? "local files"
    let destination: String = backupTo ?? "the folder backup in its own directory"
    return [
      ("The cluster's name is", "'\(identifier)'"),
      ("The instance classes are", list(instances.map(\.size).sorted(), or: "none")),
      ("The custom endpoints are", list(endpoints.map(\.name).sorted(), or: "none")),
      ("The endpoints listen on", list(listening.map { "port \($0.value) (\($0.key))" }, or: "any free ports")),
      ("Reader auto scaling is", readerScaling.map { "'\($0)'" } ?? "off"),
      ("The storage tier is", storageTier ?? "standard"), ("The replication policy is", replication),
      ("The volume is stored in", volume), ("The backup destination is", destination),
      ("The backup retention period is", days == 1 ? "1 day" : "\(days) days"),
      ("Encryption at rest uses", key ?? "no key"),
      ("The allow-list has", allow.map { list($0, or: "no network") } ?? "all networks"),
    ]
  }
}
