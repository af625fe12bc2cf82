#if S3
  public import BorealisModelEndpoint
  public import Foundation

  /// An Amazon SageMaker inference endpoint, or a compatible service, which takes CSV rows and returns a line for each.
  ///
  /// Credentials and the AWS Region are found as the AWS CLI finds them. The credentials need the permission
  /// `sagemaker:InvokeEndpoint`.
  public struct SageMakerModel: ModelEndpoint {
    private let client: ModelClient
    private let endpoint: String
    private let size: Int

    /// Uses the SageMaker endpoint named `endpoint` at a URL such as
    /// `https://runtime.sagemaker.eu-west-1.amazonaws.com`.
    public init(
      _ url: String, endpoint: String, region: String? = nil, batchSize: Int = 256,
      environment: [String: String] = ProcessInfo.processInfo.environment
    ) {
      client = ModelClient(url, service: ("sagemaker", region), environment: environment)
      (self.endpoint, size) = (endpoint, batchSize)
    }

    /// Returns the batch size for predictions, and 0 for the other tasks.
    public func batchSize(for task: ModelTask) -> Int { task == .prediction ? size : 0 }
    /// Calls `InvokeEndpoint`.
    public func predict(_ rows: [[String]]) async throws(ModelError) -> [String] {
      guard !endpoint.isEmpty, endpoint.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber) || $0 == "-" }) else {
        throw ModelError(.refused, "the name of a SageMaker endpoint consists of letters, digits and hyphens")
      }
      let lines = rows.map { $0.map(Self.field).joined(separator: ",") + "\n" }
      let reply = try await client.post(
        "/endpoints/\(endpoint)/invocations", Data(lines.joined().utf8),
        headers: ["content-type": "text/csv", "accept": "text/csv"])
      var answers = String(decoding: reply, as: UTF8.self).split(omittingEmptySubsequences: false) {
        $0 == "\n" || $0 == "\r\n"
      }
      if answers.last == "" { answers.removeLast() }
      // Some of SageMaker's built-in algorithms return all predictions in one line, separated by commas.
      if answers.count == 1, rows.count > 1 { answers = answers[0].split(separator: ",") }
      return answers.map(String.init)
    }
    private static func field(_ text: String) -> String {
      guard text.isEmpty || text.utf8.contains(where: ",\"\r\n".utf8.contains) else { return text }
      return "\"" + String(decoding: text.utf8.flatMap { $0 == 34 ? [$0, $0] : [$0] }, as: UTF8.self) + "\""
    }
  }

  extension ModelEndpoint where Self == SageMakerModel {
    /// An endpoint of SageMaker.
    public static func sageMaker(_ url: String, endpoint: String, region: String? = nil) -> SageMakerModel {
      SageMakerModel(url, endpoint: endpoint, region: region)
    }
  }
#endif
