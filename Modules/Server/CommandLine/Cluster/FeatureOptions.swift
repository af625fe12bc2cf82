import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisParsing

/// The options of `borealis up` and `borealis host` for the replica lag, several writers, Parallel Query and models.
struct FeatureOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The replica lag above which the reader endpoint avoids a reader while another one is current. Default: 10s.",
      valueName: "duration"))
  var maxReaderLag: String?
  @Flag(
    inversion: .prefixedNo,
    help: "Run SQLite's write transactions on the nearest instance, and validate them on the writer at commit.")
  var multipleWriters: Bool?
  @Flag(
    inversion: .prefixedNo,
    help:
      "Filter SQLite's large scans on the storage nodes, or size PostgreSQL's parallel workers by the instance class.")
  var parallelQuery: Bool?
  @Option(
    help: ArgumentHelp(
      """
      Let SQL call a model: NAME=openai:URL, NAME=sagemaker:URL or NAME=comprehend:URL, followed by options such as \
      ,model=ID or ,key-file=PATH. NAME=none removes it. You can repeat this option.
      """, valueName: "model"))
  var model: [String] = []

  func apply(to file: inout ClusterFile) throws {
    if let maxReaderLag {
      guard let lag = DurationParser.duration(maxReaderLag, defaultUnit: .seconds(1)), lag > .zero else {
        throw ControlError(
          "invalid value '\(maxReaderLag)' for --max-reader-lag: specify a duration such as 500ms or 1min")
      }
      file.maxReaderLag = lag / .seconds(1)
    }
    if let multipleWriters { file.multipleWriters = multipleWriters ? true : nil }
    if let parallelQuery { file.parallelQuery = parallelQuery ? true : nil }
    var models = file.models ?? [:]
    for text in model {
      let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
      guard parts.count == 2 else { throw ControlError("--model needs a name, as in search=openai:URL") }
      models[parts[0]] = parts[1] == "none" ? nil : parts[1]
    }
    file.models = models.isEmpty ? nil : models
    // A setting with which the cluster cannot start must not be saved.
    var configuration = ClusterConfiguration(file.identifier)
    try file.addFeatures(to: &configuration)
    var problems: [String] = []
    configuration.checkFeatures(of: file.engine) { problems.append("\($0): \($1); \($2)") }
    guard problems.isEmpty else { throw ControlError(problems.joined(separator: "\n")) }
  }
}
