import Borealis
import BorealisModelServices
import BorealisParsing
import BorealisS3
import BorealisSystem
import Foundation

/// A machine learning model that SQL can call, parsed from a text of the form `KIND:URL,OPTION=VALUE,…`.
struct ModelDescription {
  /// Returns the models of the setting `models`; blocks while it reads their keys.
  static func models(_ texts: [String: String]) throws(ControlError) -> [InferenceModel] {
    try texts.sorted { $0.key < $1.key }.map { name, text throws(ControlError) in
      do throws(ControlError) { return try ModelDescription(name, text).model() } catch {
        throw ControlError("the model '\(name.prefix(64))' is invalid: \(error)")
      }
    }
  }

  /// The options of each kind, besides `timeout` and `applications`.
  private static let kinds = [
    "openai": ["model", "key-file", "batch"], "sagemaker": ["endpoint", "region", "batch"], "comprehend": ["region"],
  ]
  private let name: String
  private let kind: String
  private let url: String
  private var options: [String: String] = [:]

  init(_ name: String, _ text: String) throws(ControlError) {
    let parts = text.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
    let head = (parts.first ?? "").split(separator: ":", maxSplits: 1)
    guard head.count == 2, let known = Self.kinds[head[0].lowercased()].map({ $0 + ["timeout", "applications"] }) else {
      throw ControlError("specify openai:URL, sagemaker:URL or comprehend:URL")
    }
    self.name = name
    kind = head[0].lowercased()
    url = String(head[1])
    for part in parts.dropFirst() {
      let option = String(part.prefix { $0 != "=" })
      guard known.contains(option) else {
        throw ControlError("it has an unknown option; those of \(kind) are \(known.joined(separator: ", "))")
      }
      options[option] = String(part.dropFirst(option.count + 1))
    }
  }

  func model() throws(ControlError) -> InferenceModel {
    guard let timeout = DurationParser.duration(options["timeout"] ?? "30s", defaultUnit: .seconds(1)) else {
      throw ControlError("specify a timeout such as 30s")
    }
    guard options["applications"] ?? "" == "" else { throw ControlError("the option 'applications' takes no value") }
    return InferenceModel(name, try endpoint(), timeout: timeout, allowsApplications: options["applications"] != nil)
  }
  private func endpoint() throws(ControlError) -> any ModelEndpoint {
    #if S3
      do { try ServiceClient.check(endpoint: url, of: "the model") } catch { throw ControlError(error.detail) }
      guard let size = Int(options["batch"] ?? "256"), (1...100_000).contains(size) else {
        throw ControlError("specify a batch of 1 to 100000 rows")
      }
      switch kind {
      case "openai": return OpenAIModel(url, model: options["model"] ?? name, key: try key(), batchSize: size)
      case "comprehend": return ComprehendModel(url, region: options["region"])
      default:
        return SageMakerModel(url, endpoint: options["endpoint"] ?? name, region: options["region"], batchSize: size)
      }
    #else
      throw ControlError("this build of borealis cannot call models; rebuild it with the trait ModelServices")
    #endif
  }
  private func key() throws(ControlError) -> String? {
    guard let path = options["key-file"] else { return nil }
    guard path.hasPrefix("/"), let text = Files.text(of: path) else {
      throw ControlError("cannot read its key-file; specify the absolute path of a file that contains only the key")
    }
    return text.trimmingCharacters(in: .whitespacesAndNewlines.union(["\u{FEFF}"]))
  }
}
