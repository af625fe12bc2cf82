// The rules of `borealis check --compare-readers`, which need more than a status.
extension HealthCheck {
  package static let readerDiffers = Rule("reader-differs", .critical)
  package static let readerNotCompared = Rule("reader-not-compared", .unknown)
}
