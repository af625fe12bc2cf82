import BorealisClusterDirectory

/// The PostgreSQL extensions and parameters that the operator allows for master users, besides the built-in ones.
package struct AllowedExtensions: Codable, Equatable, Sendable {
  /// The server parameter from which the access library reads the names, and which no user can set.
  static let serverParameter: String = "borealis.allowed_extensions"

  let names: [String]
  /// The names of parameters, and patterns of the form `MODULE.*`.
  let parameters: [String]

  /// Returns nil if both lists are empty, and throws if an entry is invalid.
  package init?(names: [String], parameters: [String]) throws(ControlError) {
    guard !names.isEmpty || !parameters.isEmpty else { return nil }
    if let name = names.first(where: { $0.wholeMatch(of: /[A-Za-z0-9_-]{1,63}/) == nil }) {
      throw ControlError("'\(name)' is not the name of an extension; repeat --allow-extension for each one")
    }
    let lowercased: [String] = parameters.map { $0.lowercased() }
    for name in lowercased {
      guard let match = name.wholeMatch(of: /([a-z0-9_]+)\.(?:[a-z0-9_.]+|\*)/), match.1 != "rds",
        !match.1.hasPrefix("borealis")
      else {
        throw ControlError("'\(name)' is not a parameter of an extension; specify MODULE.NAME or MODULE.*")
      }
    }
    (self.names, self.parameters) = (Set(names).sorted(), Set(lowercased).sorted())
  }

  func allows(parameter name: String) -> Bool {
    parameters.contains { $0 == name || $0.hasSuffix("*") && name.hasPrefix($0.dropLast()) }
  }
  package var warning: String {
    "master users may use \((names + parameters).joined(separator: ", ")), which Borealis has not reviewed. An untrusted "
      + "extension or one of its parameters can make them superusers, and let them read files, run programs and open "
      + "connections as the server's user"
  }
}
