// The rules for the findings of `borealis check --compare-readers`. Other rules have a closure that detects their
// problem. These have none, because the command compares the readers' data with the writer's and creates the findings.
extension HealthCheck {
  package static let readerDiffers = Rule("reader-differs", .critical)
  package static let readerNotCompared = Rule("reader-not-compared", .unknown)
}
