extension LifecycleError.Resource {
  /// The words for the resource in a message.
  fileprivate var noun: String {
    switch self {
    case .cluster: "cluster"
    case .instance: "instance"
    case .endpoint: "endpoint"
    case .snapshot: "snapshot"
    case .clusterParameterGroup: "cluster parameter group"
    case .instanceParameterGroup: "parameter group"
    case .globalCluster: "global cluster"
    }
  }
}

extension Catalog {
  /// Returns an identifier in lower case if it follows the rules of RDS for the kind of resource.
  package static func check(identifier: String, of resource: LifecycleError.Resource) throws(LifecycleError) -> String {
    let limit = [.snapshot, .clusterParameterGroup, .instanceParameterGroup].contains(resource) ? 255 : 63
    let hasEmptyPart = identifier.split(separator: "-", omittingEmptySubsequences: false).contains(where: \.isEmpty)
    guard isName(identifier, separator: "-", limit: limit), !hasEmptyPart else {
      throw LifecycleError(
        .invalidValue, resource,
        "\"\(identifier.prefix(limit + 1))\" is not a valid \(resource.noun) identifier. Use 1 to \(limit) ASCII "
          + "letters, digits and hyphens, begin with a letter, and do not end with a hyphen or use two in a row.")
    }
    return identifier.lowercased()
  }

  /// Throws unless a master user can have this name.
  static func check(masterUsername name: String, engine: String) throws(LifecycleError) {
    let isPostgreSQL = engine == "postgresql"
    try check(sqlName: name, as: "master user", limit: isPostgreSQL ? 63 : 32)
    let reserved =
      ["rdsadmin", "borealisadmin", "public", "none", "rds_superuser", "rds_iam", "rds_password", "rds_replication"]
      + ["current_user", "current_role", "session_user"] + (isPostgreSQL ? [] : ["mysql"])
    guard !reserved.contains(name.lowercased()), !name.lowercased().hasPrefix("pg_") else {
      throw LifecycleError(.invalidValue, .cluster, "The user name \(name) is reserved. Choose another name.")
    }
  }

  /// Throws unless the first database of a cluster can have this name.
  static func check(databaseName name: String, engine: String) throws(LifecycleError) {
    let isPostgreSQL = engine == "postgresql"
    try check(sqlName: name, as: "database", limit: isPostgreSQL ? 63 : 64)
    let system =
      isPostgreSQL ? ["template0", "template1"] : ["mysql", "sys", "information_schema", "performance_schema"]
    guard !(system + ["rdsadmin", "borealisadmin"]).contains(name.lowercased()) else {
      throw LifecycleError(.invalidValue, .cluster, "The database name \(name) is reserved. Choose another name.")
    }
  }

  /// Throws unless RDS would accept the password, which the error does not include.
  static func check(password: String, engine: String) throws(LifecycleError) {
    let lengths = 8...(engine == "postgresql" ? 99 : 41)
    let hasValidCharacters = password.utf8.allSatisfy { (0x21...0x7e).contains($0) && !"/\"@".utf8.contains($0) }
    guard lengths.contains(password.utf8.count), hasValidCharacters else {
      throw LifecycleError(
        .invalidValue, .cluster,
        "The master password is not valid. Use 8 to \(lengths.upperBound) printable ASCII characters other than "
          + "the slash, the double quote, the at sign and the space.")
    }
  }

  /// Throws unless a number is in a range; `name` begins the message.
  static func check(_ number: Int, in range: ClosedRange<Int>, as name: String) throws(LifecycleError) {
    guard range.contains(number) else {
      throw LifecycleError(
        .invalidValue, nil, "\(name) cannot be \(number). Specify \(range.lowerBound) to \(range.upperBound).")
    }
  }

  private static func check(sqlName name: String, as noun: String, limit: Int) throws(LifecycleError) {
    guard isName(name, separator: "_", limit: limit) else {
      throw LifecycleError(
        .invalidValue, .cluster,
        "\"\(name.prefix(limit + 1))\" is not a valid name for the \(noun). Use 1 to \(limit) ASCII letters, digits "
          + "and underscores, and begin with a letter.")
    }
  }

  private static func isName(_ name: String, separator: Character, limit: Int) -> Bool {
    name.utf8.count <= limit && name.first?.isLetter == true
      && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == separator) }
  }
}
