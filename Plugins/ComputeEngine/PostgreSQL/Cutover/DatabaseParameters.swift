import BorealisComputeEngine

/// The parameters with which a session of one database begins, unless its role has settings of its own.
struct DatabaseParameters: Equatable {
  /// A parameter that the user can see, and that can change results or features.
  struct Parameter: Equatable {
    let value: String
    /// The column `source` of `pg_settings`.
    var origin: String = "configuration file"
    var isLibraryList: Bool = false

    var isDefault: Bool { origin == "default" }
    /// Whether the value is that of the cutover's user, which hides the one that other roles get.
    var isUsers: Bool { ["user", "database user", "client"].contains(origin) }
  }
  /// The beginnings of the names of the parameters and libraries of RDS, Aurora and Borealis.
  private static let providerPrefixes: [String] = ["rds", "aurora", "apg", "borealis"]

  /// The parameters by their names in lower case.
  var effective: [String: Parameter] = [:]
  /// The settings of `ALTER DATABASE` and `ALTER ROLE ALL`, which can have any name.
  var stored: [String: String] = [:]

  static func name(of parameter: String) -> String { "the parameter \(parameter)" }

  /// Returns the parameters that differ, by their names in order.
  func differences(from target: DatabaseParameters) -> [(parameter: String, difference: ObjectDifference)] {
    let names: Set<String> = Set(effective.keys).union(stored.keys).union(target.stored.keys)
    return names.sorted().filter { !Self.isProviders($0) }.flatMap { name in
      differences(in: name, from: target).map { (name, $0) }
    }
  }
  private func differences(in name: String, from target: DatabaseParameters) -> [ObjectDifference] {
    func difference(_ kind: ObjectDifference.Kind) -> [ObjectDifference] {
      [ObjectDifference(name: Self.name(of: name), kind: kind)]
    }
    func compare(_ own: String, _ other: String) -> [ObjectDifference] {
      let form: Inventory.Form = name.contains(".") ? .hidden : .shown
      return Self.normalized(own, of: name) == Self.normalized(other, of: name)
        ? [] : difference(.values(own, other, form))
    }
    if let own = stored[name], own == target.stored[name] { return [] }
    guard let own = effective[name] else { return compare(stored[name] ?? "", target.stored[name] ?? "") }
    let other: Parameter? = target.effective[name]
    if own.isUsers || other?.isUsers == true {
      let server: String = own.isUsers ? "the source" : "the target"
      return difference(.unknown("the user has its own value on \(server); reset that, or set it for both databases"))
    }
    if own.isLibraryList {
      let loaded: [String] = Self.libraries(in: other?.value ?? "")
      return Self.libraries(in: own.value).filter { !loaded.contains($0) && !Self.isProviders($0) }.map {
        ObjectDifference(name: "the library \($0) in \(name)", kind: .onlyInSource)
      }
    }
    // A default that a later version has changed is part of that version, like the parameters that it has removed.
    guard let other else { return own.isDefault ? [] : difference(.onlyInSource) }
    return own.isDefault && other.isDefault ? [] : compare(own.value, other.value)
  }
  /// Returns the names of the parameters that have changed since `earlier` on the same server.
  ///
  /// A parameter that has appeared is none of them, because a query can load the library that defines it.
  func changes(since earlier: DatabaseParameters) -> [String] {
    let changed: [String] = earlier.effective.keys.sorted().filter {
      effective[$0]?.value != earlier.effective[$0]?.value
    }
    let all: [String] = Set(stored.keys).union(earlier.stored.keys).sorted()
    return (changed + all.filter { stored[$0] != earlier.stored[$0] && !changed.contains($0) }).map(Self.name(of:))
  }

  private static func isProviders(_ name: String) -> Bool { providerPrefixes.contains { name.hasPrefix($0) } }
  private static func libraries(in list: String) -> [String] {
    list.split { ", \"".contains($0) }.compactMap { $0.split(separator: "/").last?.split(separator: ".").first }
      .map(String.init)
  }
  /// Returns one spelling for the values that mean the same.
  private static func normalized(_ value: String, of name: String) -> String {
    if name == "search_path" { return value.filter { !" \"".contains($0) } }
    if name.hasPrefix("lc_") { return locale(value) }
    guard name == "timezone" else { return value }
    return ["utc", "etc/utc", "gmt", "etc/gmt"].contains(value.lowercased()) ? "utc" : value.lowercased()
  }
  private static func locale(_ value: String) -> String {
    let name: String = value.lowercased().filter { $0 != "-" }
    return ["posix", "c.utf8"].contains(name) ? "c" : name
  }
}

extension DatabaseParameters {
  init(of client: AdminClient) throws(SQLError) {
    self.init()
    // The session's own settings hide where a value comes from, so they are removed until the rollback.
    defer { _ = try? client.run("ROLLBACK") }
    for row in try client.run(
      "BEGIN; SELECT lower(name), \(CatalogScope.settingValue) FROM \(MovedRoles.settings) WHERE setrole = 0")
    {
      stored[try row.get(0, as: String.self)] = try row.get(1, as: String.self)
    }
    let query: String = """
      RESET ALL; SELECT pg_catalog.lower(name), context, pg_catalog.current_setting(name), source FROM pg_catalog.pg_settings
      """
    for row in try client.run(query) {
      let name: String = try row.get(0, as: String.self)
      let kind: ParameterKind = ParameterKind(name, context: try row.get(1, as: String.self))
      // The replication itself needs its `wal_level`.
      guard kind == .behavior || kind == .library, name != "wal_level" else { continue }
      effective[name] = Parameter(
        value: try row.get(2, as: String.self), origin: try row.get(3, as: String.self), isLibraryList: kind == .library
      )
    }
  }
}
