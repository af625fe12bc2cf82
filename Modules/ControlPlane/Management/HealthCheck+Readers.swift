import BorealisCluster

// The rules for readers whose data differs from the writer's. The status has the differences that were found in
// the background. `borealis check --compare-readers` runs a comparison of its own, and creates further findings.
extension HealthCheck {
  package static let readerDiffers = Rule("reader-differs", .critical) { _, seen in
    seen.status.instances.flatMap { reader in (reader.differences ?? []).map { (reader.identifier, $0) } }
  }
  package static let readerNotCompared = Rule("reader-not-compared", .unknown)
}
