// A cluster keeps its backup location for life, so a new `--backup-to` moves no backup.
extension Catalog {
  /// Returns a clause for each destination other than `current` that has backups, except those chosen with `--plugin`.
  func backups(outside current: String) -> [String] {
    let live: [(name: String, location: String)] = clusters.filter { $0.plugins?.backupDestination == nil }.map {
      ($0.identifier, $0.backupLocation)
    }
    let retained: [(name: String, location: String)] = retainedBackups.filter {
      $0.source?.plugins?.backupDestination == nil
    }.map { ("\($0.source?.identifier ?? $0.cluster) (deleted)", $0.location) }
    var names: [String: [String]] = [:]
    for (name, location) in live + retained { names[Self.destination(ofBackupAt: location), default: []].append(name) }
    return names.filter { $0.key != current }.sorted { $0.key < $1.key }.map { destination, all in
      let more: String = all.count > 10 ? " and \(all.count - 10) more" : ""
      return "the backups of \(all.prefix(10).joined(separator: ", "))\(more) stay in \(destination)"
    }
  }
}

extension Supervisor {
  var backupsInFormerDestinations: [String] {
    store.current.backups(outside: Catalog.destination(ofBackupAt: layout.backupLocation(of: "service")))
  }
  func postFormerDestinations() {
    for clause in backupsInFormerDestinations {
      post("The option --backup-to applies only to new clusters, so \(clause), which must remain available", "backup")
    }
  }
}
