/// An error from finding, initializing, starting or querying a database server.
public struct ServerError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable, CaseIterable {
    /// The server, or the version that created the data directory, is not installed.
    case notInstalled
    /// A parameter is managed by the cluster, would weaken durability, or is invalid.
    case refusedParameter
    /// The data directory does not hold a database of this engine, or is damaged.
    case unusableData
    /// A file or directory could not be created or read.
    case file
    /// A program of the server or of OpenSSL exited with an error.
    case program
    /// The server exited before it accepted connections.
    case notStarted
    /// The operation timed out.
    case timedOut
  }
  /// The kind of failure.
  public let code: Code
  /// The affected file, directory, program or parameter.
  public let subject: String
  /// The cause and the recommended action.
  public let detail: String

  /// Creates an error about `subject`.
  public init(_ code: Code, _ subject: String, _ detail: String) {
    self.code = code
    self.subject = subject
    self.detail = detail
  }
  /// The subject and the detail, which take one line unless `detail` ends with the last lines of the server log.
  public var description: String { "\(subject): \(detail)" }
}

extension ServerError {
  /// Checks every parameter, and throws one error that names all that are refused.
  package static func checkEach(
    _ parameters: [String: String], _ check: (_ name: String, _ value: String) throws(ServerError) -> Void
  ) throws(ServerError) {
    var refusals: [ServerError] = []
    for (name, value) in parameters.sorted(by: { $0.key < $1.key }) {
      do throws(ServerError) { try check(name, value) } catch {
        guard error.code == .refusedParameter else { throw error }
        refusals.append(error)
      }
    }
    guard let first: ServerError = refusals.first else { return }
    let details: [String] = [first.detail] + refusals.dropFirst().map(\.description)
    throw ServerError(.refusedParameter, first.subject, details.joined(separator: ". Also "))
  }
}
