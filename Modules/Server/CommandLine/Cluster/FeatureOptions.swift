import ArgumentParser
import BorealisClusterDirectory

/// The options of `borealis up` and `borealis host` for the replica lag limit and for optional engine features.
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

  func assignments() throws -> [Assignment?] {
    let models = try model.map { text in
      guard let pair = Assignment(argument: text) else {
        throw ControlError("--model needs a name, as in search=openai:URL")
      }
      return Assignment("models." + pair.name, pair.text == "none" ? "default" : pair.text, from: "--model")
    }
    return models + [
      Assignment("maxReaderLag", maxReaderLag, from: "--max-reader-lag"),
      Assignment("multipleWriters", multipleWriters, from: "--multiple-writers"),
      Assignment("parallelQuery", parallelQuery, from: "--parallel-query"),
    ]
  }
}
