import Borealis
import BorealisClusterDirectory
import BorealisParsing
import Foundation

/// The results or the error of a management operation, which the control socket sends as JSON in `ControlReply.done`.
///
/// `ControlReply.error` is not used for the error, because it cannot carry all fields of a `ManagementError`.
private struct OperationOutcome: Codable {
  var results: [String: String]?
  var error: ManagementError?
}

extension ControlClient {
  /// Performs an operation on the running cluster and returns its results; blocks until the operation has finished.
  ///
  /// `onProgress` receives what the cluster is doing, once the operation has taken a few seconds.
  package func perform(_ operation: ManagementOperation, onProgress: (String) -> Void = { _ in })
    throws(ManagementError) -> [String: String]
  {
    var rejection: String?
    let text: String
    do throws(ControlError) {
      text = try ask(ControlRequest("operation", ["json": JSONText.encode(operation)])) { reply in
        if case .error(_, let code, _, _) = reply { rejection = code }
        if case .event(_, _, let text) = reply { onProgress(text) }
      }
    } catch {
      switch rejection {
      case nil: throw ManagementError(.failed, error.description, reason: .outcomeUnknown)
      case ControlServer.changing: throw ManagementError(.refused, error.description)
      // Any other `ControlReply.error` comes from an earlier release that does not know the request `operation`.
      default: throw .unsupported(operation, by: "the process that runs the cluster")
      }
    }
    let outcome = try? JSONDecoder().decode(OperationOutcome.self, from: Data(text.utf8))
    if let results = outcome?.results { return results }
    throw outcome?.error
      ?? ManagementError(.failed, "the reply to '\(operation.name)' cannot be decoded", reason: .outcomeUnknown)
  }
}

extension ManagementService {
  /// Performs a JSON-encoded operation, and returns its encoded `OperationOutcome`.
  func answer(operation text: String) async -> String {
    guard let operation = try? JSONDecoder().decode(ManagementOperation.self, from: Data(text.utf8)) else {
      return JSONText.encode(
        OperationOutcome(error: ManagementError(.invalidArgument, "the operation cannot be decoded")))
    }
    do { return JSONText.encode(OperationOutcome(results: try await perform(operation))) } catch {
      return JSONText.encode(OperationOutcome(error: error))
    }
  }
}
