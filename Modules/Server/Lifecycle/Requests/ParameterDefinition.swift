import Borealis
import BorealisDatabaseServer
import BorealisMySQL
import BorealisPostgreSQL
import BorealisSystem

/// A parameter of an installed database server.
///
/// Users set parameters in a *parameter group*, the RDS API's named set of parameter values.
package struct ParameterDefinition: Equatable, Sendable {
  /// The name in lower case.
  package let name: String
  /// The value that applies unless a parameter group sets one, or nil if it is unknown or depends on the instance's
  /// size.
  package var defaultValue: String?
  /// Whether Borealis overrides the server's built-in default.
  package var isPreset = false
  /// Whether a new value is known to take effect only when the server starts.
  ///
  /// MySQL does not report this, so the property is true for only a few well-known MySQL parameters.
  package var isStatic = false
  /// Whether a parameter group may set the parameter.
  package var isModifiable = true
  /// The type in the words of RDS: `boolean`, `integer`, `float` or `string`.
  package var dataType = "string"
  /// The range of a number, such as `64-2147483647`.
  package var allowedValues: String?
  /// The server's description of the parameter.
  package var description: String?
}

extension InstalledEngine {
  private static let knownParameters = Guarded<[String: [String: ParameterDefinition]]>([:])

  /// Returns the parameters of the server by name; the first call blocks while the server lists them.
  package func parameters() throws(LifecycleError) -> [String: ParameterDefinition] {
    if let known = Self.knownParameters.withLock({ $0[server] }) { return known }
    var all: [String: ParameterDefinition] = [:]
    let (small, large) = (presets(for: .localSmall), presets(for: .r6g2XLarge))
    do {
      for var parameter in try listParameters() {
        if let preset = small[parameter.name] {
          (parameter.isPreset, parameter.defaultValue) = (true, preset == large[parameter.name] ? preset : nil)
        }
        parameter.isModifiable = parameter.isModifiable && !isManaged(parameter)
        // Unless Borealis presets it, an unmodifiable parameter such as a path shows no default, because the server's
        // built-in value may not be the one that a cluster uses.
        if !parameter.isModifiable, !parameter.isPreset { parameter.defaultValue = nil }
        all[parameter.name] = parameter
      }
    } catch { throw LifecycleError(.unavailable, nil, "The parameters of \(server) cannot be listed: \(error)") }
    Self.knownParameters.withLock { [all] in $0[server] = all }
    return all
  }

  private func presets(for size: InstanceClass) -> [String: String] {
    switch installation {
    case .postgreSQL(let found): found.presetParameters(for: size.capacity)
    #if MySQL
      case .mySQL(let found): found.presetParameters(for: size.capacity)
    #endif
    }
  }

  private func listParameters() throws(ServerError) -> [ParameterDefinition] {
    switch installation {
    case .postgreSQL(let found):
      let program = Program(path: found.directory + "/postgres", arguments: ["--describe-config"])
      return try ChildProcess.run(program, milliseconds: 20_000).compactMap(ParameterDefinition.init(postgreSQL:))
    #if MySQL
      case .mySQL(let found):
        let program = Program(path: found.program, arguments: ["--no-defaults", "--verbose", "--help"])
        let lines = try ChildProcess.run(program, milliseconds: 20_000)
        // The help lists `time_zone` only as the option `default-time-zone`, so it is added here. It also
        // lacks the parameters of MariaDB's audit plugin, which a server loads only if one of them is set.
        let audit: [String] = found.flavor == .mariadb ? ["server_audit_events", "server_audit_logging"] : []
        return lines.drop { !$0.hasPrefix("-----") }.compactMap(ParameterDefinition.init(mySQL:))
          + [ParameterDefinition(name: "time_zone")] + audit.map { ParameterDefinition(name: $0, isStatic: true) }
    #endif
    }
  }
}

extension ParameterDefinition {
  /// Parses a line of `postgres --describe-config`.
  fileprivate init?(postgreSQL line: String) {
    let fields = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
    guard fields.count >= 8, fields[1] != "internal" else { return nil }
    self.init(name: fields[0].lowercased(), isStatic: fields[1] == "postmaster", description: fields[7])
    dataType = ["BOOLEAN": "boolean", "INTEGER": "integer", "REAL": "float"][fields[3]] ?? "string"
    // Only the defaults of strings and enumerations are used, because the program prints zero or false instead of the
    // real default of a number or a Boolean.
    if dataType == "string", !fields[4].isEmpty { defaultValue = fields[4] }
    if !fields[5].isEmpty { allowedValues = "\(fields[5])-\(fields[6])" }
    // Most string parameters that ordinary users cannot set are commands or paths, which would give access to the
    // machine. Of these string parameters, a parameter group may set only those known to be safe.
    isModifiable = fields[3] != "STRING" || fields[1] == "user" || InstalledEngine.harmlessTexts.contains(name)
  }

  #if MySQL
    /// Parses a line of the table at the end of `mysqld --verbose --help`.
    fileprivate init?(mySQL line: String) {
      guard let match = line.wholeMatch(of: /([a-z][a-z0-9-]*)(?: +(.*))?/) else { return nil }
      let value = String(match.2 ?? "")
      self.init(name: String(match.1).replacing("-", with: "_"))
      isStatic = ["performance_schema", "innodb_ft_min", "innodb_ft_max"].contains(where: name.hasPrefix)
      defaultValue = ["TRUE": "1", "FALSE": "0"][value] ?? (["", "(No default value)"].contains(value) ? nil : value)
      dataType = ["TRUE", "FALSE"].contains(value) ? "boolean" : UInt64(value) == nil ? "string" : "integer"
    }
  #endif
}
