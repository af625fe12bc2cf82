// The findings of `borealis check --compare-readers`. That command compares the readers' data with the writer's and
// reports the results itself, so these rules have only a name and a severity.
extension HealthCheck {
  package static let readerDiffers = Rule("reader-differs", .critical)
  package static let readerNotCompared = Rule("reader-not-compared", .unknown)
}
