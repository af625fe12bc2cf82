import BorealisArchive

extension BackupHistory {
  /// Reads all objects that one commit needs, including those of its source backups, and records the damaged ones.
  ///
  /// Call it before an operation after which the backup has the only copy of that commit.
  ///
  /// - Throws: `.damaged` if the commit cannot be restored.
  package func verifyObjects(of point: ArchivedPoint, _ places: KnownPlaces) async throws(BackupError) {
    var visited: Set<String> = []
    // The plan changes if an object turns out to be damaged, or if log files are merged meanwhile.
    while let (plan, list) = try await wholePlan(to: point.position) {
      let parts = list.parts.indices.map { list.name(ofPart: $0, of: plan.base) }
      let names = (parts + plan.steps.map(\.layer.name)).filter { visited.insert($0).inserted }
      if names.isEmpty { break }
      for name in names { _ = try await isIntact(name) }
    }
    try await refuseIfDamaged(point, places)
    guard let (_, origin) = try await PastPages(self, at: point.position).origin() else { return }
    let source =
      if let copy = try await copy(of: origin) { copy } else { try await places.history(of: origin, own: place) }
    try await source.verifyObjects(of: ArchivedPoint(commit: origin.commit, run: origin.run), places)
  }
}
