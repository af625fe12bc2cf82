import BorealisClusterModel
import BorealisSystem

extension PostgreSQLInstallation {
  /// Throws `.refusedParameter` if a user may not set a parameter to a value.
  package static func check(parameter name: String, _ value: String) throws(ServerError) {
    try ServerParameter.check(name, value)
  }

  /// The parameters that a cluster sets for its servers, with their values for an instance of the given size.
  package func presetParameters(for capacity: InstanceCapacity) -> [String: String] {
    let table = ServerParameter.table(ServerSettings(version: version, capacity: capacity))
    return Dictionary(table.map { ($0.name, $0.value) }) { $1 }
  }

  /// The cached results of `runs`, by the program and its arguments.
  private static let answers = Guarded<[[String]: Bool]>([:])

  /// Returns whether this version accepts a parameter, or nil if running `postgres` gave no answer.
  ///
  /// The call blocks unless the answer is cached.
  private func accepts(_ name: String, _ value: String) -> Bool? {
    // A name with a dot belongs to an extension. PostgreSQL accepts any value for it until the extension is loaded.
    guard !name.contains(".") else { return true }
    // The value is checked only if it looks like a keyword or a number. Other values may be secrets, and the check
    // would put them on the command line of `postgres`, which every OS user can read.
    let isWord = value.count <= 32 && value.allSatisfy { $0.isLetter || $0.isNumber || "_-.,".contains($0) }
    return runs(with: ["-C", name] + (isWord ? ["-c", "\(name)=\(value)"] : []), remembersRefusal: true)
  }
  /// Returns those of some parameters whose values this version accepts on this machine; blocks.
  ///
  /// The values appear on a command line, so they must not be secret.
  func accepted(among parameters: [String: String]) -> [String: String] {
    func accepts(_ some: [String: String]) -> Bool {
      // A locale or a time zone can be installed at any time.
      let arguments: [String] = some.sorted(by: <).flatMap { ["-c", "\($0.key)=\($0.value)"] }
      return runs(with: ["-C", "port"] + arguments, remembersRefusal: false) != false
    }
    return parameters.isEmpty || accepts(parameters) ? parameters : parameters.filter { accepts([$0.key: $0.value]) }
  }
  /// Returns whether this machine has a locale of the C library; blocks.
  func has(locale: String) -> Bool { !accepted(among: ["lc_time": locale]).isEmpty }
  private func runs(with options: [String], remembersRefusal: Bool) -> Bool? {
    let arguments: [String] = options + ["-D", "/", "-c", "config_file=/dev/null"]
    let key = [directory, fullVersion] + arguments
    if let known = Self.answers.withLock({ $0[key] }) { return known }
    var isAccepted = true
    do throws(ServerError) {
      _ = try ChildProcess.run(Program(path: program("postgres"), arguments: arguments), milliseconds: 20_000)
    } catch {
      guard error.detail.contains("FATAL:") else { return nil }
      isAccepted = false
    }
    if isAccepted || remembersRefusal { Self.answers.withLock { [isAccepted] in $0[key] = isAccepted } }
    return isAccepted
  }
  /// Returns the names of the parameters that this version rejects and another installed major version accepts; blocks.
  ///
  /// Such parameters occur because a backtrack or a restore across an upgrade changes the version and keeps the
  /// parameters. A misspelled name is not included, because no version accepts it.
  package func unsupported(among parameters: [String: String], in places: [String]) -> [String] {
    let others = parameters.isEmpty ? [] : Self.all(in: places).filter { $0.version != version }
    guard !others.isEmpty else { return [] }
    return parameters.filter { name, value in
      accepts(name, value) == false && others.contains { $0.accepts(name, value) == true }
    }.keys.sorted()
  }
  /// Returns the parameters without those that are `unsupported`; blocks.
  func supported(among parameters: [String: String], in places: [String]) -> [String: String] {
    let omitted = unsupported(among: parameters, in: places)
    return parameters.filter { !omitted.contains($0.key) }
  }
}

extension PostgreSQLEngine {
  /// Throws if a parameter is `unsupported` by the version with which a new database would be created; blocks.
  func checkParametersOfNewDatabase() throws(ServerError) {
    let installation = try PostgreSQLInstallation.find(version: options.majorVersion, in: options.places)
    guard let name = installation.unsupported(among: parameters.current, in: options.places).first else { return }
    throw ServerError(
      .refusedParameter, name,
      "PostgreSQL \(installation.version) does not accept this parameter or its value; remove it")
  }
  /// A warning for each parameter that the running servers omit because it is `unsupported`; blocks.
  package var notesOnOmittedParameters: [String] {
    guard let installation = servers.first?.installation else { return [] }
    return installation.unsupported(among: parameters.current, in: options.places).map {
      "the parameter \($0) has no effect, because PostgreSQL \(installation.version) does not accept it; remove it with "
        + "`borealis parameters DIRECTORY reset \($0)`"
    }
  }
}
